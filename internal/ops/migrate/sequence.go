package migrate

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// completedBit + j marks an occurrence as the end of a match of the steps 0 to j.
const completedBit = 16

// unknownValue stands in for a value that was not stored. No event has it.
const unknownValue = "\x00migrated"

// stepValue is the value that a step's event had at a path.
type stepValue struct {
	step int
	path string
}

// reference compares a step's own value with that of an earlier step.
type reference struct {
	op           audience.Op
	own, earlier stepValue
}

// sequencePlan is the layout of a sequence's state in both evaluations.
type sequencePlan struct {
	steps      []audience.Step // without the absence
	absence    int64           // its duration, 0 without one
	references []reference
	captures   []stepValue // the order of oldPartial.Captured
	paths      []string    // the order of occurrence.values
}

func newSequencePlan(s *audience.Sequence) *sequencePlan {
	p := &sequencePlan{}
	numbers := map[string]int{}
	for i, step := range s.Steps {
		for _, w := range step.Match.Where {
			before := len(p.references)
			for _, o := range w.Operators {
				if name, path, ok := strings.Cut(o.Ref, "."); ok {
					earlier := stepValue{numbers[name], path}
					p.references = append(p.references, reference{o.Op, stepValue{i, w.Path}, earlier})
					p.captures, p.paths = appendOnce(p.captures, earlier), appendOnce(p.paths, path)
				}
			}
			if len(p.references) > before {
				p.paths = appendOnce(p.paths, w.Path)
			}
		}
		numbers[step.As] = i
		if step.Absent {
			p.absence = int64(step.For)
		} else {
			p.steps = append(p.steps, step)
		}
	}
	slices.SortStableFunc(p.captures, func(a, b stepValue) int { return cmp.Compare(a.step, b.step) })
	return p
}

func appendOnce[T comparable](list []T, v T) []T {
	if slices.Contains(list, v) {
		return list
	}
	return append(list, v)
}

// sequence replaces each partial match with one event per completed step.
func (u *user) sequence(old *oldSequence) error {
	c, s, err := find[*audience.Sequence](u, old.ID)
	if err != nil {
		return err
	}
	p := newSequencePlan(s)
	var occurrences []occurrence
	for _, partial := range old.Partials {
		if partial.Steps < 1 || partial.Steps > len(p.steps) || len(partial.Captured) > len(p.captures) {
			return errors.New("a partial match does not fit its sequence")
		}
		occurrences = append(occurrences, p.events(partial)...)
	}
	switch {
	case old.Until > 0:
		occurrences = append(occurrences, p.completion(old.Until-int64(s.Lasts)-p.absence)...)
	case old.Satisfied && s.Within.Session:
		occurrences = append(occurrences, p.completion(u.sessionStart())...)
	case old.Satisfied:
		occurrences = append(occurrences, p.completion(u.old.At-p.absence)...)
	}
	// Two occurrences with the same time and number may be one event in two roles. The
	// later step goes first, so that the event does not follow itself.
	slices.SortStableFunc(occurrences, func(a, b occurrence) int {
		return cmp.Or(compareMoments(a.moment, b.moment), cmp.Compare(b.bits, a.bits))
	})
	occurrences = slices.CompactFunc(occurrences, func(a, b occurrence) bool {
		return a.moment == b.moment && a.bits == b.bits && text(a.values) == text(b.values)
	})
	r := record{occurrences: occurrences, hasBits: true, inexact: old.Lost}
	if excess := len(occurrences) - audience.OccurrencesMax; excess > 0 {
		r.occurrences, r.inexact = occurrences[excess:], true
		u.lose(c, "many_matches", "the oldest half-finished matches of a sequence exceed the limit per user and are dropped")
	}
	for i := range r.occurrences {
		r.occurrences[i].Seq = uint64(i) + 1
	}
	u.keep(c, r)
	return nil
}

// events returns the steps of a partial match. Steps between the first and the latest
// get the earliest times that their bounds allow, so that they enable no further match.
func (p *sequencePlan) events(m oldPartial) []occurrence {
	out, values := make([]occurrence, m.Steps), p.values(m)
	first, at := min(m.First, m.Prev), m.Prev
	for j := m.Steps - 1; j >= 0; j-- {
		if j == 0 && m.Steps > 1 {
			at = first
		}
		out[j] = occurrence{moment: moment{At: at}, bits: 1 << j}
		for _, path := range p.paths {
			out[j].values = append(out[j].values, values[stepValue{j, path}])
		}
		if within := int64(p.steps[j].Within); within > 0 {
			at = max(first, at-within+1)
		} else {
			at = first
		}
	}
	for j := 1; j < len(out); j++ {
		if out[j].At == out[j-1].At {
			out[j].Seq = out[j-1].Seq + 1
		}
	}
	return out
}

// completion returns a finished match whose last step is at the given time.
func (p *sequencePlan) completion(at int64) []occurrence {
	last := len(p.steps) - 1
	// An absence with references reads the values of all steps, so it needs their events.
	if slices.ContainsFunc(p.references, func(r reference) bool { return r.own.step > last }) {
		return p.events(oldPartial{Steps: last + 1, First: at, Prev: at})
	}
	return []occurrence{{moment: moment{At: at}, bits: 1 << (completedBit + last), values: make([]any, len(p.paths))}}
}

// values returns the captured values, and stand-ins that satisfy the references of the
// completed steps.
func (p *sequencePlan) values(m oldPartial) map[stepValue]any {
	values := map[stepValue]any{}
	for i, v := range m.Captured {
		values[p.captures[i]] = v
	}
	for _, r := range p.references {
		if _, known := values[r.earlier]; !known {
			values[r.earlier] = unknownFor(r.op)
		}
		if _, known := values[r.own]; !known && r.own.step < m.Steps {
			values[r.own] = satisfying(r.op, values[r.earlier])
		}
	}
	return values
}

func unknownFor(op audience.Op) any {
	if op == audience.OpBefore || op == audience.OpAfter {
		return "1970-01-02T00:00:00Z"
	}
	return unknownValue
}

// satisfying returns the value closest to earlier for which "value op earlier" holds.
func satisfying(op audience.Op, earlier any) any {
	s, _ := earlier.(string)
	n, numeric := earlier.(float64)
	if !numeric {
		n, numeric = audience.ParseNumber(s)
	}
	date, _ := time.Parse(time.RFC3339Nano, strings.ToUpper(s)) // a date, or the step had not matched
	switch {
	case op == audience.OpGt && numeric:
		return math.Nextafter(n, math.Inf(1))
	case op == audience.OpLt && numeric:
		return math.Nextafter(n, math.Inf(-1))
	case op == audience.OpGt:
		return s + "\x00"
	case op == audience.OpLt, op == audience.OpNotContains:
		return ""
	case op == audience.OpNeq:
		return unknownValue + s
	case op == audience.OpAfter:
		return date.Add(time.Nanosecond).Format(time.RFC3339Nano)
	case op == audience.OpBefore:
		return date.Add(-time.Nanosecond).Format(time.RFC3339Nano)
	}
	return earlier
}
