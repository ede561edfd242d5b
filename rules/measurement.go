package rules

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// MeasurementID identifies an audience's measurement in stored state. It is 0 if there is none.
func MeasurementID(d *audience.Definition) uint64 {
	if !d.Measured() {
		return 0
	}
	return max(1, textID(d.Measurement()))
}

// measurement is an audience's compiled holdout and goal.
type measurement struct {
	id       uint64
	audience membership.AudienceKey
	identity string
	share    uint64 // of audience.BucketShares, held out
	within   int64  // 0 without a goal
	sum      *pathNode
	formula  *celFormula // in place of sum

	newEntriesOnly bool
}

// draftMeasurement compiles the measurement of an audience that has one.
func (c *compiler) draftMeasurement(d *audience.Definition) {
	m := &measurement{id: MeasurementID(d), audience: d.Audience, identity: d.Measurement(), share: uint64(d.Holdout.Share())}
	m.newEntriesOnly = d.Holdout != nil && d.Holdout.NewEntriesOnly
	if g := d.Goal; g != nil {
		m.within = int64(g.Within)
		if g.Sum != "" {
			m.sum = c.rs.paths.add(g.Sum)
		}
		if g.Formula != "" {
			var refused audience.Diagnostics
			m.formula, refused = c.cel.formula(g.Revenue())
			c.refused = append(c.refused, refused...)
		}
		by := c.matcher(&g.Match)
		if roots := d.Roots(); c.rs.readsListed(roots[len(roots)-1]) {
			by.goals = append(by.goals, m)
		}
	}
	if c.rs.measurements == nil {
		c.rs.measurements = make(map[uint64]*measurement)
	}
	c.rs.measurements[m.id] = m
}

// HoldingOut returns a rule set for tests, in which every user is held out of one audience and of no other.
// With an empty key no user is held out.
func (rs *RuleSet) HoldingOut(key membership.AudienceKey) *RuleSet {
	if rs.measurements == nil {
		return rs
	}
	with := *rs
	with.heldOutOf = &key
	return &with
}

// enroll returns a new enrollment of the current key. The hash is cryptographic so that the splits of two
// measurements are independent, whatever the keys look like.
func (e *Evaluator) enroll(m *measurement) enrollment {
	sum := sha256.Sum256([]byte(m.identity + "/" + string(e.key)))
	heldOut := binary.BigEndian.Uint64(sum[:8])%audience.BucketShares < m.share
	if forced := e.set.heldOutOf; forced != nil {
		heldOut = *forced == m.audience
	}
	en := enrollment{at: e.now, rank: binary.BigEndian.Uint32(sum[8:]), heldOut: heldOut}
	if !heldOut {
		en.reach = unreached
	}
	return en
}

// SetBulk says whether the entries of the next evaluation come from a change of definitions or from
// imported history, so that no trigger sends them.
func (e *Evaluator) SetBulk(is bool) { e.waits.bulk = is }

// isNewEntry reports whether a trigger sends the entry of a key that had a record.
func (e *Evaluator) isNewEntry(was membershipState) bool {
	bulk := e.waits.bulk && !e.waits.expects(was.decision)
	return !was.member && !was.grant && !bulk && e.waits.entryCause(was) == OwnWait
}

// holdsOut reports whether a member of an audience is held out. A member of an active
// audience is enrolled first, as far as the holdout allows.
func (e *Evaluator) holdsOut(dec *decision, newEntry bool) bool {
	m := dec.measurement
	if m == nil {
		return false
	}
	t := e.state.measurement(m.id)
	if dec.audience.Status != audience.Active {
		return t.heldOut
	}
	before := t.enrollment
	if !t.enrolled() && (newEntry || !m.newEntriesOnly) {
		t.enrollment = e.enroll(m)
	}
	if newEntry && !t.heldOut && (m.within == 0 || e.now-t.at < m.within) {
		t.reach = reached
	}
	if t.enrollment != before {
		e.state.putMeasurement(t)
	}
	return t.heldOut
}

// revenueMax bounds the numbers that count as revenue, so that sums and squares stay finite.
const revenueMax = 1e15

// countGoals records the current event for each measurement whose goal it is.
func (e *Evaluator) countGoals() {
	for i, by := range e.matched {
		if len(by.goals) == 0 || slices.Contains(e.matched[:i], by) { // matched by a name and a pattern
			continue
		}
		for _, m := range by.goals {
			t := e.state.measurement(m.id)
			t.addGoals(m, e.goalEvent(m))
			e.state.putMeasurement(t)
		}
	}
}

// goalEvent returns what a measurement retains of the current event.
func (e *Evaluator) goalEvent(m *measurement) goalEvent {
	g := goalEvent{at: e.position.at}
	switch {
	case m.sum != nil:
		g.revenue, _ = revenueOf(e.eventValue(m.sum.slot))
	case m.formula != nil:
		result, _ := m.formula.result(&e.cel) // missing after any failure
		var whole bool
		g.revenue, whole = revenueOf(&result)
		if !whole {
			g.failures = 1
		}
	}
	return g
}

// revenueOf adds up the numbers of a value. whole is false if the value is missing, or a part of it was skipped.
func revenueOf(v *value) (revenue float64, whole bool) {
	var total decimal
	whole = v.kind != missingValue
	v.each(func(member *value) {
		if x, ok := member.asNumber(); ok && math.Abs(x) <= revenueMax {
			total = total.plus(decimalOf(x))
		} else {
			whole = false
		}
	})
	return total.over(1), whole
}

// Enrollment is one user's part in a measurement.
type Enrollment struct {
	At      int64 `json:"at"` // Unix milliseconds
	HeldOut bool  `json:"heldOut"`
	// Mixed says that ids of both groups were merged into this user.
	Mixed     bool    `json:"mixed,omitempty"`
	Converted bool    `json:"converted"`
	Revenue   float64 `json:"revenue"`
	// FormulaFailures counts the conversions for which the goal's formula gave no amount. Revenue lacks them.
	FormulaFailures int `json:"formulaFailures,omitempty"`
	// Reached says that a treated user had an entry that a trigger sends, before their goal window
	// closed, and Unreached that they had none. Enrollments of evaluation 16 did not record it.
	Reached   bool `json:"reached,omitempty"`
	Unreached bool `json:"unreached,omitempty"`
}

// Enrollment returns the user's enrollment in a measurement, given the window of its goal.
func (s *State) Enrollment(id uint64, within audience.Millis) (Enrollment, bool) {
	t := s.measurement(id)
	if !t.enrolled() {
		return Enrollment{}, false
	}
	out := Enrollment{At: t.at, HeldOut: t.heldOut, Mixed: t.mixed, Reached: t.reach == reached, Unreached: t.reach == unreached}
	var revenue decimal
	for _, g := range t.goals {
		if t.converts(g, int64(within)) {
			out.Converted = true
			out.FormulaFailures += g.failures
			revenue = revenue.plus(decimalOf(g.revenue))
		}
	}
	out.Revenue = roundDecimal(revenue.over(1))
	return out, true
}

// Enrollments returns the user's enrollments by audience, or nil if there are none.
func (s *State) Enrollments(rs *RuleSet) map[membership.AudienceKey]Enrollment {
	if !s.Enrolled() {
		return nil
	}
	out := make(map[membership.AudienceKey]Enrollment)
	for _, t := range s.allMeasurements() {
		if m := rs.measurements[t.id]; m != nil && t.enrolled() {
			out[m.audience], _ = s.Enrollment(m.id, audience.Millis(m.within))
		}
	}
	return out
}

// Enrolled reports whether the user is enrolled in any measurement.
func (s *State) Enrolled() bool { return s.measurements != nil && s.enrolledBy(membership.Never-1) }

// holdoutGates returns the gate that keeps a held-out user out of an audience, if there is one.
func (e *Evaluator) holdoutGates(dec *decision) []membership.Gate {
	if dec.measurement == nil {
		return nil
	}
	t := e.state.measurement(dec.measurement.id)
	if !t.heldOut {
		return nil
	}
	text := fmt.Sprintf("in the %v%% control group since %s: not a member until the measurement ends", dec.audience.Holdout.Percent, membership.FormatTime(t.at))
	return []membership.Gate{{Rule: "holdout", Text: text}}
}

// unenrolled returns the enrollment of a user who has none.
func unenrolled() enrollment { return enrollment{at: membership.Never} }

// enrollment is when a user first entered a measured audience, and in which group.
type enrollment struct {
	at      int64  // Never if the user is not enrolled
	rank    uint32 // orders enrollments of one instant, independently of their groups
	heldOut bool
	mixed   bool
	reach   reachState
}

// reachState says whether a treated user had an entry that a trigger sends. Snapshots store its values.
type reachState uint8

const (
	reachUnknown reachState = iota // also of a held-out user
	unreached
	reached
)

func (en enrollment) enrolled() bool { return en.at != membership.Never }

// converts reports whether a goal event lies in the enrollment's window.
func (en enrollment) converts(g goalEvent, within int64) bool {
	return en.enrolled() && g.at > en.at && g.at-en.at < within
}

// join returns the enrollment of two ids that are one user: the earlier one.
func (en enrollment) join(other enrollment) enrollment {
	if !en.enrolled() {
		return other
	}
	if !other.enrolled() {
		return en
	}
	mixed := en.mixed || other.mixed || en.heldOut != other.heldOut
	if cmp.Or(cmp.Compare(other.at, en.at), cmp.Compare(other.rank, en.rank)) < 0 {
		en, other = other, en
	}
	if !en.heldOut && other.reach == reached {
		en.reach = reached
	}
	en.mixed = mixed
	return en
}
