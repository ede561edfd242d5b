package bus

import (
	"testing"
	"time"
)

func TestPatience(t *testing.T) {
	t.Parallel()
	start := time.Now()
	p := patience{most: 5 * time.Second}
	if got := p.now(); got != 5*time.Second {
		t.Errorf("before any answer %v, want the most", got)
	}
	for range 100 {
		p.answered(time.Millisecond)
	}
	if got := p.now(); got != patienceMin {
		t.Errorf("after quick answers %v, want %v", got, patienceMin)
	}
	sent := start.Add(-time.Second)
	p.missed(start)
	p.missed(sent) // sent before the first timed out
	if got := p.now(); got != 2*patienceMin {
		t.Errorf("after one miss %v, want %v", got, 2*patienceMin)
	}
	p.missed(time.Now().Add(time.Second))
	p.missed(time.Now().Add(2 * time.Second))
	if got := p.now(); got != 5*time.Second {
		t.Errorf("after three misses %v, want the most", got)
	}
	p.answered(time.Millisecond)
	if got := p.now(); got != patienceMin {
		t.Errorf("answered again %v, want %v", got, patienceMin)
	}
	for range 100 {
		p.answered(800 * time.Millisecond)
	}
	if got := p.now(); got < 800*time.Millisecond || got > 2*time.Second {
		t.Errorf("after answers that take 800 ms %v, want a little more", got)
	}
	p.answered(4 * time.Second)
	if got := p.now(); got < 3*time.Second {
		t.Errorf("after one that took 4 s %v, want the deviation to count", got)
	}
}
