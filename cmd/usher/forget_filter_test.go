package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// sendCrowd sends the events of many visitors, some of whom sign in or order, and waits until they are evaluated.
func (e *erasureTest) sendCrowd(random *rand.Rand, events int) {
	e.Helper()
	for range events {
		id := fmt.Sprint("v", random.IntN(1000))
		call := fmt.Sprintf(`{"anonymousId": %q, "event": "Viewed"}`, id)
		switch random.IntN(20) {
		case 0:
			call = fmt.Sprintf(`{"userId": %q, "anonymousId": "phone-%[1]s", "type": "identify"}`, id)
		case 1:
			call = fmt.Sprintf(`{"userId": %q, "event": "Order Placed", "context": {"groupId": "acme"}}`, id)
		}
		testutil.Must(e, e.nc.Publish("events."+id, []byte(call)))
	}
	e.send("events.last", `{"userId": "last", "event": "Viewed"}`)
	testutil.Eventually(e.T, func() error { return aged.Evaluated(e.Context(), e.nc) })
}

// Each kind of message belongs to a user who has no other, and who is erased alone. A search of all messages is the judge.
func TestForgetFindsEveryMessageThroughFilters(t *testing.T) {
	t.Parallel()
	const crowd = 2600 // more than a range in each of the two logs
	data, random := t.TempDir(), rand.New(rand.NewPCG(1, 1))
	i := serveOn(t, data)
	e := connectForErasure(t, i)
	e.usher("apply", write(t, "a.yaml", ordersText))
	e.send("events.ann-id", `{"userId": "ann-id", "event": "Viewed"}`)
	e.send("traits.bob-id", `{"userId": "bob-id", "traits": {"plan": "free"}}`)
	e.send("events.cat-id", `{"userId": "cat-id", "type": "unknown"}`)
	e.send("events.dan-id", `{"userId": "dan-id", "event": "Order Placed", "context": {"groupId": "acme"}}`)
	e.send("events.eve-id", `{"userId": "eve-id", "anonymousId": "fay-phone", "type": "identify"}`)
	e.sendCrowd(random, crowd)
	e.send("events.gus-id", `{"userId": "gus-id", "event": `)
	e.sendCrowd(random, crowd)
	interrupt(t, i.call)
	e = connectForErasure(t, serveOn(t, data))
	e.send("events.hal-id", `{"userId": "hal-id", "event": "Viewed"}`) // in the range that the restart has split
	e.sendCrowd(random, 2*crowd)
	e.until("the logs have filters", func() bool { return e.stored(".filter.0.") > 1 && e.stored(".filter.1.") > 1 })

	if e.stored(rules.Actor("dan-id")) == 0 {
		t.Fatal("copies for the shared entity: got 0, want 1")
	}
	for _, id := range []string{"gus-id", "ann-id", "bob-id", "cat-id", "dan-id", "hal-id"} {
		if e.stored(id) == 0 {
			t.Errorf("before the erasure, messages with %s: got 0, want some", id)
		}
		e.forget(id)
		e.until("no message holds "+id, func() bool { return e.stored(id) == 0 }) // a checkpoint names it a little longer
	}
	e.forget("fay-phone")
	e.forget("eve-id")
	for p := range 2 {
		testutil.Must(t, e.conn.Copy(t.Context(), subject.LogStream(p), func(m bus.Stored) error {
			for _, text := range []string{"eve-id", "fay-phone", rules.Actor("dan-id")} {
				if bytes.Contains(m.Data, []byte(text)) {
					t.Errorf("log %d, message %d: got %q, want nothing with %s", p, m.Seq, m.Data, text)
				}
			}
			return nil
		}))
	}
}
