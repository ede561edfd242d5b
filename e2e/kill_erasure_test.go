package e2e_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	clusternode "github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// erasedMark is in the events of users before their erasure, and goneMark starts the ids of the users
	// that do not come back.
	erasedMark = "before-erasure"
	goneMark   = "erased-user-"
	// erasedAtOnce is how many users are erased before a kill.
	erasedAtOnce = 12
)

// eraseAndKill erases users whose snapshots have been replaced, and kills the node as soon as
// that is confirmed. Two of them have more transitions than a membership record keeps, and one of
// these comes back. Each owns an order, whose last copy is in flight.
func (k *killing) eraseAndKill() {
	t := k.t
	c := connect(t, k.url())
	send := func(key, event, mark string) { // without an event, an identify call
		payload := fmt.Appendf(nil, `{"userId": %q, "event": %q, "properties": {%q: true, "order_id": "%s"}}`, key, event, mark, orderOf(key, mark))
		if event == "" {
			payload = fmt.Appendf(nil, `{"userId": %q, "type": "identify", "traits": {%q: true}}`, key, mark)
		}
		if err := c.PublishRawAsync(t.Context(), membership.UserKey(key), payload); err != nil {
			t.Fatal(err)
		}
	}
	flush := func() {
		if err := c.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	back := fmt.Sprintf("back-%d", k.kills)
	keys := []string{back}
	for i := 1; i < erasedAtOnce; i++ {
		keys = append(keys, fmt.Sprintf("%s%d-%d", goneMark, k.kills, i))
	}
	for _, key := range keys {
		send(key, "", erasedMark)
	}
	k.lowerRecordLimit(c.Conn())
	for range 34 {
		for _, key := range keys[:2] {
			send(key, "Product Added", erasedMark)
			send(key, "Order Completed", erasedMark)
		}
	}
	for _, batch := range [][]string{keys[erasedAtOnce-4:], keys[:erasedAtOnce-4]} { // the first saves the second's users
		for _, key := range keys[:erasedAtOnce-4] {
			send(key, "Product Added", erasedMark)
		}
		flush()
		forget := append([]string{"forget", "--nats", k.url()}, batch...)
		if batch[0] == back {
			k.interrupt(forget)
		}
		k.forget(forget)
	}
	c.Close()
	k.kill()
	k.start()
	k.awaitReady()
	k.checkLocalCopy()
	c = connect(t, k.url())
	defer c.Close()
	for _, key := range keys {
		known, err := clusternode.Inspect(t.Context(), c.Conn(), membership.UserKey(key))
		if err != nil {
			t.Fatal(err)
		}
		if len(known.Traits) > 0 {
			t.Errorf("%s has returned with %v", key, known.Traits)
		}
	}
	send(back, "Product Added", "after-erasure")
	send(back, "", "after-erasure")
	flush()
	k.erased, k.back = k.erased+len(keys), append(k.back, back)
}

// lowerRecordLimit sets the limit of release 0.3.0 until the next start. Unlike a trim, a crash can undo its removals.
func (k *killing) lowerRecordLimit(nc *nats.Conn) {
	js, err := jetstream.New(nc)
	testutil.Must(k.t, err)
	stream, err := js.Stream(k.t.Context(), subject.StreamTransitions)
	testutil.Must(k.t, err)
	cfg := stream.CachedInfo().Config
	cfg.MaxMsgsPerSubject = 64
	_, err = js.UpdateStream(k.t.Context(), cfg)
	testutil.Must(k.t, err)
}

// forget runs an erasure to its end.
func (k *killing) forget(args []string) {
	began, command := time.Now(), k.command(args...)
	if code := command.End(k.t); code != 0 {
		k.t.Fatalf("usher forget: exit code %d\n%s%s", code, command.Out, command.Err)
	}
	k.t.Logf("an erasure after %d kills took %v", k.kills, time.Since(began).Round(time.Second))
}

// orderOf returns the id of a user's order. An order from before the erasure must go with its owner.
func orderOf(key, mark string) string {
	if mark == erasedMark {
		return goneMark + key
	}
	return key
}

// interrupt kills the node at a random moment of a command, and starts it again.
func (k *killing) interrupt(args []string) {
	command := k.command(args...)
	select {
	case <-command.Ended:
	case <-time.After(time.Duration(k.random.Int64N(int64(400 * time.Millisecond)))):
	}
	k.kill()
	_ = command.Cmd.Process.Kill() // it may have ended
	<-command.Ended
	k.start()
	k.awaitReady()
}

// checkBack checks that the users that came back after their erasure have only their new data.
func (k *killing) checkBack() {
	c := connect(k.t, k.url())
	defer c.Close()
	for _, key := range k.back {
		known, err := clusternode.Inspect(k.t.Context(), c.Conn(), membership.UserKey(key))
		if err != nil {
			k.t.Fatal(err)
		}
		if _, ok := known.Traits["after-erasure"]; !ok || len(known.Traits) != 1 {
			k.t.Errorf("%s came back, and has the traits %v", key, known.Traits)
		}
	}
}

// awaitErasedSnapshots waits until no snapshot's subject encodes an erased id. A kill can restore a replaced snapshot,
// which the cleaner's search deletes after the restart (rule 11h).
func (k *killing) awaitErasedSnapshots() {
	if k.nodes[0].Cmd.Path != usherBinary(k.t) {
		return // 0.9.0 stores an empty snapshot for a deadline during an erasure
	}
	conn, err := bus.Connect(k.t.Context(), bus.Config{URL: k.url()})
	testutil.Must(k.t, err)
	defer conn.Close()
	installation, err := conn.Installation(k.t.Context())
	testutil.Must(k.t, err)
	layout := installation.Snapshots()
	testutil.Eventually(k.t, func() error {
		for _, stream := range layout.Streams() {
			err := conn.Copy(k.t.Context(), stream, func(m bus.Stored) error {
				if key, _ := layout.Key(m.Subject); strings.Contains(key, goneMark) {
					return fmt.Errorf("%s holds a snapshot of %s, of %v", stream, key, time.Unix(0, m.Time))
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// auditErased checks that no stream holds data of an erased user.
func auditErased(t *testing.T, conn *bus.Conn, partitions int) {
	t.Helper()
	returned := 0
	for _, stream := range bus.Streams(partitions) {
		err := conn.Copy(t.Context(), stream, func(m bus.Stored) error {
			if strings.Contains(m.Subject, goneMark) || bytes.Contains(m.Data, []byte(erasedMark)) {
				returned++
				t.Errorf("%s holds %s of %v", stream, m.Subject, time.Unix(0, m.Time))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("returned %d", returned)
}
