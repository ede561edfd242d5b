package servers_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestBusRidesOut runs a producer, a reader of its log and the writer of one membership record through a
// series of cluster faults. All three must make progress after each. The reader must get every stored message
// once and in order, and the record must advance one step at a time.
func TestBusRidesOut(t *testing.T) {
	t.Parallel()
	c := servers.New(t, servers.Config{Servers: 3, Partitions: 1})
	link := c.NewLink(t)
	// One server of three has JetStream but no leader, so the installation must wait for a second one.
	c.Server(0).Start()
	impatient := &onceLogged{text: "retrying", seen: make(chan struct{})}
	go func() {
		<-impatient.seen
		c.StartAll()
	}()
	s := newSite(t, c, 1, bus.Config{URL: link.URL(), ConnectPatience: time.Minute, Logger: slog.New(impatient)})
	w := &work{site: s, moved: make(chan struct{})}
	w.start(t)

	for _, fault := range []struct {
		name string
		make func()
		lift func()
	}{
		{"nothing", func() {}, func() {}},
		{"the log's leader steps down", func() { c.StepDown(t, "LOG_0") }, func() {}},
		{"the transitions' leader steps down", func() { c.StepDown(t, "TRANSITIONS") }, func() {}},
		{"the cluster's leader steps down", func() { c.MetaStepDown(t) }, func() {}},
		{"the node is cut off for longer than its pings wait", link.Cut, link.Heal},
		{"the node's connections are reset", link.Reset, func() {}},
		{"a server is killed", func() { c.Server(max(c.StreamLeader(t, "LOG_0"), 0)).Kill() }, c.StartAll},
		{"the transitions' leader is frozen", func() { c.Server(max(c.StreamLeader(t, "TRANSITIONS"), 0)).Freeze() }, c.ThawAll},
		{"all servers are killed", func() { c.KillAll(); c.StartAll() }, func() {}},
	} {
		c.AwaitReady(t)
		begun := time.Now()
		fault.make()
		if fault.name != "the node is cut off for longer than its pings wait" {
			w.getsOn(t, fault.name)
		} else {
			w.awaitDisconnect(t)
		}
		fault.lift()
		w.getsOn(t, fault.name+", and that is over")
		t.Logf("%s: got on after %v", fault.name, time.Since(begun).Round(time.Millisecond))
	}
	// Definitions can be written during elections.
	c.MetaStepDown(t)
	c.StepDown(t, "KV_usher_definitions")
	docs, err := rules.Parse("vip.yaml", []byte("audience: vip\nwhen:\n  event: X\n"))
	if err != nil {
		t.Fatal(err)
	}
	if change, err := s.conn.Definitions().Apply(t.Context(), docs, bus.ApplyOptions{}); err != nil || change.Revision != 1 {
		t.Errorf("applied while a leader steps down: revision %d, %v; want 1", change.Revision, err)
	}
	w.stop()
	w.compare(t)
}

// onceLogged is a log handler that signals when a text is first logged.
type onceLogged struct {
	slog.Handler
	text string
	once sync.Once
	seen chan struct{}
}

func (o *onceLogged) Enabled(context.Context, slog.Level) bool { return true }
func (o *onceLogged) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, o.text) {
		o.once.Do(func() { close(o.seen) })
	}
	return nil
}

// work is the load that runs throughout the test.
type work struct {
	site     *site
	cancel   context.CancelFunc
	ended    sync.WaitGroup
	producer jetstream.JetStream

	mu       sync.Mutex
	moved    chan struct{} // closed at each step of any of the three
	acked    uint64        // messages acknowledged
	read     []uint64      // sequences delivered
	register partition.Register
	steps    uint64
	wrong    []string
}

func (w *work) start(t *testing.T) {
	nc := w.site.cluster.Connect(t, "producer", nats.Timeout(time.Second), nats.ReconnectWait(100*time.Millisecond),
		nats.PingInterval(time.Second), nats.MaxPingsOutstanding(1))
	var err error
	if w.producer, err = jetstream.New(nc); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	reader := w.site.bus.Read(0, partition.Read{Reading: 1}, w.delivered)
	w.ended.Go(func() { w.produce(ctx) })
	w.ended.Go(func() { w.move(ctx) })
	t.Cleanup(func() {
		w.stop()
		reader.Stop()
	})
}

func (w *work) stop() {
	w.cancel()
	w.ended.Wait()
}

// note applies a change and wakes the waiters.
func (w *work) note(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	close(w.moved)
	w.moved = make(chan struct{})
}

func (w *work) delivered(in partition.Input) {
	switch in := in.(type) {
	case *partition.Message:
		w.note(func() { w.read = append(w.read, in.Seq) })
	case partition.LogOpened:
		if !in.Intact {
			w.note(func() { w.wrong = append(w.wrong, "the log is told to have lost its tail") })
		}
	}
}

func (w *work) produce(ctx context.Context) {
	pace := time.NewTicker(5 * time.Millisecond)
	defer pace.Stop()
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		_, err := w.producer.Publish(attempt, "events.k", []byte(`{"userId":"k"}`))
		cancel()
		if err == nil {
			w.note(func() { w.acked++ })
		}
		<-pace.C
	}
}

// move advances the membership record step by step, as a partition does. After an unknown outcome it reads
// the record.
func (w *work) move(ctx context.Context) {
	key := partition.RegisterKey{Audience: "vip", Key: "k"}
	for ctx.Err() == nil {
		now := w.register
		kind := membership.Entered
		if now.N%2 == 1 {
			kind = membership.Exited
		}
		published := make(chan partition.Published, 1)
		w.site.bus.Publish(partition.Publish{Register: key, Expected: now.Sequence, N: now.N + 1, Transition: &membership.Transition{
			Kind: kind, Audience: "vip", Key: "k", Position: membership.Position{At: int64(now.N + 1)}, ExpiresAt: membership.Never,
		}}, func(p partition.Published) { published <- p })
		if p := <-published; p.Outcome == partition.Stored {
			w.note(func() { w.register.N, w.register.Sequence, w.steps = now.N+1, p.Seq, w.steps+1 })
			continue
		}
		found := make(chan partition.RegisterRead, 1)
		w.site.bus.ReadRegister(partition.ReadRegister{Register: key}, func(r partition.RegisterRead) { found <- r })
		last := (<-found).Last
		if last.N < now.N {
			// A thawed server responds as the leader until it learns of its successor. If an acknowledged
			// step is really lost, every further one is refused, and the test fails for lack of progress.
			continue
		}
		w.note(func() {
			if last.N > now.N+1 {
				w.wrong = append(w.wrong, fmt.Sprintf("the record after step %d: got step %d, want at most the one in doubt", now.N, last.N))
			}
			w.register = last
		})
	}
}

// getsOn waits until each of the three has made progress.
func (w *work) getsOn(t *testing.T, what string) {
	t.Helper()
	w.mu.Lock()
	acked, read, steps := w.acked, len(w.read), w.steps
	w.mu.Unlock()
	late := time.After(time.Minute)
	for {
		w.mu.Lock()
		done := w.acked > acked && len(w.read) > read && w.steps > steps
		gotten := []uint64{w.acked - acked, uint64(len(w.read) - read), w.steps - steps}
		moved := w.moved
		w.mu.Unlock()
		if done {
			return
		}
		select {
		case <-moved:
		case <-late:
			t.Fatalf("%s: since then %d messages were acknowledged, %d read, and the register took %d steps", what, gotten[0], gotten[1], gotten[2])
		}
	}
}

// awaitDisconnect waits until the node has noticed that it is cut off.
func (w *work) awaitDisconnect(t *testing.T) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(testutil.Timeout); w.site.conn.NATS().IsConnected(); {
		if time.Now().After(end) {
			t.Fatal("the node does not notice that it is cut off")
		}
		<-tick.C
	}
}

// compare checks that every stored message was read once, in order.
func (w *work) compare(t *testing.T) {
	t.Helper()
	state := w.site.stream("LOG_0").CachedInfo().State
	late := time.After(testutil.Timeout)
	for {
		w.mu.Lock()
		read, moved := len(w.read), w.moved
		w.mu.Unlock()
		if uint64(read) >= state.Msgs {
			break
		}
		select {
		case <-moved:
			continue
		case <-late:
			t.Fatalf("%d of %d messages were read", read, state.Msgs)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, seq := range w.read {
		if seq != uint64(i+1) {
			t.Fatalf("the message read as number %d is %d of the log", i+1, seq)
		}
	}
	if state.Msgs < w.acked {
		t.Errorf("%d messages are stored, %d were acknowledged", state.Msgs, w.acked)
	}
	for _, wrong := range w.wrong {
		t.Error(wrong)
	}
	t.Logf("%d messages acknowledged, %d stored and read; %d steps of the register", w.acked, state.Msgs, w.steps)
}
