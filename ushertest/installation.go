package ushertest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/rules"
)

// waitMax bounds every wait. It is generous, because only a failing test reaches it.
const waitMax = 30 * time.Second

// Installation is a running single-node installation. Its methods fail the test on an error or after 30 s, so
// call them only from the test's goroutine.
type Installation struct {
	URL    string        // of the NATS server
	Client *usher.Client // connected to URL, with [usher.WithConsistentLookups]; closed when the test ends
	Node   *node.Node    // stopped when the test ends

	t        testing.TB
	kinds    control.Kinds // of the resources that Apply accepts
	watching sync.WaitGroup
	mu       sync.Mutex
	last     map[recordKey]usher.Transition
	changed  chan struct{} // closed and replaced when last changes
}

// recordKey identifies a membership record: the transitions of one user and audience.
type recordKey struct {
	audience usher.AudienceKey
	key      usher.UserKey
}

// Start starts an installation with two partitions and no definitions, and waits until it is ready. It stops
// when the test ends. Each function in changes may edit the node's configuration first, for example the
// session timeout c.Installation.Idle.
func Start(t testing.TB, changes ...func(c *node.Config)) *Installation {
	t.Helper()
	c := node.Config{
		Server:       embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"},
		Installation: bus.Installation{Partitions: 2},
	}
	for _, change := range changes {
		change(&c)
	}
	n, err := node.Start(t.Context(), c)
	if err != nil {
		t.Fatalf("start a node: %v", err)
	}
	i := &Installation{URL: n.URL(), Node: n, t: t, last: make(map[recordKey]usher.Transition), changed: make(chan struct{})}
	t.Cleanup(i.stop)
	i.kinds = c.Kinds
	if len(i.kinds) == 0 {
		i.kinds = control.Kinds{catalog.Resource(), catalog.ChannelResource()}
	}
	if i.Client, err = usher.Connect(i.URL, usher.WithConsistentLookups()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := i.withTimeout()
	defer cancel()
	if err := n.AwaitReady(ctx); err != nil {
		t.Fatalf("the node is not ready: %v", err)
	}
	watcher, err := i.Client.Watch(t.Context(), usher.AllAudiences, usher.WithMembers())
	if err != nil {
		t.Fatal(err)
	}
	i.watching.Go(func() { i.watch(watcher) })
	context.AfterFunc(t.Context(), watcher.Stop) // a watcher that is recreating its consumer ignores the context
	return i
}

func (i *Installation) withTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(i.t.Context(), waitMax)
}

func (i *Installation) stop() {
	if i.Client != nil {
		i.Client.Close()
	}
	i.watching.Wait()
	i.Node.Destinations().AbandonWork()
	ctx, cancel := context.WithTimeout(context.Background(), waitMax)
	defer cancel()
	if err := i.Node.Stop(ctx); err != nil {
		i.t.Errorf("stop the node: %v", err)
	}
}

// watch tracks the last transition of each membership record until the test ends.
func (i *Installation) watch(w *usher.Watcher) {
	for t, err := range w.All() {
		if err != nil {
			continue // the iterator ends after a fatal error
		}
		i.mu.Lock()
		i.last[recordKey{t.Audience, t.Key}] = t
		close(i.changed)
		i.changed = make(chan struct{})
		i.mu.Unlock()
	}
}

// Apply applies definitions in YAML, like `usher apply`, and returns when they are active. They may include
// destinations, such as a worker group, which then get every later transition. For one that needs a secret or a local
// receiver, configure the node with package nodeconfig.
func (i *Installation) Apply(definitions string) {
	i.t.Helper()
	ctx, cancel := i.withTimeout()
	defer cancel()
	change, err := i.store(ctx, []byte(definitions))
	if err != nil {
		i.t.Fatal(err)
	}
	if _, err := node.AwaitApplied(ctx, i.Node.Conn().NATS(), change.Revision); err != nil {
		i.t.Fatalf("revision %d is not active: %v", change.Revision, err)
	}
}

// store needs the installation's write path only if the text has more than definitions.
func (i *Installation) store(ctx context.Context, text []byte) (bus.Change, error) {
	if parsed, err := rules.Parse("definitions", text); err == nil {
		return i.Node.Conn().Definitions().Apply(ctx, parsed, bus.ApplyOptions{})
	}
	documents, err := i.kinds.Parse(map[string][]byte{"definitions": text})
	if err != nil {
		return bus.Change{}, err
	}
	service := control.New(i.Node.Conn(), control.Config{Kinds: i.kinds})
	plan, err := service.Apply(ctx, control.Actor{Name: "ushertest"}, &control.Request{Documents: documents})
	if err != nil {
		return bus.Change{}, err
	}
	return plan.Definitions, nil
}

// Await waits until the user's latest transition in the audience has the given type, and returns it. It
// returns at once if that is already so.
func (i *Installation) Await(want usher.TransitionType, audience usher.AudienceKey, key usher.UserKey) usher.Transition {
	i.t.Helper()
	ctx, cancel := i.withTimeout()
	defer cancel()
	for {
		i.mu.Lock()
		last, changed := i.last[recordKey{audience, key}], i.changed
		i.mu.Unlock()
		if last.Type == want {
			return last
		}
		select {
		case <-changed:
		case <-ctx.Done():
			i.t.Fatalf("%s has not %s %s after %v; the last transition there: %q", key, want, audience, waitMax, last.Type)
		}
	}
}
