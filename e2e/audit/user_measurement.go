package audit

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// goalsMax is how many goal events a user retains per measurement. The auditor keeps all, and does not check
// the conversions of an identity group in which a key had more.
const goalsMax = 64

// enrollment is a key's place in one measurement. It is part of the lifecycle, and goes
// wherever that goes. It is never changed in place.
type enrollment struct {
	measurement string
	at          int64
	rank        string
	heldOut     bool
	mixed       bool
	reached     bool // a trigger sends one of a treated user's entries
}

// goals are the goal events that a key has, by measurement.
type goals map[string]list

// withholds enrolls a member of an active audience, and reports whether it is held out.
// Sent says that it is entering in a way that a trigger sends.
func (k *keyAudit) withholds(a *lifecycle, d *audience.Definition, sent bool) bool {
	if a.enrollment == nil && d.Measured() && d.Status == audience.Active && (sent || d.Holdout == nil || !d.Holdout.NewEntriesOnly) {
		hash := sha256.Sum256(fmt.Appendf(nil, "%s/%s", d.Measurement(), k.key))
		draw := new(big.Int).SetBytes(hash[:8])
		a.enrollment = &enrollment{measurement: d.Measurement(), at: k.now, rank: string(hash[8:12])}
		a.enrollment.heldOut = d.Holdout != nil && float64(draw.Mod(draw, big.NewInt(10_000)).Int64()) < math.Round(d.Holdout.Percent*100)
	}
	if en := a.enrollment; sent && en != nil && !en.heldOut && d.Status == audience.Active && (d.Goal == nil || k.now < en.at+int64(d.Goal.Within)) {
		reached := *en
		reached.reached, a.enrollment = true, &reached
	}
	return a.enrollment != nil && a.enrollment.heldOut
}

// triggers reports whether a trigger sends an entry with this cause.
func (c cause) triggers() bool { return c.word != membership.CauseRuleChanged && !c.marksImported() }

// move has a member exit and re-enter if its membership record or its holdout group has changed.
func (k *keyAudit) move(key membership.AudienceKey, why cause, flipped bool) {
	a, d := k.audiences[key], k.rules.defs[key]
	shadow, withheld := d.Status == audience.Shadow, a.withheld
	if k.wait == nil || a.shadow && !shadow {
		withheld = k.withholds(a, d.Definition, false)
	}
	if a.shadow != shadow || a.withheld != withheld {
		k.emit(key, a, membership.Exited, d.Version, why, flipped)
		if a.withheld != withheld {
			a.enteredAt = k.now
		}
		a.shadow, a.withheld = shadow, withheld
		k.emit(key, a, membership.Entered, d.Version, why, flipped)
	}
}

// addEnrollment keeps the earlier of the lifecycle's enrollment and another id's.
func (a *lifecycle) addEnrollment(other *enrollment, d *audience.Definition) {
	switch own := a.enrollment; {
	case other == nil || other.measurement != d.Measurement():
	case own == nil:
		a.enrollment = other
	default:
		first := *slices.MinFunc([]*enrollment{own, other}, func(a, b *enrollment) int {
			return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.rank, b.rank))
		})
		first.mixed = own.mixed || other.mixed || own.heldOut != other.heldOut
		first.reached = !first.heldOut && (own.reached || other.reached)
		a.enrollment = &first
	}
}

// goalsOf returns a message as the goal event of the active measurements that it is one of.
func (k *keyAudit) goalsOf(e *entry) goals {
	out := make(goals)
	for _, d := range k.rules.defs {
		if d.Goal != nil && !e.update && matches(e, &d.Goal.Match) && !k.rules.models.readsUnlisted(d.Goal) {
			out[d.Measurement()] = list{e}
		}
	}
	return out
}

// addGoals takes in the goal events of active measurements.
func (k *keyAudit) addGoals(more goals) {
	for measurement, events := range more {
		if k.rules.measures(measurement) {
			k.goals[measurement] = slices.Concat(k.goals[measurement], events)
			k.manyGoals = k.manyGoals || len(k.goals[measurement]) > goalsMax
		}
	}
}

// split returns the goal events after an instant and until another, and the rest.
func (g goals) split(since, at int64) (taken, left goals) {
	taken, left = make(goals), make(goals)
	for measurement, events := range g {
		for _, e := range events {
			to := left
			if since < e.o && e.o <= at {
				to = taken
			}
			to[measurement] = append(to[measurement], e)
		}
	}
	return taken, left
}

func (f *ruleSet) measures(measurement string) bool {
	for _, d := range f.defs {
		if d.Measurement() == measurement {
			return true
		}
	}
	return false
}

// endMeasurements forgets the measurements that a rule set does not continue.
func (k *keyAudit) endMeasurements(rules *ruleSet) {
	maps.DeleteFunc(k.goals, func(measurement string, _ list) bool { return !rules.measures(measurement) })
	for _, a := range k.audiences {
		if a.enrollment != nil && !rules.measures(a.enrollment.measurement) {
			a.enrollment = nil
		}
	}
}

// firstEnrollment returns the earliest instant of some lifecycles' enrollments, or Never.
func firstEnrollment(lifecycles map[membership.AudienceKey]*lifecycle) int64 {
	first := membership.Never
	for _, a := range lifecycles {
		if a.enrollment != nil {
			first = min(first, a.enrollment.at)
		}
	}
	return first
}

// conversions returns the goal events in the window of the key's enrollment in an audience.
func (k *keyAudit) conversions(d *audience.Definition) list {
	en := k.audiences[d.Audience].enrollment
	return slices.DeleteFunc(slices.Clone(k.goals[en.measurement]), func(e *entry) bool {
		return e.o <= en.at || e.o >= en.at+int64(d.Goal.Within)
	})
}

// keepMeasurements copies the key's enrollments and conversions to its state after an expiry. It returns the
// audiences that remain uncertain.
func (k *keyAudit) keepMeasurements(next *keyAudit) (uncertain []membership.AudienceKey) {
	next.heldOut, next.manyGoals = k.heldOut, k.manyGoals
	for key, a := range k.audiences {
		d := next.rules.defs[key]
		if d.Definition == nil || !d.Measured() {
			continue
		}
		if next.audiences[key].enrollment = a.enrollment; a.enrollment != nil {
			next.addGoals(goals{a.enrollment.measurement: k.conversions(d.Definition)})
		}
		if k.isUncertain(key) || a.uncertain { // so is the enrollment
			uncertain = append(uncertain, key)
		}
	}
	return uncertain
}

// Enrollment is one key's result in a measurement.
type Enrollment struct {
	Key                       membership.UserKey
	Audience                  membership.AudienceKey
	At                        int64
	HeldOut, Mixed, Converted bool
	Reached                   bool
	Revenue                   float64

	anyResult bool // Converted and Revenue are not certain
}

// HeldOut is a transition of a held-out user.
type HeldOut struct {
	Key      membership.UserKey
	Audience membership.AudienceKey
	Kind     membership.TransitionKind
	At       int64
}

// enrollments returns the key's results at the end of its log.
func (k *keyAudit) enrollments(rules *ruleSet, anyResult bool) (out []Enrollment) {
	for key, a := range k.audiences {
		en, d := a.enrollment, rules.defs[key]
		if en == nil {
			continue
		}
		result := Enrollment{Key: k.key, Audience: key, At: en.at, HeldOut: en.heldOut, Mixed: en.mixed, Reached: en.reached, anyResult: anyResult}
		for _, e := range k.conversions(d.Definition) {
			result.Converted = true
			result.Revenue += revenue(e, d.Goal)
		}
		out = append(out, result)
	}
	return out
}

func revenue(e *entry, g *audience.Goal) (total float64) {
	sum := g.Revenue()
	if sum == nil {
		return 0
	}
	for _, member := range members(e.source(sum)) {
		if n, isNumber := number(member); isNumber && math.Abs(n) <= 1e15 {
			total += n
		}
	}
	return total
}

// CompareEnrollments compares the users' final enrollments with the verdict's, except in membership records
// that were ever uncertain.
func (v *Verdict) CompareEnrollments(found []Enrollment) []Difference {
	type pair struct{ want, got Enrollment }
	pairs := make(map[string]pair)
	for i, e := range slices.Concat(v.Enrollments, found) {
		if len(v.uncertainties[e.Key][e.Audience]) > 0 {
			continue
		}
		name := string(e.Audience) + " " + string(e.Key)
		p := pairs[name]
		if i < len(v.Enrollments) {
			p.want = e
		} else {
			p.got = e
		}
		pairs[name] = p
	}
	var out []Difference
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		want, got := pairs[name].want, pairs[name].got
		if want.anyResult {
			want.Converted, want.Revenue, want.anyResult = got.Converted, got.Revenue, false
		}
		if math.Abs(want.Revenue-got.Revenue) <= 1e-9*max(1, math.Abs(want.Revenue)) {
			want.Revenue = got.Revenue
		}
		if want != got {
			out = append(out, Difference{Kind: Wrong, Register: name, Detail: fmt.Sprintf("enrollment %+v, want %+v", got, want)})
		}
	}
	return out
}

// CompareHeldOut compares the transitions of held-out users with the verdict's, with the same
// exception. Those of one key and audience must be in order.
func (v *Verdict) CompareHeldOut(found []HeldOut) []Difference {
	certain := func(all []HeldOut) []HeldOut {
		all = slices.DeleteFunc(slices.Clone(all), func(t HeldOut) bool { return len(v.uncertainties[t.Key][t.Audience]) > 0 })
		slices.SortStableFunc(all, func(a, b HeldOut) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Audience, b.Audience)) })
		return all
	}
	if want, got := certain(v.HeldOut), certain(found); !slices.Equal(want, got) {
		return []Difference{{Kind: Wrong, Detail: fmt.Sprintf("held-out transitions %v, want %v", got, want)}}
	}
	return nil
}
