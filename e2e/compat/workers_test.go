//go:build compat

package compat

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const groupDefinitions = `{audience: cart, when: {event: Added, within: 1d, since: Paid}}
---
{destination: carts, to: workers, audience: cart}
`

// TestStoredWorkerGroup has a release store a worker group with a finished transition, a dead letter and a backlog.
// This build must hand out the backlog in order, then the dead letter, and nothing twice.
func TestStoredWorkerGroup(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release20, func(t *testing.T, r *release) {
		data := t.TempDir()
		old := serveData(t, r.binary, data)
		old.apply(t, groupDefinitions)
		w := startWorker(t, old, "refused")
		enter(t, old, "Added", "done", "refused")
		wantStatus(t, old, "{name: carts, delivered: 1, deadLetters: 1, pending: 0}")
		w.stop()
		enter(t, old, "Added", "waiting")
		enter(t, old, "Paid", "waiting")
		wantStatus(t, old, "{name: carts, pending: 2}")
		backup := old.backUp(t)
		old.stop(t)

		continueFrom(t, data, backup, func(t *testing.T, data string, restored bool) {
			n := serveData(t, current, data)
			defer n.stop(t)
			w := startWorker(t, n, "")
			defer w.stop()
			want := []string{"entered waiting", "exited waiting"}
			if restored { // the mirror's entry is skipped, because its user has left
				n.run(t, "destinations", "resume", "carts")
				want = want[1:]
			}
			w.await(t, want)
			n.run(t, "destinations", "redrive", "carts")
			enter(t, n, "Added", "new")
			w.await(t, append(want, "entered refused", "entered new"))
			wantStatus(t, n, "{name: carts, deadLetters: 0, pending: 0}")
		})
	})
}

// worker works for the group "carts".
type worker struct {
	stop func()

	mu      sync.Mutex
	handled []string // as "TYPE KEY"
}

// startWorker starts a worker that makes dead letters of one user's transitions.
func startWorker(t *testing.T, n *node, refused usher.UserKey) *worker {
	t.Helper()
	w, c := &worker{}, connect(t, n)
	handle := func(_ context.Context, tr usher.Transition) error {
		if tr.Key == refused {
			return usher.ErrPark
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.handled = append(w.handled, fmt.Sprint(tr.Type, " ", tr.Key))
		return nil
	}
	ctx, cancel := context.WithCancel(t.Context())
	var working sync.WaitGroup
	working.Go(func() {
		if err := c.Work(ctx, "carts", handle); err != nil {
			t.Error(err)
		}
	})
	w.stop = func() {
		cancel()
		working.Wait()
	}
	t.Cleanup(w.stop)
	return w
}

func (w *worker) await(t *testing.T, want []string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !slices.Equal(w.handled, want) {
			return fmt.Errorf("handled: got %q, want %q", w.handled, want)
		}
		return nil
	})
}

// TestStoredForwarder has a release's forwarder create its consumer. This build's must continue at that position: with
// the messages that arrived in between, and without the one from before the consumer.
func TestStoredForwarder(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release20, func(t *testing.T, r *release) {
		data := t.TempDir()
		old := serveData(t, r.binary, data)
		old.apply(t, groupDefinitions)
		_, err := jetStream(t, old).CreateStream(t.Context(), jetstream.StreamConfig{Name: "CARTS", Subjects: []string{"carts.*"}})
		testutil.Must(t, err)
		addToCart(t, old, "history")
		forwarder := startForwarder(t, r.binary, old)
		addToCart(t, old, "before")
		awaitMembers(t, connect(t, old), "cart", "before")
		forwarder.Stop(t)
		addToCart(t, old, "between")
		old.stop(t)

		n := serveData(t, current, data)
		forwarder = startForwarder(t, current, n)
		addToCart(t, n, "after")
		awaitMembers(t, connect(t, n), "cart", "after before between")
		forwarder.Stop(t)

		// A forwarder that has not been upgraded yet, or is rolled back, can still use the consumer.
		addToCart(t, n, "again")
		startForwarder(t, r.binary, n)
		awaitMembers(t, connect(t, n), "cart", "after again before between")
	})
}

func jetStream(t *testing.T, n *node) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(dial(t, n))
	testutil.Must(t, err)
	return js
}

func addToCart(t *testing.T, n *node, user string) {
	t.Helper()
	_, err := jetStream(t, n).Publish(t.Context(), "carts."+user, []byte("{}"))
	testutil.Must(t, err)
}

// startForwarder returns once the consumer exists.
func startForwarder(t *testing.T, binary artifact, n *node) *program.Program {
	t.Helper()
	p := start(t, binary, "forward", "CARTS", "--key", "token.2", "--event", "Added", "--nats", n.nats)
	js := jetStream(t, n)
	testutil.Eventually(t, func() error {
		_, err := js.Consumer(t.Context(), "CARTS", "usher-forward")
		return err
	})
	return p
}
