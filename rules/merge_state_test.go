package rules

import "testing"

// TestJoinedStrays joins two keys that each have as many events that are no activity as
// one may remember: the newest of both stay.
func TestJoinedStrays(t *testing.T) {
	var own, past State
	for at := range int64(straysMax) {
		own.strays = append(own.strays, stray{at: 2 * at})
		past.strays = append(past.strays, stray{at: 2*at + 1})
	}
	e := &Evaluator{state: &own, set: &RuleSet{}, idle: 3 * straysMax, now: 2 * straysMax}
	e.joinVisits(&past)
	if n := len(own.strays); n != straysMax || own.strays[0].at != straysMax || own.strays[n-1].at != 2*straysMax-1 {
		t.Errorf("got %d from %d to %d, want the newest %d", n, own.strays[0].at, own.strays[n-1].at, straysMax)
	}
	if own.trimStrays(straysMax, 4*straysMax); len(own.strays) != oldStraysMax {
		t.Errorf("got %d from longer ago than idle, want %d", len(own.strays), oldStraysMax)
	}
}
