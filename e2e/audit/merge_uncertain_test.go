package audit

import "testing"

// TestCountedSessionAfterBridging gives a key nine sessions, of which a late event joins the
// last two. If the first is a day old by then, a state only counts it, and may have no history
// for a link at its time although only eight sessions remain.
func TestCountedSessionAfterBridging(t *testing.T) {
	const minute, hour = 60_000, 3_600_000
	for name, c := range map[string]struct {
		second  int64 // when the second session begins
		counted bool
	}{
		"within a day": {2 * hour, false},
		"after a day":  {30 * hour, true},
	} {
		k := newKeyAudit("browser", &Config{}, newRuleSet(nil, 0, 0, 0, nil))
		var seq uint64
		send := func(o, at int64) {
			seq++
			k.apply(step{message: &Message{Seq: seq, Time: at * 1_000_000}, at: at, body: &body{key: "browser", timestamp: o}})
		}
		send(hour, hour)
		var last int64
		for i := range int64(sessionsMax) {
			last = c.second + i*40*minute
			send(last, last)
		}
		send(last-20*minute, last+minute)
		if len(k.sessions) != sessionsMax {
			t.Fatalf("%s: %d sessions, want %d", name, len(k.sessions), sessionsMax)
		}
		if got := k.mayOnlyCount(hour + 1); got != c.counted || k.mayOnlyCount(c.second+1) {
			t.Errorf("%s: the first session may be only counted: %t, the second: %t", name, got, k.mayOnlyCount(c.second+1))
		}
		k.checkSessionNumber(&linkedHistory{entries: list{{body: &body{}, o: hour + minute, at: hour + minute}}})
		if k.inexact[inexactNumber] != c.counted {
			t.Errorf("%s: an overlap with the first session makes the number uncertain: %t", name, !c.counted)
		}
		if sent := k.applyLink(link{to: "ada", at: hour}, true); (len(sent) == 0) != c.counted {
			t.Errorf("%s: %d histories are demanded", name, len(sent))
		}
	}
}
