package rules

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Check evaluates every decision from scratch, and returns an error for the first that differs from the
// stored result, or for a missed deadline. now must be the time of the last evaluation. The simulation calls
// it after each step to verify incremental evaluation.
func (s *State) Check(key membership.UserKey, rs *RuleSet, idle audience.Millis, now int64) error {
	if next := s.Deadline(rs, idle, now); next <= now {
		return fmt.Errorf("key %q: the deadline %d has passed at %d", key, next, now)
	}
	if !s.known {
		return nil
	}
	e := NewEvaluator()
	e.Begin(s, key, rs, idle)
	e.At(now)
	for i := range rs.decisions {
		dec := &rs.decisions[i]
		rec := e.record(decisionIndex(i))
		applies := dec.scope == e.scope && !dec.paused()
		raw := applies && dec.root.holds(e)
		if raw != rec.raw {
			return fmt.Errorf("key %q: %s was decided %v at %d, and is %v", key, dec.name, rec.raw, now, raw)
		}
	}
	return nil
}
