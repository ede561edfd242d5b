package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// TestFullLogIsNamed merges ids while the earlier id's log rejects writes. Other merges continue, status and
// an alarm name the log, and nothing is missing once it recovers.
func TestFullLogIsNamed(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "cart.yaml", cartText), "--nats", i.url)
	watched := begin(t, "", nil, "watch", "cart", "--members", "--nats", i.url).out
	in := func(name string, p int) string { // a key of that partition
		for n := 0; ; n++ {
			key := fmt.Sprint(name, n)
			if subject.Partition(subject.Token(key), 2) == p {
				return key
			}
		}
	}
	carts := []string{in("browser", 0), in("phone", 1)}
	for _, id := range carts {
		mustRun(t, "publish", id, fmt.Sprintf(`{"event": "Product Added", "anonymousId": %q}`, id), "--nats", i.url)
		watched.await(t, "entered cart +"+id+" ")
	}
	full := limitLog(t, i.url, 0)
	full(1) // it already has more, and keeps them
	for p, id := range carts {
		user := in([]string{"ann", "bob"}[p], 1)
		mustRun(t, "publish", user, fmt.Sprintf(`{"type": "identify", "userId": %q, "anonymousId": %q}`, user, id), "--nats", i.url)
	}
	watched.await(t, "entered cart +"+in("bob", 1)+" +merge ")
	i.err.await(t, "the log of partition 0 rejects transfers")
	until(t, "status reports the stuck transfers", func() bool {
		said, _ := mustRun(t, "status", "--nats", i.url)
		return strings.Contains(said, "the log of partition 0 rejects writes: identity merges") && strings.Contains(said, "ALARM transfers_stuck")
	})
	full(-1)
	watched.await(t, "entered cart +"+in("ann", 1)+" +merge ")
}

// limitLog returns a function that limits the messages of a partition's log; -1 is unlimited.
func limitLog(t *testing.T, url string, p int) func(messages int64) {
	t.Helper()
	nc, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	return func(messages int64) {
		t.Helper()
		stream, err := js.Stream(t.Context(), subject.LogStream(p))
		if err != nil {
			t.Fatal(err)
		}
		config := stream.CachedInfo().Config
		config.MaxMsgs = messages
		if _, err := js.UpdateStream(t.Context(), config); err != nil {
			t.Fatal(err)
		}
	}
}
