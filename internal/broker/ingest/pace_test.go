package ingest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
)

func (f *fixture) enqueueAll(s *Sender, messages []Message) {
	f.Helper()
	for _, m := range messages {
		testutil.Must(f, s.Enqueue(f.ctx, m))
	}
}

// TestPacedSenderWaits: a producer's burst is stored when it asks the nodes, and the next waits for the response.
func TestPacedSenderWaits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.node()
	node := f.connect("usher")
	requests, err := node.SubscribeSync(SubjectPace)
	testutil.Must(t, errors.Join(err, node.Flush()))
	s := f.sender("producer", Config{Paced: true})
	f.warm(s)
	var l load
	f.enqueueAll(s, l.events(burstMin, 100))

	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	next, result := l.events(1, 1)[0], make(chan error)
	go func() { result <- s.Enqueue(ctx, next) }()
	_, err = requests.NextMsgWithContext(f.ctx)
	testutil.Must(t, err)
	if pending := s.Pending(); pending != 0 {
		t.Errorf("%d messages were pending during the request", pending)
	}
	cancel()
	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Fatalf("the message after the burst did not wait: %v", err)
	}

	testutil.Must(t, requests.Unsubscribe())
	_, err = node.Subscribe(SubjectPace, func(m *nats.Msg) { _ = m.Respond(nil) })
	testutil.Must(t, errors.Join(err, node.Flush()))
	f.enqueueAll(s, append([]Message{next}, l.events(3*burstMin, 100)...))
	f.flush(s)
	f.audit(&l)
}

func TestNewPacedSenderWaitsAfterItsFirstBurst(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := f.sender("producer", Config{Paced: true})
	var l load
	f.enqueueAll(s, l.events(burstMin+1, 100))
	if pending := s.Pending(); pending > 1 {
		t.Errorf("got %d pending messages before any node was discovered, want only the first of the next burst", pending)
	}
}

func TestPacedSenderRepeatsItsRequestWhileAsked(t *testing.T) {
	t.Parallel()
	for busy, want := range map[int64]int64{0: 1, 3: 4, 1000: paceRepeatsMax} {
		f := newFixture(t)
		node := f.connect("usher")
		var requests atomic.Int64
		_, err := node.Subscribe(SubjectPace, func(m *nats.Msg) {
			_ = m.Respond(fmt.Appendf(nil, `{"again":%t}`, requests.Add(1) <= busy))
		})
		testutil.Must(t, errors.Join(err, node.Flush()))
		testutil.Must(t, f.sender("producer", Config{Paced: true}).awaitNodes(f.ctx))
		if got := requests.Load(); got != want {
			t.Errorf("%d busy responses: got %d requests, want %d", busy, got, want)
		}
	}
}

// TestPacedSenderWithoutResponses: a load proceeds if no node responds, and causes no error on an old server.
func TestPacedSenderWithoutResponses(t *testing.T) {
	t.Parallel()
	for name, edits := range map[string][]func(string) string{"no responder": nil, "first release": {firstRelease}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, edits...)
			f.node()
			s := f.sender("producer", Config{Paced: true})
			if edits == nil {
				f.warm(s)
			}
			var l load
			f.enqueueAll(s, l.events(4*burstMin, 100))
			f.flush(s)
			f.audit(&l)
			f.mu.Lock()
			defer f.mu.Unlock()
			if len(f.errors) > 0 {
				t.Errorf("the server reported %v", f.errors)
			}
		})
	}
}

// TestBurstSize: bursts settle at what the nodes evaluate in burstTime, however far away they are.
func TestBurstSize(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name                  string
		perMessage, roundTrip time.Duration
		least, most           int
	}{
		{"slow nodes", time.Millisecond, 0, burstMin, burstMin},
		{"20,000 a second", 50 * time.Microsecond, time.Millisecond, 270, 330},
		{"fast nodes", time.Microsecond, 0, PendingMax, PendingMax},
		{"distant producer", 50 * time.Microsecond, 50 * time.Millisecond, 270, 330},
	} {
		p := newPacer()
		for range 200 {
			work := time.Duration(p.size) * c.perMessage
			p.resize(work+2*c.roundTrip, c.roundTrip+1)
		}
		if p.size < c.least || p.size > c.most {
			t.Errorf("%s: bursts of %d, want %d to %d", c.name, p.size, c.least, c.most)
		}
	}
}
