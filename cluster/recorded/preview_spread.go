package recorded

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// spreadMax bounds the values in one partition's distribution.
	spreadMax = 50
	// countedMin is the lowest limit up to which a widened count stays exact.
	countedMin = 8
)

// ErrNoCondition is returned for a condition index that the draft does not have.
var ErrNoCondition = errors.New("the draft has no such condition")

// valueProbe is the synthetic audience that observes the value. No real audience can have its key.
const valueProbe = membership.AudienceKey(probePrefix + "value")

// distribution selects the condition of a draft whose values are reported.
type distribution struct {
	when audience.Condition // the draft's
	at   int                // the condition's index in it
}

// Spread is [Installation.Preview] of one draft that also reports the distribution of one condition's values.
// at is the condition's index in [Forecast.Conditions].
func (r *Installation) Spread(ctx context.Context, draft *audience.Definition, at int) (*Preview, error) {
	all := conditionsOf(draft.When)
	if at < 0 || at >= len(all) {
		return nil, ErrNoCondition
	}
	wide := &audience.Definition{Audience: valueProbe, Scope: draft.Scope, When: widened(all[at]), Everyone: draft.Everyone, Backfill: draft.Backfill}
	v, err := r.preview(ctx, []*audience.Definition{draft}, false, wide)
	if err == nil {
		v.spread = &distribution{draft.When, at}
	}
	return v, err
}

// widened returns the condition with a higher threshold, so that its count stays exact beyond the original
// one.
func widened(c audience.Condition) audience.Condition {
	further := func(ops []audience.Operator) []audience.Operator {
		most := float64(countedMin)
		for _, o := range ops {
			if n, ok := o.Operand.(float64); ok {
				most = max(most, 2*n)
			}
		}
		return []audience.Operator{{Op: audience.OpGte, Operand: min(most, audience.CountMax)}}
	}
	if audience.PerOf(c) != nil {
		return c // it observes its number of groups, which is exact
	}
	switch c := c.(type) {
	case *audience.Count:
		wide := *c
		wide.Count = further(c.Count)
		return &wide
	case *audience.Aggregate:
		if c.Kind == audience.Distinct {
			wide := *c
			wide.Operators = further(c.Operators)
			return &wide
		}
	}
	return c
}

// of returns the number of users with each value. It counts only users for whom the condition is decisive:
// flipping it would change their membership.
func (s *distribution) of(run *dryrun.Run, now int64) [][2]float64 {
	var all []float64
	run.Sessions(func(one *session.Session) {
		in := make(map[membership.AudienceKey]bool)
		for _, m := range one.Memberships() {
			in[m.Audience] = true
		}
		whole := func(met bool) bool {
			next := 0
			return evalTree(s.when, &next, func(i int) bool {
				if i == s.at {
					return met
				}
				return in[probe(i)]
			})
		}
		if whole(true) == whole(false) {
			return
		}
		if x, ok := one.Explain(now, valueProbe, nil); ok {
			if n, ok := numberOf(x.When.Observed); ok {
				all = append(all, n)
			}
		}
	})
	return histogram(all)
}

// evalTree evaluates a condition, given the results of its leaves by index. next is the condition's index in
// the draft, and is advanced past its children.
func evalTree(c audience.Condition, next *int, holds func(int) bool) bool {
	at, n := *next, 0
	*next++
	if _, formula := c.(*audience.Formula); formula {
		return holds(at)
	}
	inner := c.Inner()
	for _, of := range inner {
		if evalTree(of, next, holds) {
			n++
		}
	}
	switch c := c.(type) {
	case *audience.Group:
		switch c.Kind {
		case audience.All:
			return n == len(inner)
		case audience.Any:
			return n > 0
		}
		return n == 0
	case *audience.Not:
		return n == 0
	case *audience.AtLeast:
		return n >= c.N
	default:
		return holds(at)
	}
}

// numberOf converts an observed value to a number. A capped count such as "9+" gives 9.
func numberOf(observed any) (float64, bool) {
	switch x := observed.(type) {
	case int:
		return float64(x), true
	case float64:
		return x, true
	case string:
		text, more := strings.CutSuffix(x, "+")
		n, err := strconv.ParseFloat(text, 64)
		return n, more && err == nil
	default:
		return 0, false
	}
}

// histogram counts equal values, and merges neighbours until at most spreadMax remain.
func histogram(all []float64) [][2]float64 {
	slices.Sort(all)
	out := [][2]float64{}
	for _, n := range all {
		if last := len(out) - 1; last >= 0 && out[last][0] == n {
			out[last][1]++
		} else {
			out = append(out, [2]float64{n, 1})
		}
	}
	for len(out) > spreadMax {
		var merged [][2]float64
		for ; len(out) >= 2; out = out[2:] {
			a, b := out[0], out[1]
			merged = append(merged, [2]float64{(a[0]*a[1] + b[0]*b[1]) / (a[1] + b[1]), a[1] + b[1]})
		}
		out = slices.Concat(merged, out)
	}
	return out
}
