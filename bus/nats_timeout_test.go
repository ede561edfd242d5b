package bus

import (
	"testing"
	"time"
)

func TestPatience(t *testing.T) {
	t.Parallel()
	start := time.Now()
	p := adaptiveTimeout{limit: 5 * time.Second}
	if got := p.current(); got != 5*time.Second {
		t.Errorf("before any answer %v, want the most", got)
	}
	for range 100 {
		p.observe(time.Millisecond)
	}
	if got := p.current(); got != timeoutMin {
		t.Errorf("after quick answers %v, want %v", got, timeoutMin)
	}
	sent := start.Add(-time.Second)
	p.missed(start)
	p.missed(sent) // sent before the first timed out
	if got := p.current(); got != 2*timeoutMin {
		t.Errorf("after one miss %v, want %v", got, 2*timeoutMin)
	}
	p.missed(time.Now().Add(time.Second))
	p.missed(time.Now().Add(2 * time.Second))
	if got := p.current(); got != 5*time.Second {
		t.Errorf("after three misses %v, want the most", got)
	}
	p.observe(time.Millisecond)
	if got := p.current(); got != timeoutMin {
		t.Errorf("answered again %v, want %v", got, timeoutMin)
	}
	for range 100 {
		p.observe(800 * time.Millisecond)
	}
	if got := p.current(); got < 800*time.Millisecond || got > 2*time.Second {
		t.Errorf("after answers that take 800 ms %v, want a little more", got)
	}
	p.observe(4 * time.Second)
	if got := p.current(); got < 3*time.Second {
		t.Errorf("after one that took 4 s %v, want the deviation to count", got)
	}
}
