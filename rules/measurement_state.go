package rules

import (
	"cmp"
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// goalsMax bounds the goal events that a user retains per measurement.
const goalsMax = 64

// measurementState is a user's state in one measurement. Users who are not enrolled retain goal events too,
// because a merge may give them an earlier enrollment.
//
// The list of states and their goals are immutable, so a step is undone by keeping a pointer.
type measurementState struct {
	id uint64
	enrollment
	goals []goalEvent // sorted
}

type goalEvent struct {
	at       int64 // event time
	revenue  float64
	failures int // of the goal's formula; more than one once events have been added up
}

func (g goalEvent) compare(other goalEvent) int {
	return cmp.Or(cmp.Compare(g.at, other.at), cmp.Compare(g.revenue, other.revenue), cmp.Compare(g.failures, other.failures))
}

func (s *State) allMeasurements() []measurementState {
	if s.measurements == nil {
		return nil
	}
	return *s.measurements
}

func (s *State) searchMeasurement(id uint64) (int, bool) {
	return slices.BinarySearchFunc(s.allMeasurements(), id, func(t measurementState, id uint64) int { return cmp.Compare(t.id, id) })
}

// measurement returns the state in a measurement, an empty one if there is none.
func (s *State) measurement(id uint64) measurementState {
	if i, ok := s.searchMeasurement(id); ok {
		return s.allMeasurements()[i]
	}
	return measurementState{id: id, enrollment: unenrolled()}
}

// putMeasurement stores the state of a measurement, or removes it if it is empty.
func (s *State) putMeasurement(t measurementState) {
	i, found := s.searchMeasurement(t.id)
	old := s.allMeasurements()
	all := append(make([]measurementState, 0, len(old)+1), old[:i]...)
	if t.enrolled() || len(t.goals) > 0 {
		all = append(all, t)
	}
	if found {
		i++
	}
	all = append(all, old[i:]...)
	if len(all) == 0 {
		s.measurements = nil
		return
	}
	s.measurements = &all
}

// MeasurementTouched reports whether the step since [Evaluator.Begin] may have changed an enrollment or the goal events.
func (e *Evaluator) MeasurementTouched() bool { return e.state.measurements != e.saved.measurements }

// addGoals adds goal events. Beyond goalsMax it drops the oldest outside the enrollment's
// window. If all are inside, the newest two become one, which keeps the user's result.
func (t *measurementState) addGoals(m *measurement, more ...goalEvent) {
	goals := slices.Concat(t.goals, more)
	slices.SortFunc(goals, goalEvent.compare)
	for len(goals) > goalsMax {
		i := slices.IndexFunc(goals, func(g goalEvent) bool { return !t.converts(g, m.within) })
		if i < 0 {
			i = len(goals) - 1
			goals[i-1].revenue = decimalOf(goals[i-1].revenue).plus(decimalOf(goals[i].revenue)).over(1)
			goals[i-1].failures += goals[i].failures
		}
		goals = slices.Delete(goals, i, i+1)
	}
	t.goals = goals
}

// enrolledBy reports whether the user has an enrollment at or before an instant.
func (s *State) enrolledBy(at int64) bool {
	return slices.ContainsFunc(s.allMeasurements(), func(t measurementState) bool { return t.enrolled() && t.at <= at })
}

// measurementsReach reports whether a merge up to an instant has measurement state to transfer: a goal event,
// or the enrollment of an expired user. Other enrollments follow the history.
func (s *State) measurementsReach(at int64) bool {
	if s.measurements == nil {
		return false
	}
	expiredEnrollment := s.enrolledBy(at) && !s.historyReaches(math.MaxInt64)
	return expiredEnrollment || s.goalsReach(at)
}

// goalsReach reports whether the state has a goal event at or before an instant.
func (s *State) goalsReach(at int64) bool {
	return slices.ContainsFunc(s.allMeasurements(), func(t measurementState) bool { return len(t.goals) > 0 && t.goals[0].at <= at })
}

// hasOnlyGoalsAfter reports whether the state has goal events, all after an instant, and no other history.
func (s *State) hasOnlyGoalsAfter(at int64) bool {
	return s.goalsReach(membership.Never) && !s.goalsReach(at) && !s.historyReaches(membership.Never)
}

// cutMeasurements moves the enrollments, and the goal events up to an instant, to history.
func (s *State) cutMeasurements(history *State, at int64) {
	for _, t := range s.allMeasurements() {
		n := len(t.goals)
		for n > 0 && t.goals[n-1].at > at {
			n--
		}
		history.putMeasurement(measurementState{t.id, t.enrollment, t.goals[:n]})
		s.putMeasurement(measurementState{t.id, unenrolled(), t.goals[n:]})
	}
}

// moveLifecycles moves memberships and enrollments to a state that has none.
func (s *State) moveLifecycles(to *State) {
	to.members, to.lifecycles = s.members, s.lifecycles
	s.members, s.lifecycles = nil, nil
	for _, t := range s.allMeasurements() {
		to.putMeasurement(measurementState{t.id, t.enrollment, to.measurement(t.id).goals})
		s.putMeasurement(measurementState{t.id, unenrolled(), t.goals})
	}
}

// joinMeasurements merges another id's enrollments and goal events.
func (e *Evaluator) joinMeasurements(history *State) {
	for _, theirs := range history.allMeasurements() {
		if m := e.set.measurements[theirs.id]; m != nil {
			own := e.state.measurement(m.id)
			own.enrollment = own.join(theirs.enrollment)
			own.addGoals(m, theirs.goals...)
			e.state.putMeasurement(own)
		}
	}
}

// dropEndedMeasurements drops the state of measurements that a rule set does not have.
func (s *State) dropEndedMeasurements(rs *RuleSet) {
	for _, t := range s.allMeasurements() {
		if rs.measurements[t.id] == nil {
			s.putMeasurement(measurementState{id: t.id, enrollment: unenrolled()})
		}
	}
}

// expireMeasurements keeps only the data that reports need: enrollments and their conversions.
func (s *State) expireMeasurements(rs *RuleSet) {
	for _, t := range s.allMeasurements() {
		within := rs.measurements[t.id].within
		t.goals = slices.DeleteFunc(slices.Clone(t.goals), func(g goalEvent) bool { return !t.converts(g, within) })
		s.putMeasurement(t)
	}
}

// measurementFields is how many fields of a stored measurement state precede its goal events. A known reach
// adds one.
const measurementFields = 5

// A stored goal event is the pair of its time and revenue. If it has failures, the pair of failuresMark and their
// count follows.
const failuresMark = membership.Never

// goalPairs returns how many pairs the stored goal events take.
func (t *measurementState) goalPairs() int {
	pairs := len(t.goals)
	for _, g := range t.goals {
		pairs += min(g.failures, 1)
	}
	return pairs
}

func (s *State) writeMeasurements(w *SnapshotWriter) {
	w.List(len(s.allMeasurements()))
	for _, t := range s.allMeasurements() {
		w.List(measurementFields + int(min(t.reach, 1)) + 2*t.goalPairs())
		w.Uint(t.id)
		w.Int(t.at)
		w.Uint(uint64(t.rank))
		w.Bool(t.heldOut)
		w.Bool(t.mixed)
		if t.reach != reachUnknown {
			w.Uint(uint64(t.reach))
		}
		for _, g := range t.goals {
			w.Int(g.at)
			w.Uint(math.Float64bits(g.revenue))
			if g.failures > 0 {
				w.Int(failuresMark)
				w.Int(int64(g.failures))
			}
		}
	}
}

// stateFields is how many fields a stored state has. Measurements are an optional first field, and dedupIds
// an optional second.
const stateFields = 12

// writeOptional begins a state, and writes its extra fields.
func (s *State) writeOptional(w *SnapshotWriter) {
	switch {
	case s.dedup != nil:
		w.List(stateFields + 2)
		s.writeMeasurements(w)
		s.dedup.write(w)
	case s.measurements != nil:
		w.List(stateFields + 1)
		s.writeMeasurements(w)
	default:
		w.List(stateFields)
	}
}

// ReadThroughTrials reads a state up to and including its measurements, which is enough for
// [State.Enrollment]. That part needs no rule set.
func (s *State) ReadThroughTrials(r *SnapshotReader) {
	*s = State{}
	switch n := r.List(); n {
	case stateFields:
	case stateFields + 1:
		s.readMeasurements(r)
	case stateFields + 2:
		s.readMeasurements(r)
		s.dedup = readDedupList(r)
	default:
		r.Fail("a state of %d fields", n)
	}
}

func (s *State) readMeasurements(r *SnapshotReader) {
	var all []measurementState
	for range r.List() {
		fields := r.List() - measurementFields
		t := measurementState{id: r.Uint(), enrollment: enrollment{r.Int(), uint32(r.Count(math.MaxUint32)), r.Bool(), r.Bool(), reachUnknown}}
		if fields%2 == 1 {
			t.reach = reachState(r.Count(int64(reached)))
		}
		outOfOrder := len(all) > 0 && all[len(all)-1].id >= t.id
		if fields < 0 || outOfOrder {
			r.Fail("a measurement is malformed or out of order")
		}
		for range fields / 2 {
			t.readGoalPair(r)
		}
		if r.err != nil {
			return
		}
		all = append(all, t)
	}
	if len(all) > 0 {
		s.measurements = &all
	}
}

func (t *measurementState) readGoalPair(r *SnapshotReader) {
	at := r.Int()
	if at == failuresMark && len(t.goals) > 0 {
		t.goals[len(t.goals)-1].failures = int(r.Count(math.MaxInt))
		return
	}
	g := goalEvent{at: at, revenue: math.Float64frombits(r.Uint())}
	if at > membership.TimeMax {
		r.Fail("invalid time %d", at)
	}
	if math.IsNaN(g.revenue) || math.IsInf(g.revenue, 0) {
		r.Fail("a revenue that is not a number")
	}
	t.goals = append(t.goals, g)
}

// checkMeasurements fails for a snapshot's measurement that its rule set does not have. A transfer
// may have one.
func (s *State) checkMeasurements(r *SnapshotReader, rs *RuleSet) {
	for _, t := range s.allMeasurements() {
		if rs.measurements[t.id] == nil && !r.lenient {
			r.Fail("measurement %x is unknown", t.id)
		}
	}
}
