package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var crowdsFlag = flag.Uint64("crowds", 3, "how many seeds the tests of equal deadlines run")

const (
	crowdUsers = 600
	// All users enter the sale at saleStart and leave it at saleEnd, except for every lateEvery-th, who is 1 ms later.
	saleStart, saleEnd = start + 10*60_000, start + 20*60_000
	lateEvery          = 50
)

// newCrowd returns a world in which all users wait for the sale (rule 42). In odd seeds, half of them are visitors.
func newCrowd(t *testing.T, seed uint64) *world {
	t.Helper()
	w := newWorld(Config{Seed: seed, Language: drawn(), Pages: true})
	w.traffic = w.newSource(2).Traffic(crowdUsers)
	defs, err := rules.Parse("sale.yaml", []byte("{audience: sale, when: {trait: starts, within_last: 10m}}"))
	testutil.Must(t, err)
	w.bus.Define([]audience.Versioned{{Definition: defs[0], Version: 1}})
	w.healing = true
	w.setClocks()
	testutil.Must(t, w.settle())
	for i, key := range w.keys() {
		starts := saleStart
		if i%lateEvery == 0 {
			starts++
		}
		w.setStart(key, starts)
		if seed%2 == 1 && i%2 == 1 {
			w.visit(key)
		}
	}
	testutil.Must(t, w.settle())
	return w
}

func (w *world) setStart(key string, at int64) {
	update := fmt.Appendf(nil, `{"userId":%q,"traits":{"starts":%q}}`, key, membership.FormatTime(at))
	w.bus.Append(partitionOf(key), partition.TraitsMessage, membership.JSON, update)
}

func (w *world) visit(key string) {
	event := fmt.Appendf(nil, `{"type":"track","event":"Seen","userId":%q}`, key)
	w.bus.Append(partitionOf(key), partition.EventMessage, membership.JSON, event)
}

// await is the query of a consistent look-up or a page.
func (o *owner) await(key membership.UserKey) {
	o.w.queryID++
	o.step(partition.Query{Key: key, ID: o.w.queryID, AwaitsUpTo: o.w.clock(o.node)})
	o.w.faults["deadline awaited"]++
}

// crowdTurn lets a tenth of a millisecond pass, in which one owner may act.
func (w *world) crowdTurn() {
	w.turn++
	w.now += millisecond / 10
	w.assignOwner()
	w.sendDelayed()
	w.serve()
}

// disturbCrowd may look up a user, send their message, or inject a fault.
func (w *world) disturbCrowd() {
	faults := []func(){w.crash, w.addOwner, w.freeze, w.drainOne, w.requestCheckpoint, w.requestCheckpoint}
	n := w.source.IntN(4000)
	if n < len(faults) {
		faults[n]()
	}
	if n >= 200 {
		return
	}
	switch o, key := w.someKey(); {
	case o == nil:
	case n < 20:
		w.visit(string(key))
	case n < 40:
		w.setStart(string(key), w.milli()+int64(w.source.IntN(200)))
	case o.node.id == 0: // as a node of 0.8.0, it hastens nothing
		w.query()
	default:
		o.await(key)
	}
}

func auditCrowd(t *testing.T, w *world) {
	t.Helper()
	testutil.Must(t, w.heal())
	var r Report
	testutil.Must(t, w.verify(&r))
	if r.Red() || r.ByTime < crowdUsers {
		t.Errorf("seed %d: got %d transitions by time, want at least %d and no difference\n%s", w.cfg.Seed, r.ByTime, crowdUsers, lines(r.Differences))
	}
}

// The auditor sees only the logs, and knows nothing of the look-ups.
func TestOrderOfACrowdChangesNoTransition(t *testing.T) {
	faults := make(map[string]int)
	for i := range *crowdsFlag {
		w := newCrowd(t, *firstFlag+i)
		w.healing = false
		for _, n := range w.nodes {
			n.offset = int64(w.source.IntN(400)-200) * millisecond
		}
		for _, instant := range []int64{saleStart, saleEnd} {
			w.now = (instant - 200) * millisecond
			for range 20_000 {
				w.crowdTurn()
				w.disturbCrowd()
			}
		}
		auditCrowd(t, w)
		add(faults, w.faults)
	}
	checkCovered(t, "fault", faults, []string{"deadline awaited", "page served", "crash", "two owners", "drain"})
}

func TestAwaitedAndLaterDeadlinesPassACrowd(t *testing.T) {
	w := newCrowd(t, 2)
	w.now = (saleStart + 1) * millisecond
	var urgent []membership.UserKey
	var last string // in the crowd of partition 0
	for i, key := range w.keys() {
		switch {
		case partitionOf(key) != 0:
		case i%lateEvery == 0:
			urgent = append(urgent, membership.UserKey(key))
		default:
			last = max(last, key)
		}
	}
	urgent = append(urgent, membership.UserKey(last))
	w.ownersOf(0)[0].await(membership.UserKey(last))
	testutil.Must(t, w.settle())
	var order []membership.UserKey
	for _, stored := range w.bus.Transitions() {
		if partitionOf(string(stored.Key)) == 0 {
			order = append(order, stored.Key)
		}
	}
	for _, key := range urgent {
		if place := slices.Index(order, key); place < 0 || place > len(order)*3/4 {
			t.Errorf("%s: got place %d of %d entries, want one before the last quarter", key, place, len(order))
		}
	}
	auditCrowd(t, w)
}
