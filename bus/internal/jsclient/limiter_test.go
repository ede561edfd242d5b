package jsclient

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
)

// TestLimiter checks the concurrency limit, the queue's order, and that dequeued entries are dropped.
func TestLimiter(t *testing.T) {
	t.Parallel()
	g := limiter{free: 2}
	const n = 5 * compactMin
	through := 0
	for i := range n {
		if g.acquire(queuedRequest{m: &nats.Msg{Subject: fmt.Sprint(i)}}) {
			through++
		}
	}
	if through != 2 {
		t.Fatalf("%d went through, want 2", through)
	}
	for i := 2; i < n; i++ {
		w, ok := g.release()
		if want := fmt.Sprint(i); !ok || w.m.Subject != want {
			t.Fatalf("next is %v, %t; want %s", w.m, ok, want)
		}
		if waiting := n - 1 - i; len(g.waiting) > 2*waiting+compactMin+1 {
			t.Fatalf("%d wait and the queue holds %d", waiting, len(g.waiting))
		}
	}
	for range 2 {
		if w, ok := g.release(); ok {
			t.Fatalf("next is %v, want none", w.m)
		}
	}
	if g.free != 2 {
		t.Errorf("%d places are free, want 2", g.free)
	}
}
