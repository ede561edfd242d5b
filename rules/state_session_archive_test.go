package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// sessionUser is one user under one audience, with sessions that end after ten seconds.
type sessionUser struct {
	t   *testing.T
	set *RuleSet
	ev  *Evaluator
	st  *State
	now int64
}

func newSessionUser(t *testing.T, evaluation int, when string) *sessionUser {
	t.Helper()
	defs, err := audience.Parse("life.yaml", []byte("audience: a\nwhen: "+when+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	set, err := CompileFor(evaluation, 1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	if err != nil {
		t.Fatal(err)
	}
	return &sessionUser{t: t, set: set, ev: NewEvaluator(), st: &State{}, now: dayMillis}
}

// after advances time by gap milliseconds, applies happen, and evaluates.
func (l *sessionUser) after(gap int64, happen func()) membership.Reason {
	l.ev.Begin(l.st, "u", l.set, idle)
	l.ev.At(l.now)
	l.now += gap
	for next := l.ev.Deadline(); next <= l.now; next = l.ev.Deadline() {
		l.ev.At(next)
		l.ev.Expire()
		l.ev.Evaluate()
	}
	l.ev.At(l.now)
	l.ev.InitKey()
	happen()
	l.ev.Evaluate()
	return l.ev.reason(0)
}

func (l *sessionUser) track(gap int64, name string) membership.Reason {
	l.t.Helper()
	return l.trackWith(gap, name, `"x":1,"y":1,"z":2`)
}

func (l *sessionUser) trackWith(gap int64, name, properties string) membership.Reason {
	l.t.Helper()
	ev, err := l.set.DecodeEvent(fmt.Appendf(nil, `{"event":%q,"userId":"u","properties":{%s}}`, name, properties), membership.JSON)
	if err != nil {
		l.t.Fatal(err)
	}
	ev.Timestamp = l.now + gap
	return l.after(gap, func() { l.ev.Count(ev, uint64(l.now), 0, true) })
}

// replace makes another condition active, under this build's evaluation.
func (l *sessionUser) replace(when string) {
	l.t.Helper()
	next := newSessionUser(l.t, EvaluationVersion, when).set
	l.after(0, func() { l.ev.Replace(next, nil) })
	l.set = next
	l.reload()
}

// reload replaces the state by its snapshot.
func (l *sessionUser) reload() {
	l.t.Helper()
	w := NewSnapshotWriter(nil)
	l.st.Write(w, l.set)
	r := NewSnapshotReader(w.Bytes())
	l.st = &State{}
	if l.st.Read(r, l.set); r.End() != nil {
		l.t.Fatal(r.Err())
	}
}

// TestUpgradeResumesSequences takes over states without an archive, in which later sessions
// have cancelled a wait and a membership. Steps of different sessions still do not match.
func TestUpgradeResumesSequences(t *testing.T) {
	t.Parallel()
	const lasting, waiting = "{sequence: [{event: A}, {event: B}], lasts: 30d}", "{sequence: [{event: A}, {event: B}, {absent: C, for: 14d}], lasts: 1d}"
	for _, c := range []struct {
		when string
		gap  int64
		want bool
	}{{lasting, idle - 1, true}, {waiting, idle - 1, true}, {lasting, idle, false}, {waiting, idle, false}} {
		l := newSessionUser(t, archiveEvaluation-1, c.when)
		l.set.sessionSpan = 0
		l.track(0, "A")
		l.track(c.gap, "B")
		for range 10 {
			l.track(dayMillis, "Other")
		}
		l.reload()
		l.replace(c.when)
		if got := l.track(4*dayMillis, "Other"); got.True != c.want {
			t.Errorf("%s with steps %d ms apart: got %+v, want %t", c.when, c.gap, got, c.want)
		}
	}
}

// TestEditKeepsSequences edits lasts and the wait without a log to backfill from.
func TestEditKeepsSequences(t *testing.T) {
	t.Parallel()
	const when = "{sequence: [{as: a, event: A}, {event: B, where: {x: {ref: a.y}}}, {absent: C, for: %s}], lasts: %s}"
	l := newSessionUser(t, EvaluationVersion, fmt.Sprintf(when, "14d", "1d"))
	l.track(0, "A")
	l.track(1, "B")
	for range 12 {
		l.track(dayMillis, "A")
	}
	l.replace(fmt.Sprintf(when, "15d", "3d"))
	for day := 13; day < 20; day++ {
		if got, want := l.track(dayMillis, "Other").True, day >= 15 && day < 18; got != want {
			t.Errorf("day %d: got %t, want %t", day, got, want)
		}
	}
}

// TestReorderedReferences writes the same references in another order between two steps.
func TestReorderedReferences(t *testing.T) {
	t.Parallel()
	const when, x, z = "{sequence: [{as: a, event: A}, {event: B, where: {%s, %s}}], within: lifetime, lasts: %s}", "x: {ref: a.y}", "z: {ref: a.z}"
	for _, lasts := range []string{"1d", "2d"} { // the same condition, and one that inherits its state
		l := newSessionUser(t, EvaluationVersion, fmt.Sprintf(when, x, z, "1d"))
		l.track(0, "A")
		l.replace(fmt.Sprintf(when, z, x, lasts))
		if got := l.track(1, "B"); !got.True {
			t.Errorf("lasts %s: got %+v, want true", lasts, got)
		}
	}
}

func TestArchiveHoldsOnlyWhatSequencesNeed(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]int{
		"{sequence: [{event: A}, {absent: B, for: 10d}], lasts: 10d}":  21 - sessionsKept,
		"{sequence: [{event: A}, {event: B}], lasts: 1h}":              0,
		"{sequence: [{event: A}, {event: B}], within: 1h, lasts: 30d}": 0,
	} {
		l := newSessionUser(t, EvaluationVersion, when)
		for range 100 {
			l.track(dayMillis, "A")
		}
		if got := len(l.st.archived()); got != want {
			t.Errorf("%s: got %d archived sessions, want %d", when, got, want)
		}
	}
}

func TestFullArchiveKeepsSessionsWithSteps(t *testing.T) {
	t.Parallel()
	l := newSessionUser(t, EvaluationVersion, "{sequence: [{event: A}, {event: B}], lasts: 3650d}")
	l.track(0, "A")
	l.track(1, "B")
	for n := range archiveMax + sessionsKept + 10 {
		if got := l.track(100*idle, "Other"); !got.True || got.Inexact {
			t.Fatalf("after %d sessions: got %+v, want true and exact", n+1, got)
		}
	}
	if l.reload(); len(l.st.archived()) != archiveMax {
		t.Errorf("got %d archived sessions, want %d", len(l.st.archived()), archiveMax)
	}
}

// TestArchiveFullOfStepsIsInexact fills the archive with the steps of two sequences.
func TestArchiveFullOfStepsIsInexact(t *testing.T) {
	t.Parallel()
	l := newSessionUser(t, EvaluationVersion, "{any: [{sequence: [{event: A}, {event: B}], lasts: 3650d}, {sequence: [{event: C}, {event: B}], lasts: 3650d}]}")
	for n := range archiveMax + sessionsKept {
		if got := l.track(100*idle, []string{"A", "C"}[n%2]); got.Inexact {
			t.Fatalf("after %d sessions: got %+v, want exact", n+1, got)
		}
	}
	l.track(100*idle, "A")
	if got := l.track(100*idle, "C"); !got.Inexact || len(l.st.archived()) != archiveMax {
		t.Errorf("got %+v with %d archived sessions, want inexact with %d", got, len(l.st.archived()), archiveMax)
	}
}

// TestFullSequenceKeepsMatches follows a match with more events than a sequence retains.
func TestFullSequenceKeepsMatches(t *testing.T) {
	t.Parallel()
	const plain, refers = "{event: V}, {event: A}, {absent: O, for: 10d}",
		"{as: v, event: V}, {event: A, where: {x: {ref: v.y}}}, {absent: O, where: {x: {ref: v.y}}, for: 10d}"
	for _, steps := range []string{plain, refers} {
		for _, within := range []string{"session", "30d", "lifetime"} {
			for _, flood := range [][]string{{"V"}, {"V", "A"}} {
				l := newSessionUser(t, EvaluationVersion, "{sequence: ["+steps+"], lasts: 1d, within: "+within+"}")
				l.track(0, "V")
				l.track(1, "A")
				completed := l.now + 10*dayMillis
				for n := range audience.OccurrencesMax + 1000 {
					l.track(idle/2, flood[n%len(flood)])
				}
				end := completed + dayMillis
				if len(flood) > 1 {
					end = l.now + 11*dayMillis
				}
				l.reload()
				for _, at := range []int64{completed - 1, completed, completed + dayMillis - 1, end - 1, end} {
					if got, want := l.after(at-l.now, func() {}), at >= completed && at < end; got.True != want || !got.Inexact {
						t.Errorf("[%s] within %s, then %v, %d ms after completion: got %+v, want %t and inexact", steps, within, flood, at-completed, got, want)
					}
				}
			}
		}
	}
}

// TestFullSequenceRevivesNoMatch drops the event that broke a match whose steps other matches keep.
func TestFullSequenceRevivesNoMatch(t *testing.T) {
	t.Parallel()
	l := newSessionUser(t, EvaluationVersion, "{sequence: [{event: V}, {as: v, event: V}, {absent: O, where: {x: {ref: v.x}}, for: 1h}], lasts: 1ms}")
	l.set.conds[0].leaf.(*sequenceLeaf).keep, l.set.conds[0].leaf.(*sequenceLeaf).foldAbove = 16, 16
	start := l.now
	for x := range 4 {
		l.trackWith(10, "V", fmt.Sprintf(`"x":%d`, x))
	}
	l.trackWith(10, "O", `"x":2`)
	for range 40 {
		l.trackWith(10, "O", `"x":9`)
	}
	for x, want := range []bool{false, true, false, true} {
		if got := l.after(start+int64(10*(x+1))+dayMillis/24-l.now, func() {}); got.True != want {
			t.Errorf("an hour after view %d: got %+v, want %t", x, got, want)
		}
	}
}

// TestAbsenceOfAListMember breaks an absence by one member of a large list, but only after the last step.
func TestAbsenceOfAListMember(t *testing.T) {
	t.Parallel()
	l := newSessionUser(t, EvaluationVersion, "{sequence: [{as: v, event: V}, {event: A}, {absent: O, where: {x: {ref: v.x}}, for: 1ms}], lasts: 1d}")
	l.trackWith(0, "V", `"x":[`+strings.Repeat("0,", 2*fewOccurrences)+`1,2]`)
	l.trackWith(1, "O", `"x":1`)
	l.track(1, "A")
	for n := range 2 * recentAbsencesMax {
		if got := l.trackWith(1, "O", fmt.Sprintf(`"x":%d`, 3+n)); !got.True {
			t.Fatalf("after %d other values: got %+v, want true", n+1, got)
		}
	}
	if got := l.trackWith(1, "O", `"x":[-1,"2"]`); got.True {
		t.Errorf("after a member: got %+v, want false", got)
	}
}

// TestFoldKeepsMatchesAcrossItsEnd folds at every distance from a match, so that some fold
// ends between its steps.
func TestFoldKeepsMatchesAcrossItsEnd(t *testing.T) {
	t.Parallel()
	for _, within := range []string{"session", "8s", "{session: true, last: 8s}"} {
		for gap := int64(mergeHorizonIdles-4) * idle; gap < (mergeHorizonIdles+1)*idle; gap += idle / 10 {
			l := newSessionUser(t, EvaluationVersion, "{sequence: [{event: A}, {event: B}], lasts: 30d, within: "+within+"}")
			for range 8 {
				l.track(1, "A")
			}
			l.track(idle/2, "B")
			l.track(idle, "Other")
			l.track(idle, "Other")
			l.set.conds[0].leaf.(*sequenceLeaf).foldAbove = 2
			for _, pause := range []int64{gap, dayMillis} {
				if got := l.track(pause, "B"); !got.True {
					t.Fatalf("within %s, %d ms later: got %+v, want true", within, gap, got)
				}
			}
			if n := l.st.records[0].n; n > 4 {
				t.Fatalf("within %s: %d events are left, want a fold", within, n)
			}
		}
	}
}
