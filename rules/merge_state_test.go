package rules

import "testing"

// TestMergedPassiveEventsAreBounded merges two keys that each have the maximum of passive events. The newest of both stay.
func TestMergedPassiveEventsAreBounded(t *testing.T) {
	var own, history State
	for at := range int64(passiveMax) {
		own.passive = append(own.passive, passiveEvent{at: 2 * at})
		history.passive = append(history.passive, passiveEvent{at: 2*at + 1})
	}
	e := &Evaluator{state: &own, set: &RuleSet{}, idle: 3 * passiveMax, now: 2 * passiveMax}
	e.joinSessions(&history)
	if n := len(own.passive); n != passiveMax || own.passive[0].at != passiveMax || own.passive[n-1].at != 2*passiveMax-1 {
		t.Errorf("got %d from %d to %d, want the newest %d", n, own.passive[0].at, own.passive[n-1].at, passiveMax)
	}
	if own.trimPassive(passiveMax, 4*passiveMax); len(own.passive) != oldPassiveMax {
		t.Errorf("got %d from longer ago than idle, want %d", len(own.passive), oldPassiveMax)
	}
}
