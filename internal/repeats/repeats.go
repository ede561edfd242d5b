// Package repeats has what the checks for orders that count twice share. It is pure.
package repeats

import "github.com/usher-audiences/usher/rules/audience"

// OrderProperties returns the properties that identify an order in the Segment spec or in GA4.
func OrderProperties() []string { return []string{"order_id", "orderId", "transaction_id"} }

// Inflate reports whether a repeated event can change a count or aggregate of a definition.
func Inflate(d *audience.Definition, c audience.Condition) bool {
	switch c := c.(type) {
	case *audience.Count:
		isGoal := d.Goal != nil && c.Place == d.Goal.Match.Place // a user converts once
		return !isGoal && !TestsPresence(c.Count)
	case *audience.Aggregate:
		return c.Kind == audience.Sum || c.Kind == audience.Avg
	default:
		return false
	}
}

// TestsPresence reports whether a count's comparison only tells no event from some.
func TestsPresence(operators []audience.Operator) bool {
	if len(operators) != 1 {
		return false
	}
	n, _ := operators[0].Operand.(float64)
	switch operators[0].Op {
	case audience.OpGte, audience.OpLt:
		return n == 1
	case audience.OpGt, audience.OpLte, audience.OpEq, audience.OpNeq:
		return n == 0
	default:
		return false
	}
}
