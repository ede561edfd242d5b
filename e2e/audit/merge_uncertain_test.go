package audit

import (
	"math"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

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
		k := newKeyAudit("browser", &Config{}, newRuleSet(nil, 0, 0, 0, nil, nil))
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

// A key has no history at a rule change. It takes a late backfill only if it has got one since, and only for the new
// conditions.
func TestLateBackfillOfAKeyThatWasEmptyAtTheChange(t *testing.T) {
	did := func(event string) audience.Condition {
		return &audience.Count{
			Match:  audience.Match{Call: audience.Track, Names: []string{event}},
			Count:  []audience.Operator{{Op: audience.OpGte, Operand: 1.0}},
			Within: audience.Window{Lifetime: true},
		}
	}
	defs := []audience.Versioned{
		{Version: 1, Definition: &audience.Definition{Audience: "kept", When: did("Viewed")}},
		{Version: 1, Definition: &audience.Definition{Audience: "added", When: did("Paid")}},
	}
	const changeSeq, eventSeq = 1, 3
	for backfillSeq, want := range map[uint64]bool{eventSeq - 1: false, eventSeq + 1: true} {
		tl := newTimeline(&Config{}, nil, map[uint64][]audience.Versioned{0: defs[:1]})
		change := newRuleSet(tl.ruleSets[0], 1, changeSeq, 10, defs, nil)
		change.planBackfill(tl.ruleSets[0], 0, defs)
		tl.ruleSets = append(tl.ruleSets, change)
		tl.late["ann"] = []lateBackfill{{seq: backfillSeq, at: 20, revision: 1}}

		k := newKeyAudit("ann", tl.cfg, tl.ruleSets[0])
		k.followRules(tl, eventSeq)
		k.apply(step{message: &Message{Seq: eventSeq}, at: 20, body: &body{key: "ann", userID: "ann", timestamp: 20}})
		k.followRules(tl, math.MaxUint64)
		if added, kept := k.isUncertain("added"), k.isUncertain("kept"); added != want || kept {
			t.Errorf("backfill at %d: got the added audience uncertain: %t, the kept one: %t, want %t and false", backfillSeq, added, kept, want)
		}
	}
}
