package rules

import (
	"math"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// comparison is the operators that one value must all satisfy. For a list, one member must satisfy all
// positive operators, and no member may violate a negative one (neq, not_in, not_contains). Nested lists,
// objects and missing values match no operand.
type comparison []predicate

func prepareComparison(c *audience.Comparison) (comparison, error) {
	out := make(comparison, len(c.Operators))
	for i := range c.Operators {
		p, err := preparePredicate(&c.Operators[i], modeOf(c))
		if err != nil {
			return nil, err
		}
		out[i] = p
	}
	return out, nil
}

// holds reports whether a value satisfies all operators at now.
func (c comparison) holds(v *value, now int64) bool {
	if v.kind == listValue {
		return c.holdsOf(v, now)
	}
	scalar := v.scalar()
	for i := range c {
		p := &c[i]
		fits := false
		switch {
		case p.scope == ofWhole:
			fits = p.whole(v, now)
		case scalar:
			fits = p.fits(v, now)
		}
		if fits == (p.scope == ofNone) {
			return false
		}
	}
	return true
}

// holdsOf is holds for a list.
func (c comparison) holdsOf(v *value, now int64) bool {
	wanted := false // some operator needs a matching member
	for i := range c {
		switch p := &c[i]; p.scope {
		case ofMember:
			wanted = true
		case ofWhole:
			if !p.whole(v, now) {
				return false
			}
		case ofNone:
			for member := range v.scalars {
				if p.fits(&member, now) {
					return false
				}
			}
		}
	}
	if !wanted {
		return true
	}
	for member := range v.scalars {
		if c.fits(&member, now) {
			return true
		}
	}
	return false
}

// fits reports whether a scalar satisfies all operators that apply to one member.
func (c comparison) fits(v *value, now int64) bool {
	for i := range c {
		if c[i].scope == ofMember && !c[i].fits(v, now) {
			return false
		}
	}
	return true
}

// whole evaluates an operator that applies to the value as a whole.
func (p *predicate) whole(v *value, now int64) bool {
	if p.rows != nil {
		return p.rows.holds(v, now)
	}
	if p.op == audience.OpExists {
		return (v.kind != missingValue) == p.operand.truth
	}
	if p.op == audience.OpBlank {
		return v.blank() == p.operand.truth
	}
	wanted, scalars := true, 0
	for i := range p.list {
		one := comparison{{op: audience.OpEq, operand: p.list[i], mode: p.mode}}
		wanted = wanted && one.holds(v, 0)
	}
	for range v.scalars {
		scalars++
	}
	return wanted && scalars > 0
}

// timed reports whether time alone can change the comparison's result.
func (c comparison) timed() bool {
	return slices.ContainsFunc(c, func(p predicate) bool { return p.timed() })
}

// changes returns a lower bound of the instants after now at which time alone
// changes the comparison. For some, use [Evaluator.timedTruth].
func (c comparison) changes(v *value, now int64) int64 {
	next := membership.Never
	for i := range c {
		if p := &c[i]; p.timed() {
			for member := range v.scalars {
				next = min(next, p.changes(&member, now))
			}
		}
	}
	return next
}

// uncomparable reports whether a value is present but cannot be compared: an operator needs a number, date or
// version, and no member of the value is one.
func (c comparison) uncomparable(v *value) bool {
	if v.kind == missingValue || (v.kind == listValue && len(v.list()) == 0) {
		return false
	}
	return slices.ContainsFunc(c, func(p predicate) bool {
		for member := range v.scalars {
			if p.readable(&member) {
				return false
			}
		}
		return !p.readable(&value{kind: textValue})
	})
}

// dated reports whether an operator needs a date.
func (c comparison) dated() bool {
	return slices.ContainsFunc(c, func(p predicate) bool {
		return p.op == audience.OpBefore || p.op == audience.OpAfter || p.op == audience.OpWithinLast || p.op == audience.OpMoreThanAgo || p.op == audience.OpWithinNext
	})
}

// readable reports whether the operator can compare a scalar.
func (p *predicate) readable(v *value) (ok bool) {
	switch p.op {
	case audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte, audience.OpBetween:
		if p.operand.kind == numberValue || (p.op == audience.OpBetween && p.list[0].kind == numberValue) {
			_, ok = v.asNumber()
			return ok
		}
	case audience.OpBefore, audience.OpAfter, audience.OpWithinLast, audience.OpMoreThanAgo, audience.OpWithinNext:
		_, ok = v.date()
		return ok
	case opVersion:
		_, ok = v.version()
		return ok
	}
	return true
}

// refersTo is an operator whose operand is the value that an earlier step of a
// sequence had.
type refersTo struct {
	op   audience.Op
	mode caseMode
}

// denies reports whether the operator is a negation.
func (r *refersTo) denies() bool { return r.op == audience.OpNeq || r.op == audience.OpNotContains }

// fitsAny reports whether a scalar fits a member of an earlier value.
func (r *refersTo) fitsAny(v, earlier *value) bool {
	for w := range earlier.scalars {
		if r.fits(v, &w) {
			return true
		}
	}
	return false
}

// referring is a comparison with operands from earlier steps. Its other operators, in rest, have already
// selected the event; here they only determine which member of a list must match.
type referring struct {
	rest comparison
	refs []refersTo
}

// holds compares a value of an event with the given event time. earlier returns the operand of the i-th
// reference.
func (r *referring) holds(own *value, earlier func(i int) value, occurred int64) bool {
	one := false // one member must satisfy all positive operators
	var lists listIndex
	if own.kind == listValue {
		lists = r.indexLists(earlier)
	}
	for i := range r.refs {
		if !r.refs[i].denies() {
			one = true
			continue
		}
		w := earlier(i)
		for v := range own.scalars {
			if lists.fitsAny(&r.refs[i], i, &v, &w) {
				return false
			}
		}
	}
	if !one {
		return true
	}
	for v := range own.scalars {
		if r.rest.fits(&v, occurred) && r.fits(&v, earlier, lists) {
			return true
		}
	}
	return false
}

func (r *referring) fits(v *value, earlier func(i int) value, lists listIndex) bool {
	for i := range r.refs {
		if r.refs[i].denies() {
			continue
		}
		if w := earlier(i); !lists.fitsAny(&r.refs[i], i, v, &w) {
			return false
		}
	}
	return true
}

// fits compares two scalars as text. Ordering operators compare them as numbers if both are numeric.
func (r *refersTo) fits(v, w *value) bool {
	switch r.op {
	case audience.OpBefore, audience.OpAfter:
		p := predicate{op: r.op}
		var ok bool
		p.instant, ok = w.date()
		return ok && p.dated(v, 0)
	case audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte:
		operand := value{kind: textValue}
		if n, ok := w.asNumber(); ok {
			if _, both := v.asNumber(); both {
				operand = value{kind: numberValue, number: n}
			}
		}
		if operand.kind == textValue {
			operand.text, _ = w.asText()
		}
		return ordered(r.op, v, &operand, r.mode)
	}
	text, _ := w.asText()
	if r.op == audience.OpEq || r.op == audience.OpNeq || r.op == audience.OpIncludes {
		return v.reads(text, r.mode)
	}
	own, _ := v.asText()
	if r.mode == caseFolded {
		own, text = fold(own), fold(text)
	}
	return within(r.op, own, text)
}

// sides holds a comparison's result for each open interval between its numeric operands.
type sides struct {
	bounds []float64 // ascending
	truths []bool    // below each bound, and above the last
}

func newSides(c comparison) sides {
	var s sides
	for i := range c {
		for _, v := range append(slices.Clone(c[i].list), c[i].operand) {
			if v.kind == numberValue {
				s.bounds = append(s.bounds, v.number)
			}
		}
	}
	slices.Sort(s.bounds)
	for _, b := range append([]float64{math.Inf(-1)}, s.bounds...) {
		above := valueOf(math.Nextafter(b, math.Inf(1)))
		s.truths = append(s.truths, c.holds(&above, 0))
	}
	return s
}

// truth compares a number that is known only to within off. It is not settled if an operand lies within that
// error.
func (s *sides) truth(about, off float64) (truth, settled bool) {
	side := 0
	for _, b := range s.bounds {
		if !(math.Abs(about-b) > off) { // also true for NaN
			return false, false
		}
		if about > b {
			side++
		}
	}
	return s.truths[side], !math.IsInf(off, 1)
}

// date parses a scalar as a time: RFC 3339 or a looser form of an event's timestamp, a bare date (midnight
// UTC), or Unix time.
func (v *value) date() (at time.Time, ok bool) {
	switch v.kind {
	case textValue:
		return membership.ParseDate(v.text)
	case numberValue:
		switch whole := int64(v.number); {
		case float64(whole) != v.number:
		case 1e9 <= whole && whole < 1e10:
			return time.Unix(whole, 0), true
		case 1e12 <= whole && whole < 1e13:
			return time.UnixMilli(whole), true
		}
		text, _ := v.asText()
		return membership.ParseDate(text)
	default:
		return time.Time{}, false
	}
}

// listIndex holds the members of earlier lists by their text, for each reference that
// compares for equality. Without it, comparing two lists takes quadratic time.
type listIndex []map[string][]value

// indexLists indexes the lists that the references refer to. It returns nil if there are none.
func (r *referring) indexLists(earlier func(i int) value) (index listIndex) {
	for i := range r.refs {
		ref, list := &r.refs[i], earlier(i)
		testsEquality := ref.op == audience.OpEq || ref.op == audience.OpNeq || ref.op == audience.OpIncludes
		if list.kind != listValue || !testsEquality {
			continue
		}
		if index == nil {
			index = make(listIndex, len(r.refs))
		}
		index[i] = make(map[string][]value)
		for member := range list.scalars {
			key := ref.indexKey(&member)
			index[i][key] = append(index[i][key], member)
		}
	}
	return index
}

// indexKey is the same for scalars that may be equal.
func (r *refersTo) indexKey(v *value) string {
	text, _ := v.asText()
	if r.mode == caseFolded {
		return fold(text)
	}
	return text
}

// fitsAny is [refersTo.fitsAny] for the i-th reference.
func (index listIndex) fitsAny(r *refersTo, i int, v, earlier *value) bool {
	if index == nil || index[i] == nil {
		return r.fitsAny(v, earlier)
	}
	candidates := index[i][r.indexKey(v)]
	for at := range candidates {
		if r.fits(v, &candidates[at]) {
			return true
		}
	}
	return false
}
