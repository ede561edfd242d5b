package jsclient

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestWindowPerRoundTrip(t *testing.T) {
	t.Parallel()
	ack, full := &nats.Msg{}, &nats.Msg{Header: nats.Header{"Status": {"429"}}}
	for name, c := range map[string]struct {
		took     time.Duration
		response *nats.Msg
		err      error
		want     []int
	}{
		"timeouts halve it":          {TimeoutMin, nil, errTimeout, []int{256, 128, windowMin, windowMin}},
		"a full queue halves it":     {time.Millisecond, full, nil, []int{256, 128}},
		"timely responses double it": {timelyMax, ack, nil, []int{1024, 2048, transitionsMax, transitionsMax}},
		"slow responses add little":  {TimeoutMin, ack, nil, []int{544, 578}},
		"a missing leader leaves it": {time.Millisecond, nil, nats.ErrNoResponders, []int{512}},
		"a disconnect leaves it":     {time.Millisecond, nil, nats.ErrDisconnected, []int{512}},
	} {
		w := window{size: 512, sizeMax: transitionsMax}
		sent := time.Unix(1, 0)
		for round, want := range c.want {
			now := sent.Add(c.took)
			for range w.size {
				w.observe(sent, now, true, c.response, c.err)
			}
			if w.size != want {
				t.Errorf("%s: got %d after round trip %d, want %d", name, w.size, round+1, want)
			}
			sent = now
		}
	}
}

func TestUnusedWindowReturnsToItsStart(t *testing.T) {
	t.Parallel()
	now := time.Unix(1, 0)
	for _, size := range []int{windowMin, transitionsMax} {
		w := window{size: size, sizeMax: transitionsMax}
		for range transitionsMax {
			w.observe(now, now, false, &nats.Msg{}, nil)
		}
		if w.size != windowStart {
			t.Errorf("from %d: got %d, want %d", size, w.size, windowStart)
		}
	}
}

func TestSilentServerGetsFewerTransitions(t *testing.T) {
	t.Parallel()
	_, c := newServerClient(t)
	c.req.stop() // the test decides when requests time out
	c.req.stop = func() {}
	_, err := c.nc.Subscribe("silent", func(*nats.Msg) {})
	testutil.Must(t, err)
	l := &c.Transitions.limiter
	var pending sync.WaitGroup
	for range 4 * windowStart {
		pending.Add(1)
		c.Transitions.Send(&nats.Msg{Subject: "silent"}, func(*nats.Msg, error) { pending.Done() })
	}
	inFlight := func() int {
		c.req.mu.Lock()
		defer c.req.mu.Unlock()
		return len(c.req.calls)
	}
	for _, want := range []int{windowStart, windowStart / 2, windowStart / 4} {
		if got := inFlight(); got != want {
			t.Fatalf("got %d requests in flight, want %d", got, want)
		}
		c.req.failAll(errTimeout)
	}

	testutil.Must(t, c.nc.Flush())
	_, err = c.nc.Subscribe("silent", func(m *nats.Msg) { _ = m.Respond([]byte("{}")) }) // the wait below notices a failure
	testutil.Must(t, err)
	c.req.failAll(errTimeout)
	testutil.Eventually(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.window.size <= windowMin || l.free != l.window.size {
			return fmt.Errorf("got %d free slots of %d, want all of more than %d", l.free, l.window.size, windowMin)
		}
		return nil
	})
	pending.Wait()
}
