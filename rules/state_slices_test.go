package rules

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	minuteMs = 60_000
	// slicedKeep is the limit of occurrences in these tests.
	slicedKeep = 16
)

// slicedStart is a Monday at midnight.
var slicedStart = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

// slicedKey is a key whose conditions fold beyond slicedKeep occurrences.
type slicedKey struct {
	t   *testing.T
	set *RuleSet
	ev  *Evaluator
	st  *State
	now int64
	seq uint64
	// The key's ledger at each import, and that import's [Import.Ingested].
	ledger   *ImportLedger
	ingested map[int]int64
}

func slicedSet(t *testing.T, evaluation int, revision uint64, text string) *RuleSet {
	t.Helper()
	defs, err := audience.Parse("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: revision})
	}
	set, err := CompileFor(evaluation, revision, versioned)
	if err != nil {
		t.Fatal(err)
	}
	for i := range set.conds {
		if l, ok := set.conds[i].leaf.(interface{ aggregate() *aggregateLeaf }); ok {
			l.aggregate().keep = slicedKeep
		}
	}
	return set
}

// counting returns a rule set whose attribute n counts some events in a window.
func counting(t *testing.T, revision uint64, names, within string) *RuleSet {
	t.Helper()
	return slicedSet(t, EvaluationVersion, revision, fmt.Sprintf("{attribute: n, value: {event: %s, within: %s}}", names, within))
}

// newSlicedKey returns a key whose sequences begin at seq.
func newSlicedKey(t *testing.T, set *RuleSet, seq uint64) *slicedKey {
	return &slicedKey{t: t, set: set, ev: NewEvaluator(), st: &State{}, now: slicedStart, seq: seq}
}

func (k *slicedKey) begin() *Evaluator {
	k.ev.Begin(k.st, "u", k.set, idle)
	k.ev.At(k.now)
	return k.ev
}

func (k *slicedKey) count(name string, at int64) {
	ev, err := k.set.DecodeEvent(fmt.Appendf(nil, `{"userId":"u","event":%q}`, name), membership.JSON)
	if err != nil {
		k.t.Fatal(err)
	}
	ev.Timestamp = at
	k.seq++
	k.begin().InitKey()
	k.ev.Count(ev, k.seq, 0, true)
	k.ev.Evaluate()
}

// send counts an event at the end of each of the next n minutes.
func (k *slicedKey) send(name string, n int) *slicedKey {
	for range n {
		k.now += minuteMs
		k.count(name, k.now)
	}
	return k
}

// expect checks the attribute n, also after the state was stored and read.
func (k *slicedKey) expect(n int, inexact bool) {
	k.t.Helper()
	w := NewSnapshotWriter(nil)
	k.st.Write(w, k.set)
	r, read := NewSnapshotReader(w.Bytes()), new(State)
	if read.Read(r, k.set); r.End() != nil {
		k.t.Fatal(r.Err())
	}
	for _, k.st = range []*State{k.st, read} {
		got := k.begin().Attributes(false)
		if got.Values["n"] != float64(n) || (len(got.Inexact) > 0) != inexact {
			k.t.Errorf("got %v, inexact %v; want %d, inexact %t", got.Values["n"], got.Inexact, n, inexact)
		}
	}
}

// cut returns the encoded transfer of the history up to an instant.
func (k *slicedKey) cut(at int64) []byte {
	history := k.begin().Cut(0, at)
	k.ev.Evaluate()
	return k.set.AppendTransfer(nil, NewHistory("guest", Link{User: "u", At: at}, history))
}

func (k *slicedKey) decode(payload []byte) *Transfer {
	t, err := k.set.DecodeTransfer(payload)
	if err != nil {
		k.t.Fatal(err)
	}
	return t
}

func (k *slicedKey) join(t *Transfer) {
	_ = k.begin().MergeHistory(t) // there are no traits
	k.ev.Evaluate()
}

// edit activates a rule set, with the backfill that another key's state holds, if that is not nil.
func (k *slicedKey) edit(to *RuleSet, replayed *slicedKey) {
	var b *Backfill
	if replayed != nil {
		b = NewReplay(k.set, to).NewBackfill([]*State{replayed.st}, [][]Link{nil}, 0)
	}
	k.begin().Replace(to, b)
	k.ev.Evaluate()
	k.set = to
}

// imports imports an event at each of some minutes after slicedStart. By default nothing is known of their live copies.
func (k *slicedKey) imports(minutes ...int64) { k.importsOf("A", minutes) }

func (k *slicedKey) importsOf(name string, minutes []int64) {
	k.importsBefore(k.now, name, minutes)
}

// importsBefore imports events into conditions that have counted live events since an instant.
func (k *slicedKey) importsBefore(liveSince int64, name string, minutes []int64) {
	cutoff := ImportCutoff{Before: liveSince, Live: liveSince}
	for _, l := range k.set.Lookbacks() {
		cutoff.Conditions = append(cutoff.Conditions, l.ID)
	}
	m := &Import{Cutoffs: []ImportCutoff{cutoff}, Ingested: k.ingested}
	for _, minute := range minutes {
		at := membership.FormatTime(slicedStart + minute*minuteMs)
		m.Events = append(m.Events, fmt.Sprintf(`{"event":%q,"timestamp":%q}`, name, at))
	}
	k.begin().SetLedger(k.ledger)
	im := k.ev.Import(m)
	for _, ok := im.Next(); ok; _, ok = im.Next() {
		im.Count()
	}
	if rejection := im.End(); rejection != nil {
		k.t.Fatal(rejection)
	}
	k.ev.Evaluate()
}

func TestSlicedCountsEqualTheEventsInTheWindow(t *testing.T) {
	t.Parallel()
	kathmandu := time.FixedZone("", (5*60+45)*60)
	day := counting(t, 1, "A", "{this: day, tz: Asia/Kathmandu}")
	rolling := counting(t, 1, "A", "1d")
	rapid.Check(t, func(rt *rapid.T) {
		calendar, sliding := newSlicedKey(t, day, 0), newSlicedKey(t, rolling, 0)
		var times []int64
		since := func(from int64) float64 {
			return float64(len(slices.DeleteFunc(slices.Clone(times), func(at int64) bool { return at < from })))
		}
		now := slicedStart
		for range 150 {
			now += rapid.SampledFrom([]int64{0, 1, minuteMs, 7 * minuteMs, sliceMillis, 97 * minuteMs}).Draw(rt, "gap")
			at := now - rapid.SampledFrom([]int64{0, 0, 0, 1, 300 * minuteMs, dayMillis - 1}).Draw(rt, "late")
			times = append(times, at)
			var got []float64
			for _, k := range []*slicedKey{calendar, sliding} {
				k.now = now
				k.count("A", at)
				a := k.begin().Attributes(false)
				if len(a.Inexact) > 0 || len(k.st.references) > slicedKeep {
					rt.Fatalf("got inexact %v with %d occurrences", a.Inexact, len(k.st.references))
				}
				got = append(got, a.Values["n"].(float64))
			}
			y, m, d := time.UnixMilli(now).In(kathmandu).Date()
			if want := since(time.Date(y, m, d, 0, 0, 0, 0, kathmandu).UnixMilli()); got[0] != want {
				rt.Fatalf("this day: got %v, want %v", got[0], want)
			}
			if least, most := since(now-dayMillis+sliceMillis), since(now-dayMillis+1); got[1] < least || got[1] > most {
				rt.Fatalf("1d: got %v, want %v to %v", got[1], least, most)
			}
		}
	})
}

func TestSlicedSumExitsWhenItsSliceLeaves(t *testing.T) {
	t.Parallel()
	set := slicedSet(t, EvaluationVersion, 1, `{audience: a, when: {sum: {formula: "0.1"}, of: A, within: 1d, gte: 7.1}}`)
	k := newSlicedKey(t, set, 0).send("A", 100)
	want := slicedStart + 30*minuteMs + dayMillis // the first slices have 14, 15 and 15 events
	if holds, next := k.begin().turns(0); !holds || next != want {
		t.Errorf("got %t until %d, want true until %d", holds, next, want)
	}
	for k.ev.holds(0) {
		k.now = k.ev.Deadline()
		k.begin().Expire()
		k.ev.Evaluate()
	}
	if k.now != want {
		t.Errorf("exit: got %d, want %d", k.now, want)
	}
}

func TestOnlyLongWindowsOfThisEvaluationHaveSlices(t *testing.T) {
	t.Parallel()
	newSlicedKey(t, counting(t, 1, "A", "23h"), 0).send("A", 40).expect(slicedKeep, true)
	newSlicedKey(t, counting(t, 1, "A", "7d, since: B"), 0).send("A", 40).expect(slicedKeep, true)

	const text = "{attribute: n, value: {event: A, within: 1d}}"
	k := newSlicedKey(t, slicedSet(t, sliceEvaluation-1, 1, text), 0).send("A", 40)
	k.expect(slicedKeep, true)
	k.edit(slicedSet(t, sliceEvaluation, 1, text), nil)
	k.send("A", 60).expect(slicedKeep+60, true)
	k.now = slicedStart + dayMillis + 45*minuteMs - 1 // the lost events have left the window
	k.expect(56, false)
}

func TestSlicesBeyondTheLimitAreInexact(t *testing.T) {
	t.Parallel()
	k := newSlicedKey(t, counting(t, 1, "A", "90d"), 0)
	for range slicesMax + 100 {
		k.now += sliceMillis
		k.count("A", k.now)
	}
	if got := k.ev.Inexact(); !slices.Equal(got, []membership.AudienceKey{"attribute:n"}) {
		t.Errorf("inexact definitions: got %v", got)
	}
	k.expect(slicesMax+len(k.st.references), true)
}

func TestEditTakesEachSliceOnce(t *testing.T) {
	t.Parallel()
	const both = "- {attribute: week, value: {event: A, within: 7d}}\n- {attribute: fortnight, value: {event: A, within: 14d}}"
	for _, purged := range []int{0, 37, 95, 100} {
		k := newSlicedKey(t, slicedSet(t, EvaluationVersion, 1, both), 0).send("A", 100)
		to := counting(t, 2, "A", "10d")
		replayed := newSlicedKey(t, to, uint64(purged))
		replayed.now += int64(purged) * minuteMs
		k.edit(to, replayed.send("A", 100-purged))
		k.expect(100, false)
		k.send("A", 30).expect(130, false)
	}
}

func TestEditOfSlicesIsInexactWhereItMayLoseEvents(t *testing.T) {
	t.Parallel()
	t.Run("added names", func(t *testing.T) {
		t.Parallel()
		k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0).send("A", 100).send("B", 20)
		to := counting(t, 2, "[A, B]", "7d")
		k.edit(to, newSlicedKey(t, to, 0).send("A", 100).send("B", 20))
		k.expect(120, true)
	})
	t.Run("a window without slices", func(t *testing.T) {
		t.Parallel()
		k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0).send("A", 100)
		kept := len(k.st.references)
		k.edit(counting(t, 2, "A", "3h"), nil)
		k.expect(kept, true)
	})
}

func TestMergeMovesAndAddsSlices(t *testing.T) {
	t.Parallel()
	set := counting(t, 1, "A", "7d")
	for _, c := range []struct {
		link, moved int // minutes, events
		inexact     bool
	}{{100, 100, false}, {95, 95, false}, {50, 59, true}} {
		guest, user := newSlicedKey(t, set, 1000).send("A", 100), newSlicedKey(t, set, 0).send("A", 100)
		user.join(user.decode(guest.cut(slicedStart + int64(c.link)*minuteMs)))
		user.expect(100+c.moved, c.inexact)
		guest.expect(100-c.moved, c.inexact)
	}
}

func TestHistoryInTransitPassesEachSliceOnce(t *testing.T) {
	t.Parallel()
	from := slicedSet(t, EvaluationVersion, 1, "- {attribute: a, value: {event: A, within: 7d}}\n- {attribute: b, value: {event: A, within: 14d}}")
	guest := newSlicedKey(t, from, 1000).send("A", 100)
	payload := guest.cut(guest.now)
	user := newSlicedKey(t, counting(t, 2, "A", "10d"), 0)
	user.now = guest.now
	user.join(user.decode(payload))
	user.expect(100, false)

	user.join(user.decode(payload)) // as if the backfill had found the same events
	user.expect(100, true)
}

func TestRepeatedRecallCountsOnce(t *testing.T) {
	t.Parallel()
	set := counting(t, 1, "A", "7d")
	for _, inReplay := range []bool{false, true} {
		guest := newSlicedKey(t, set, 1000).send("A", 10)
		payload := guest.cut(guest.now)
		user := newSlicedKey(t, set, 0)
		user.st.inTransit = inReplay
		user.now += 30 * minuteMs
		user.send("A", 50)
		for range 2 {
			recall := user.decode(payload)
			recall.Recalled = !inReplay
			user.join(recall)
		}
		user.expect(60, true)
	}
}

// minutesFrom returns n consecutive minutes.
func minutesFrom(first int64, n int) (minutes []int64) {
	for i := range int64(n) {
		minutes = append(minutes, first+i)
	}
	return minutes
}

// TestImportCountsEachOrderOnce is the example of import.go, with slicedStart as 10:00.
func TestImportCountsEachOrderOnce(t *testing.T) {
	t.Parallel()
	ann := newSlicedKey(t, counting(t, 1, "Order", "7d"), 0)
	ann.now = slicedStart + minuteMs
	ann.count("Order", slicedStart-minuteMs)
	ann.now = slicedStart + 5*minuteMs
	ann.count("Order", ann.now)
	ann.expect(2, false)
	for _, minute := range []int64{60, 90} {
		ann.now = slicedStart + minute*minuteMs
		ann.importsBefore(slicedStart, "Order", []int64{-60, -1, 5})
		ann.expect(3, false)
	}
}

func TestImportsCountOnceBesideSlices(t *testing.T) {
	t.Parallel()
	k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0)
	k.imports(-3, -2, -1)
	k.send("A", 100).expect(103, false)
	k.imports(-4, -3, -2, -1)
	k.expect(104, false)
	k.imports(20) // its live copy is folded
	k.expect(104, true)
}

func TestNoEventLowersACountOfImportedEvents(t *testing.T) {
	t.Parallel()
	for _, imported := range []int{slicedKeep - 1, slicedKeep, 3 * slicedKeep} {
		k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0)
		for range 2 {
			k.imports(minutesFrom(-1000, imported)...)
			k.expect(imported, false)
		}
		for sent := 1; sent <= 3*slicedKeep && !t.Failed(); sent++ {
			k.send("A", 1).expect(imported+sent, false)
		}
	}
}

func TestNoEventLowersASlidingCount(t *testing.T) {
	t.Parallel()
	k := newSlicedKey(t, counting(t, 1, "A", "1d"), 0).send("A", 10)
	k.now = slicedStart + dayMillis // the window begins within the quarter of an hour of those events
	for sent := 1; sent <= 3*slicedKeep && !t.Failed(); sent++ {
		k.count("A", k.now)
		k.expect(10+sent, false)
	}
}

func TestImportsBeyondTheirRoomAreInexact(t *testing.T) {
	t.Parallel()
	const room = slicedKeep * importRoom
	k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0)
	k.imports(minutesFrom(-1000, room+5)...)
	k.expect(room, true)
	for range 3 * slicedKeep {
		before := k.begin().Attributes(false).Values["n"].(float64)
		if got := k.send("A", 1).begin().Attributes(false).Values["n"].(float64); got < before {
			t.Fatalf("an event has lowered the count from %v to %v", before, got)
		}
	}
}

func TestUpgradeKeepsACountAndAnImportCompletesIt(t *testing.T) {
	t.Parallel()
	const text = "{attribute: n, value: {event: A, within: 7d}}"
	minutes := minutesFrom(-1000, 3*slicedKeep)
	k := newSlicedKey(t, slicedSet(t, importRoomEvaluation-1, 1, text), 0)
	k.imports(minutes...)
	k.send("A", 40).expect(slicedKeep-1+40, true)
	k.edit(slicedSet(t, importRoomEvaluation, 1, text), nil)
	k.expect(slicedKeep-1+40, true)
	k.imports(minutes...)
	k.expect(len(minutes)+40, true)
}

func TestImportsInTransitPassAnEdit(t *testing.T) {
	t.Parallel()
	const both = "- {attribute: a, value: {event: A, within: 7d}}\n- {attribute: b, value: {event: B, within: 7d}}"
	const each = audience.OccurrencesMax - 1000
	guest := newSlicedKey(t, slicedSet(t, EvaluationVersion, 1, both), 1000)
	for i := range guest.set.conds {
		guest.set.conds[i].leaf.(*aggregateValue).keep = audience.OccurrencesMax
	}
	guest.importsOf("A", minutesFrom(-each, each))
	guest.importsOf("B", minutesFrom(-each, each))
	user := newSlicedKey(t, counting(t, 2, "[A, B]", "7d"), 0)
	user.set.conds[0].leaf.(*aggregateValue).keep = audience.OccurrencesMax
	user.join(user.decode(guest.cut(guest.now)))
	user.expect(2*each, false)
}

func TestFoldedImportWithoutALiveCopyCountsOnce(t *testing.T) {
	t.Parallel()
	k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0)
	k.ledger = &ImportLedger{floor: &importMark{at: slicedStart - 30*minuteMs}}
	k.ingested = map[int]int64{0: 0}
	minutes := minutesFrom(-60, 60)
	k.imports(minutes...)
	k.expect(60, false)
	if len(k.st.references) != 30 {
		t.Errorf("got %d occurrences, want the 30 that the ledger lists", len(k.st.references))
	}
	k.imports(minutes...)
	k.expect(60, true)
}

func TestImportThatMeetsOtherSlicesIsInexact(t *testing.T) {
	t.Parallel()
	set := counting(t, 1, "A", "7d")
	guest, user := newSlicedKey(t, set, 1000).send("A", 100), newSlicedKey(t, set, 0)
	user.now = guest.now
	user.imports(-1, 20)
	user.join(user.decode(guest.cut(guest.now)))
	user.expect(101, true)
}

func TestFoldedRepeatOfADedupIDIsInexact(t *testing.T) {
	t.Parallel()
	k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0).send("A", 100)
	k.begin().dropRepeats([]moment{{at: k.now, seq: k.seq}})
	k.expect(99, false)
	k.begin().dropRepeats([]moment{{at: slicedStart + minuteMs, seq: 1}})
	k.expect(99, true)
}

func TestHalveDropsTheOlderSlices(t *testing.T) {
	t.Parallel()
	set := counting(t, 1, "A", "7d")
	guest := newSlicedKey(t, set, 1000).send("A", 100)
	transfer := guest.decode(guest.cut(guest.now))
	for guest.begin().ShrinkTransfer(transfer) {
	}
	user := newSlicedKey(t, set, 0)
	user.now = guest.now
	user.join(transfer)
	user.expect(0, true)
}

func TestSlicesKeepAVisitor(t *testing.T) {
	t.Parallel()
	k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0).send("A", 100)
	k.begin().drop(0, 0, len(k.st.references))
	want := k.st.slicesOf(0).newest + 7*dayMillis
	if got := k.st.NeededUntil(k.set, 0); got != want {
		t.Errorf("got %d, want %d", got, want)
	}
}

func TestRestoreUndoesAFold(t *testing.T) {
	t.Parallel()
	k := newSlicedKey(t, counting(t, 1, "A", "7d"), 0)
	encoded := func() []byte {
		w := NewSnapshotWriter(nil)
		k.st.Write(w, k.set)
		return w.Bytes()
	}
	for range 40 {
		before := encoded()
		k.send("A", 1).ev.Rollback()
		if !bytes.Equal(encoded(), before) {
			t.Fatalf("the state changed at %d", k.now)
		}
		k.send("A", 1)
	}
	k.expect(40, false)
}

// Builds of one evaluation version read each other's states, so this form must not change.
func TestStoredFormOfSlices(t *testing.T) {
	t.Parallel()
	const stored = "\x99\x05\xce\x00\x1b\x77\x41\x07" + "\x00\x03\xa0" + "\x02\x01\xa6-25e-1"
	r := NewSnapshotReader([]byte(stored))
	list := readSliceList(r)
	want := []timeSlice{{0, amount{3, ones(3)}}, {2 * sliceMillis, amount{1, decimalOf(-2.5)}}}
	if r.End() != nil || !slices.Equal(list.slices, want) || list.oldest != 5 || list.newest != 2*sliceMillis+1 || list.lost != 7 {
		t.Fatalf("got %+v, %v; want %+v", list, r.Err(), want)
	}
	w := NewSnapshotWriter(nil)
	if list.write(w); string(w.Bytes()) != stored {
		t.Errorf("got %q, want %q", w.Bytes(), stored)
	}
	for end := range len(stored) {
		r := NewSnapshotReader([]byte(stored[:end]))
		if readSliceList(r); r.Err() == nil {
			t.Errorf("the first %d bytes were accepted", end)
		}
	}
}
