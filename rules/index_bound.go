package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// matchersByBound indexes the matchers that require a lower or upper numeric bound at a path. An event scans
// each list only up to its own value.
type matchersByBound struct {
	path  *pathNode
	lower []boundedMatcher // by bound, ascending
	upper []boundedMatcher // by bound, descending
	read  *typedRead
}

type boundedMatcher struct {
	bound   float64
	matcher *matcher
}

// boundSide says on which side of a bound a value may lie.
type boundSide uint8

const (
	unbounded boundSide = iota
	notBelow
	notAbove
)

// bound returns a lower or upper bound that a number must meet to satisfy the comparison.
func (c comparison) bound() (float64, boundSide) {
	for i := range c {
		p := &c[i]
		switch {
		case p.op == audience.OpBetween && p.list[0].kind == numberValue:
			return p.list[0].number, notBelow
		case p.operand.kind != numberValue:
		case p.op == audience.OpGt || p.op == audience.OpGte:
			return p.operand.number, notBelow
		case p.op == audience.OpLt || p.op == audience.OpLte:
			return p.operand.number, notAbove
		}
	}
	return 0, unbounded
}

// splitByBounds moves the matchers that require a bound into sorted lists. A matcher with several bounds is
// indexed by the first.
func (c *candidates) splitByBounds() {
	c.plain = slices.DeleteFunc(c.plain, c.addBounded)
	for i := range c.bounded {
		b := &c.bounded[i]
		slices.SortStableFunc(b.lower, func(x, y boundedMatcher) int { return cmp.Compare(x.bound, y.bound) })
		slices.SortStableFunc(b.upper, func(x, y boundedMatcher) int { return cmp.Compare(y.bound, x.bound) })
	}
}

func (c *candidates) addBounded(m *matcher) bool {
	for i := range m.where {
		bound, side := m.where[i].compare.bound()
		if side == unbounded {
			continue
		}
		b := c.boundedAt(m.where[i].path)
		list := &b.lower
		if side == notAbove {
			list = &b.upper
		}
		*list = append(*list, boundedMatcher{bound, m})
		b.read.path = m.where[i].name
		m.reads = append(m.reads, b.read)
		return true
	}
	return false
}

// boundedAt returns the lists of a path.
func (c *candidates) boundedAt(path *pathNode) *matchersByBound {
	for i := range c.bounded {
		if c.bounded[i].path == path {
			return &c.bounded[i]
		}
	}
	c.bounded = append(c.bounded, matchersByBound{path: path, read: &typedRead{}})
	return &c.bounded[len(c.bounded)-1]
}

// extremes returns the smallest and the greatest number among the members of a
// value.
func (v *value) extremes() (low, high float64, ok bool) {
	if v.kind != listValue {
		low, ok = v.asNumber()
		return low, low, ok
	}
	v.each(func(member *value) {
		n, isNumber := member.asNumber()
		switch {
		case !isNumber:
		case !ok:
			low, high = n, n
			ok = true
		default:
			low, high = min(low, n), max(high, n)
		}
	})
	return low, high, ok
}

// match appends the matchers that the event satisfies, among those whose bound a member of the value meets.
func (b *matchersByBound) match(e *Evaluator, now int64, out []*matcher) []*matcher {
	v := e.eventValue(b.path.slot)
	low, high, ok := v.extremes()
	if !ok {
		if v.kind != missingValue {
			e.uncomparable.note(e.set, e.key, b.read)
		}
		return out
	}
	for i := range b.lower {
		if b.lower[i].bound > high {
			break
		}
		if m := b.lower[i].matcher; m.matches(e, now) {
			out = append(out, m)
		}
	}
	for i := range b.upper {
		if b.upper[i].bound < low {
			break
		}
		if m := b.upper[i].matcher; m.matches(e, now) {
			out = append(out, m)
		}
	}
	return out
}
