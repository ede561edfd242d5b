package node

import (
	"testing"
	"time"
)

// TestLatency: quantiles of two nodes together, to within a fifth.
func TestLatency(t *testing.T) {
	t.Parallel()
	var a, b waitCounts
	before := a.look(time.Now())
	for i := range 980 {
		a.count(time.Duration(800+i) * time.Microsecond)
	}
	for range 20 {
		b.count(40 * time.Millisecond)
	}
	after := before.at.Add(time.Minute)
	got := latencyOf([]waitsTold{between(before, a.look(after)), between(before, b.look(after))})
	if got == nil || got.Of != 1000 || got.Over != 60 || got.P50 < 1.29 || got.P50 > 1.6 || got.P99 < 40 || got.P99 > 50 {
		t.Errorf("got %+v, want about 1.3 and 40 ms of 1000 in 60 s", got)
	}
	if got := latencyOf([]waitsTold{between(before, before)}); got != nil {
		t.Errorf("got %+v of nothing", got)
	}
	for _, d := range []time.Duration{0, time.Microsecond, 5 * time.Microsecond, 999 * time.Microsecond, time.Second, time.Minute} {
		if most := waitMost(waitBucket(d)); most < d || most > max(10*time.Microsecond, d+d/4+time.Microsecond) {
			t.Errorf("%v is counted as up to %v", d, most)
		}
	}
}
