package sim

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// isHistoryOf reports whether an effect transfers a key's history in a merge.
func isHistoryOf(key membership.UserKey, e partition.Effect) bool {
	a, is := e.(partition.AppendTransfer)
	if !is || a.Transfer.Recalled() > 0 {
		return false
	}
	head, err := rules.DecodeHead(a.Transfer.Payload)
	return err == nil && head.Kind == rules.HistoryTransfer && head.From == key
}

// settleWithout lets the world settle, but holds back the transfers of a key's history, and returns them.
func (w *world) settleWithout(t *testing.T, key membership.UserKey) (past []request) {
	t.Helper()
	for busy := true; busy || !w.advanceToTimer(); w.turn++ {
		busy = false
		for _, o := range w.owners {
			for kind := range 5 {
				busy = o.move(kind) || busy
				if i := slices.IndexFunc(o.requests, func(r request) bool { return isHistoryOf(key, r.effect) }); i >= 0 {
					past = append(past, take(&o.requests, i))
				}
			}
			busy = busy || len(o.requests)+len(o.responses)+len(o.inbox)+len(o.mailed) > 0
		}
		if w.turn > turnsMax {
			t.Fatal("not at rest: " + w.busy())
		}
	}
	return past
}

// TestEditOvertakesSignIn edits an audience while a browser's history is in transit to ada. Two calls then
// rename ada, the second with an earlier timestamp. The edit's backfill must not overtake the history: the
// two would go to different users.
func TestEditOvertakesSignIn(t *testing.T) {
	const minute = 60_000
	w := newWorld(Config{SignIns: true, Seed: 1})
	w.healing = true // no faults
	for p := range partitions {
		w.startOwner(w.nodes[p], p)
	}
	began := w.milli()
	var past []request
	rest := func() { past = append(past, w.settleWithout(t, browser)...) }
	say := func(key, format string, args ...any) {
		w.bus.Append(partitionOf(key), partition.EventMessage, membership.JSON, fmt.Appendf(nil, format, args...))
		rest()
	}
	say(browser, `{"event":"mark-1","anonymousId":%q,"timestamp":%d}`, browser, began)
	w.now += 5 * minute * millisecond
	say(ada, `{"type":"identify","userId":%q,"anonymousId":%q}`, ada, browser)
	w.define(nil) // each revision edits the markers' audiences
	rest()
	say(bob, `{"type":"alias","userId":%q,"previousId":%q,"timestamp":%d}`, bob, ada, began+4*minute)
	say(guest, `{"type":"alias","userId":%q,"previousId":%q,"timestamp":%d}`, guest, ada, began+3*minute)
	if len(past) != 1 {
		t.Fatalf("the browser's past was given %d times, want once", len(past))
	}
	past[0].owner.requests = append(past[0].owner.requests, past[0])
	if err := w.settle(); err != nil {
		t.Fatal(err)
	}
	members := make(map[membership.UserKey]bool)
	for _, x := range w.bus.Transitions() {
		if x.Audience == "mark-1" {
			members[x.Key] = x.Kind == membership.Entered
		}
	}
	maps.DeleteFunc(members, func(_ membership.UserKey, is bool) bool { return !is })
	if len(members) != 1 {
		t.Errorf("one event has %v in its audience, want one person", members)
	}
	for _, o := range w.owners {
		if got := o.machine.Status().Revision; got != 2 {
			t.Errorf("%s is at revision %d, want the edit", o, got)
		}
	}
}

// TestUserStaysFlaggedForRepeatedLink pins a seed in which a user times out on two links to a renamed id. The id
// responds first to the link that the user awaited last.
func TestUserStaysFlaggedForRepeatedLink(t *testing.T) {
	if r := guarded(Config{Seed: 884, SignIns: true}); r.Red() {
		t.Errorf("%v\n%s", r.Err, lines(r.Differences))
	}
}
