package rules

import (
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// orderBound lets a search give up at once on a reference such as "price greater than the
// view's" that no pair of events satisfies. For each of the two steps it keeps the best
// number up to or from every moment. Dropped events stay in it, which only makes it
// exclude less.
type orderBound struct {
	step, earlier    int // consecutive
	own, earlierPath int
	sign             float64 // numbers are multiplied by it, so that the later must be greater
	strict           bool
	least            staircase // of the earlier step's numbers, up to a moment
	greatest         staircase // of the later step's, from a moment on; in reverse and negated
}

// staircase holds the numbers that are less than all before them.
type staircase []stair

type stair struct {
	at     int64
	number float64
}

// newOrderBounds returns a bound for every ordering reference to the previous step.
func newOrderBounds(l *sequenceLeaf) (bounds []orderBound) {
	for j := range l.steps {
		for _, ref := range l.steps[j].refs {
			for i, of := range ref.earlier {
				op := ref.refs[i].op
				b := orderBound{step: j, earlier: of.step, own: ref.own, earlierPath: of.path, sign: 1, strict: op == audience.OpGt || op == audience.OpLt}
				if op == audience.OpLt || op == audience.OpLte {
					b.sign = -1
				}
				if of.step == j-1 && (b.strict || op == audience.OpGte || op == audience.OpLte) {
					bounds = append(bounds, b)
				}
			}
		}
	}
	return bounds
}

// number returns an event's number. A value that is none gets the most favorable one: it
// is compared as text, or by its members. A missing value fits nothing.
func (b *orderBound) number(x *stepEvent) float64 {
	path, favorable := b.own, math.Inf(1)
	if x.step == b.earlier {
		path, favorable = b.earlierPath, math.Inf(-1)
	}
	v := valueOf(x.values[path])
	if n, ok := v.asNumber(); ok {
		return b.sign * n
	}
	if v.kind == missingValue {
		return -favorable
	}
	return favorable
}

func (b *orderBound) add(x *stepEvent) {
	switch x.step {
	case b.earlier:
		b.least.add(x.at, b.number(x))
	case b.step:
		b.greatest.add(-x.at, -b.number(x))
	}
}

// excludes reports whether an event has no partner in an adjacent step.
func (b *orderBound) excludes(x *stepEvent, partner int) bool {
	var low, high float64
	switch {
	case x.step == b.step && partner == b.earlier:
		low, high = b.least.upTo(x.at), b.number(x)
	case x.step == b.earlier && partner == b.step:
		low, high = b.number(x), -b.greatest.upTo(-x.at)
	default:
		return false
	}
	return high < low || high == low && b.strict && !math.IsInf(low, 0)
}

// excluded reports whether some bound leaves an event no partner in an adjacent step.
func (ix *sequenceIndex) excluded(x *stepEvent, partner int) bool {
	for i := range ix.bounds {
		if ix.bounds[i].excludes(x, partner) {
			return true
		}
	}
	return false
}

// count returns how many stairs are at an instant or before.
func (s staircase) count(at int64) int {
	n, _ := slices.BinarySearchFunc(s, at, func(x stair, at int64) int {
		if x.at <= at {
			return -1
		}
		return 1
	})
	return n
}

// upTo returns the least number at an instant or before.
func (s staircase) upTo(at int64) float64 {
	if n := s.count(at); n > 0 {
		return s[n-1].number
	}
	return math.Inf(1)
}

func (s *staircase) add(at int64, number float64) {
	if s.upTo(at) <= number {
		return
	}
	from := s.count(at)
	to := from
	for to < len(*s) && (*s)[to].number >= number {
		to++
	}
	*s = slices.Replace(*s, from, to, stair{at, number})
	if len(*s) > 2*audience.OccurrencesMax { // merge neighbours: the earlier instant with the lesser number
		for i := range len(*s) / 2 {
			(*s)[i] = stair{(*s)[2*i].at, (*s)[2*i+1].number}
		}
		*s = append((*s)[:len(*s)/2], (*s)[len(*s)&^1:]...)
	}
}
