package ingest

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// quick shortens the wait for responses that a test knows to be lost.
func quick() Config { return Config{Timeout: fixedTimeout(500 * time.Millisecond)} }

// TestOrder mixes hot and rare keys, both kinds, bursts and lone messages, over three nodes.
func TestOrder(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	nodes := []*Receiver{f.node(), f.node(), f.node()}
	s := f.sender("producer", Config{})
	f.warm(s)
	random := rand.New(rand.NewPCG(1, 2))
	var l load
	for range 8000 {
		kind := subject.KindEvents
		if random.IntN(20) == 0 {
			kind = subject.KindTraits
		}
		m := l.next(kind, subject.Token("u"+strconv.Itoa(random.IntN(1<<random.IntN(10)))))
		if random.IntN(300) == 0 {
			f.storeAll(s, m)
			f.flush(s)
		} else {
			testutil.Must(t, s.Enqueue(f.ctx, m))
		}
	}
	f.flush(s)
	f.audit(&l)
	var batched uint64
	for _, r := range nodes {
		batched += r.Stored()
	}
	if batched == 0 || batched >= uint64(l.total) {
		t.Errorf("%d of %d messages were batched, want some", batched, l.total)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.lanes) > 0 || s.inFlight > 0 || s.pending > 0 {
		t.Errorf("left over: %d lanes, %d in flight, %d pending", len(s.lanes), s.inFlight, s.pending)
	}
}

func TestLoneMessagesArePlainAndImmediate(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, s := f.node(), f.sender("producer", Config{})
	f.warm(s)
	var l load
	for _, m := range l.events(busyMin, 3) {
		before := s.nc.Stats().OutMsgs
		testutil.Must(t, s.Enqueue(f.ctx, m))
		if got := s.nc.Stats().OutMsgs - before; got != 1 {
			t.Fatalf("Enqueue published %d messages before it returned, want 1", got)
		}
	}
	f.flush(s)
	f.storeAll(s, l.events(batchMin-1, 3)...)
	if r.Stored() != 0 {
		t.Errorf("%d messages were batched, want none", r.Stored())
	}
	f.audit(&l)
}

func TestLargeMessagesSplitBatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, s := f.node(), f.sender("producer", Config{})
	f.warm(s)
	var l load
	messages := l.events(60, 2)
	for i := range messages {
		messages[i].Payload = append(messages[i].Payload, bytes.Repeat([]byte{' '}, 32_000)...)
	}
	messages[50].Payload = append(messages[50].Payload, bytes.Repeat([]byte{' '}, batchBytesMax)...)
	f.storeAll(s, messages...)
	f.audit(&l)
	if r.Stored() < 30 {
		t.Errorf("%d messages were batched, want at least 30", r.Stored())
	}
	huge := Message{Kind: subject.KindEvents, Key: "u", Payload: make([]byte, 2<<20)}
	if _, err := s.Store(f.ctx, huge); !errors.Is(err, nats.ErrMaxPayload) || !errors.Is(s.Enqueue(f.ctx, huge), nats.ErrMaxPayload) {
		t.Errorf("got %v, want %v from Store and Enqueue", err, nats.ErrMaxPayload)
	}
}

func TestOnlyTraceHeadersPassThroughABatch(t *testing.T) {
	t.Parallel()
	const parent, state = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "a=b, c=d"
	f := newFixture(t)
	r, s := f.node(), f.sender("producer", Config{})
	f.warm(s)
	messages := new(load).events(batchMin, 1)
	messages[1].Header = nats.Header{"traceparent": {parent}, "tracestate": {state}, "Nats-Rollup": {"all"}}
	messages[2].Header = nats.Header{"Traceparent": {parent}, "tracestate": {"a\r\nNats-Rollup: all"}}
	f.storeAll(s, messages...)
	for i, m := range f.stored() {
		want := map[int][]string{1: {parent, state}, 2: {parent}}[i]
		h := m.Headers()
		if len(h) != len(want) || h.Get("traceparent")+h.Get("tracestate") != strings.Join(want, "") {
			t.Errorf("message %d has the headers %v, want %v", i, h, want)
		}
	}
	if r.Stored() != batchMin {
		t.Errorf("%d messages were batched, want all", r.Stored())
	}
}

// TestFallback: where batches are impossible, no message waits for one or is repeated.
func TestFallback(t *testing.T) {
	t.Parallel()
	for name, setUp := range map[string]func(*testing.T) (*fixture, *Sender){
		"no node, or an old one": func(t *testing.T) (*fixture, *Sender) {
			f := newFixture(t)
			return f, f.sender("gateway", Config{})
		},
		"old files": func(t *testing.T) (*fixture, *Sender) {
			f := newFixture(t, firstRelease)
			f.node()
			return f, f.sender("producer", Config{})
		},
		"draining node": func(t *testing.T) (*fixture, *Sender) {
			f := newFixture(t)
			r, s := f.node(), f.sender("producer", Config{})
			f.warm(s)
			r.Drain()
			return f, s
		},
		"stopped node": func(t *testing.T) (*fixture, *Sender) {
			f := newFixture(t)
			r, s := f.node(), f.sender("producer", Config{})
			f.warm(s)
			r.Close()
			testutil.Must(t, r.nc.Flush())
			return f, s
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, s := setUp(t)
			var counted countingTimeout
			s.update(func(time.Time) { s.timeout = &counted })
			var l load
			for range 5 {
				f.storeAll(s, l.events(100, 30)...)
			}
			if repeats := f.audit(&l); repeats > 0 || counted.answered != l.total {
				t.Errorf("%d repeats and %d plain acknowledgements, want 0 and %d", repeats, counted.answered, l.total)
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			if len(f.errors) > 0 {
				t.Errorf("errors of the connections: %v", f.errors)
			}
		})
	}
}

// countingTimeout counts responses. A message that waited for its timeout would fail the test.
type countingTimeout struct{ answered int }

func (*countingTimeout) Current() time.Duration   { return testutil.Timeout }
func (c *countingTimeout) Answered(time.Duration) { c.answered++ }
func (*countingTimeout) Missed(time.Time)         {}

func TestDeniedProbeIsNotRepeated(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(config string) string { return strings.Replace(config, `  "usher.batch.events.>"`, "", 1) })
	f.node()
	s := f.sender("producer", Config{})
	f.storeAll(s, new(load).events(batchMin, 1)...)
	f.until("the probe is denied", func() bool { return IsProbe(s.nc.LastError()) })
	s.update(func(now time.Time) {
		s.failDenied(now)
		s.expire(now.Add(time.Hour))
		s.probe(subject.KindEvents, now.Add(24*time.Hour))
		if len(s.batches) > 0 {
			t.Error("the sender probes again")
		}
	})
}

func TestRepeatedLossPausesBatches(t *testing.T) {
	t.Parallel()
	s := newFixture(t).sender("producer", Config{})
	s.update(func(start time.Time) {
		at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
		expectProbes := func(when string, now time.Time, want int) {
			s.probe(subject.KindEvents, now)
			if got := len(s.batches); got != want {
				t.Errorf("%s: got %d probes, want %d", when, got, want)
			}
			clear(s.batches)
		}
		s.events.lose(at(0), at(5))
		s.events.lose(at(1), at(6))
		expectProbes("after a node died with two batches", at(7), 1)
		s.events.lose(at(8), at(13))
		expectProbes("while a node may be frozen", at(30), 0)
		expectProbes("after the server has dropped it", at(50), 1)
	})
}

// TestNodeFailsInMidBatch: the node stores half of a batch and never responds. Its copy
// of the batch cannot be stored later, when it would follow newer messages.
func TestNodeFailsInMidBatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, s := f.node(), f.sender("producer", quick())
	f.warm(s)
	r.Close()
	testutil.Must(t, r.nc.Flush())
	taken, err := r.nc.SubscribeSync(Subject(subject.KindEvents))
	testutil.Must(t, errors.Join(err, taken.AutoUnsubscribe(1), r.nc.Flush()))
	var l load
	var storing sync.WaitGroup
	messages := l.events(2000, 4)
	storing.Go(func() {
		if failed, err := s.Store(f.ctx, messages...); failed > 0 {
			t.Errorf("%d failed: %v", failed, err)
		}
	})
	lost, err := taken.NextMsgWithContext(f.ctx)
	testutil.Must(t, err)
	batch, err := parseBatch(nil, lost.Data)
	testutil.Must(t, err)
	for _, m := range batch[:len(batch)/2] {
		testutil.Must(t, r.nc.Publish(subject.Events(m.Key), m.Payload))
	}
	testutil.Must(t, r.nc.Flush())
	storing.Wait()

	f.node()
	late, err := s.nc.RequestMsgWithContext(f.ctx, &nats.Msg{Subject: lost.Subject, Header: lost.Header, Data: lost.Data})
	testutil.Must(t, err)
	if !bytes.HasPrefix(late.Data, []byte(`{"stored":0,"failed":[{"code":"expired"`)) {
		t.Errorf("the late batch got %.100s", late.Data)
	}
	if f.audit(&l) == 0 {
		t.Error("no message was retried")
	}
}

func TestServerRestartsUnderLoad(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, s := f.node(), f.sender("producer", Config{})
	f.warm(s)
	var l load
	var sending sync.WaitGroup
	messages := l.events(2*PendingMax, 500)
	sending.Go(func() {
		for _, m := range messages {
			if err := s.Enqueue(f.ctx, m); err != nil {
				t.Error(err)
				return
			}
		}
	})
	f.until("a batch is stored", func() bool { return r.Stored() > 0 })
	f.server.Shutdown()
	f.server.WaitForShutdown()
	f.start()
	sending.Wait()
	f.flush(s)
	f.until("the fixture has reconnected", f.js.Conn().IsConnected)
	// A log that shuts down may lose a message and store the next, so order is not checked.
	seen := make(map[string]bool)
	for _, m := range f.stored() {
		seen[string(m.Data())] = true
	}
	if len(seen) != l.total {
		t.Errorf("%d of %d messages are stored", len(seen), l.total)
	}
}

func TestOneLogIsFull(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, s := f.node(), f.sender("producer", Config{})
	f.warm(s)
	f.limit(0, 1)
	var l load
	var refused int
	messages := l.events(400, 40)
	for _, m := range messages {
		if subject.Partition(m.Key, partitions) == 0 {
			refused++
		}
	}
	ctx, cancel := context.WithCancel(f.ctx)
	var storing sync.WaitGroup
	storing.Go(func() {
		var full *jetstream.APIError
		if failed, err := s.Store(ctx, messages...); failed != refused || !errors.As(err, &full) {
			t.Errorf("%d failed with %v, want %d with the server's error", failed, err, refused)
		}
	})
	f.until("the refused messages were retried", func() (retried bool) {
		s.update(func(time.Time) {
			retried = len(s.lanes) > 0
			for _, waiting := range s.lanes {
				retried = retried && waiting.failures > 1
			}
		})
		return retried
	})
	cancel()
	storing.Wait()
	if got := len(f.stored()); got != len(messages)-refused || r.Stored() != uint64(got) {
		t.Fatalf("%d are stored, %d by the node, want %d", got, r.Stored(), len(messages)-refused)
	}
	f.limit(0, -1)
	f.storeAll(s, messages...)
	f.audit(&l)
}

func TestDeniedMessagesAreNotRetried(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, s := f.node(), f.sender("gateway", quick())
	var l load
	if _, err := s.Store(f.ctx, l.next(subject.KindTraits, "u")); !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("Store: got %v, want a permission violation", err)
	}
	var err error
	for i := 0; err == nil && i < 3*PendingMax; i++ {
		err = s.Enqueue(f.ctx, l.next(subject.KindTraits, subject.Token("u"+strconv.Itoa(i))))
	}
	if !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("Enqueue: got %v, want a permission violation", err)
	}
	failures, err := s.Flush(f.ctx)
	if err != nil || len(failures.First) != failuresKeptMax || !errors.Is(failures.First[0].Err, nats.ErrPermissionViolation) {
		t.Errorf("Flush: got %v, %+v, want permission violations", err, failures)
	}
	if got := len(f.stored()); got > 0 || r.Stored() > 0 {
		t.Errorf("a gateway stored %d trait updates", got)
	}
	testutil.Must(t, s.Enqueue(f.ctx, l.next(subject.KindEvents, "u")))
	f.flush(s)
}

func TestDenies(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		`Publish to "events.u"`:           true,
		`Publish to "usher.log.3.events"`: true,
		`Publish to "usher.log.3.traits"`: false,
		`Publish to "events.u2"`:          false,
		`Subscription to "events.u"`:      false,
	} {
		if got := denies(errors.New("Permissions Violation for "+text), &Message{Kind: subject.KindEvents, Key: "u"}); got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

// TestOutageGivesUpFewMessages: an outage blocks a producer rather than drop all that is pending.
func TestOutageGivesUpFewMessages(t *testing.T) {
	t.Parallel()
	var s Sender
	items := make([]item, 100)
	start := time.Now()
	for second, want := range []int{0: 0, 29: 0, 30: 1, 59: 0, 60: 1} {
		got := 0
		for i := range items {
			if s.giveUp(&items[i], start.Add(time.Duration(second)*time.Second)) {
				got++
			}
		}
		if got != want {
			t.Errorf("after %d s: gave up %d, want %d", second, got, want)
		}
	}
}

func TestClose(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.limit(subject.Partition("u", partitions), 1)
	m := new(load).next(subject.KindEvents, "u")
	s := f.sender("producer", Config{})
	testutil.Must(t, s.Enqueue(f.ctx, m))
	s.nc.Close()
	if failures, err := s.Flush(f.ctx); err != nil || failures.Count != 1 || !errors.Is(failures.First[0].Err, nats.ErrConnectionClosed) {
		t.Errorf("after the connection closed: got %v, %+v", err, failures)
	}
	s = f.sender("producer", Config{})
	testutil.Must(t, s.Enqueue(f.ctx, m))
	s.Close()
	_, flushing := s.Flush(f.ctx)
	_, storing := s.Store(f.ctx, m)
	for _, err := range []error{flushing, storing, s.Enqueue(f.ctx, m)} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("got %v, want %v", err, ErrClosed)
		}
	}
	if n := s.nc.NumSubscriptions(); n > 0 {
		t.Errorf("%d subscriptions are left", n)
	}
}
