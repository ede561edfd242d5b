package console

import (
	"regexp"

	"github.com/usher-audiences/usher/rules/audience"
)

// cartFormula matches the sum that the campaign templates write in web/src/console/rule/cart.ts.
var cartFormula = regexp.MustCompile(`^\(event == "([^"\\]+)" \? -1\.0 : 1\.0\)( \* \((` + cartQuantity + `)\))?$`)

// cartQuantity matches that sum's quantity, also as releases up to 0.8.0 wrote it.
const cartQuantity = `properties\.\?\w+\.orValue\(''\) in \['', null\] \? 1\.0 : double\(properties\.\w+\)` +
	`|has\(properties\.\w+\) \? double\(properties\.\w+\) : 1\.0`

// describeIdiom describes the conditions of the campaign templates by their purpose. It returns "" for any other.
func describeIdiom(c audience.Condition) string {
	switch c := c.(type) {
	case *audience.Not:
		if s, ok := c.Of.(*audience.SessionProperty); ok && s.Path == "events" && isAtLeastOne(s.Operators) {
			return "are not in a visit"
		}
	case *audience.Aggregate:
		match := cartFormula.FindStringSubmatch(c.Formula)
		names := c.Match.Names
		subtracts := match != nil && len(names) == 2 && names[1] == match[1]
		if subtracts && c.Kind == audience.Sum && isAtLeastOne(c.Operators) && describeFilter(&c.Match) == "" {
			return "have a product left in their cart, counting " + names[0] + " minus " + names[1] + describeWindow(c.Within) + describeSince(c.Since)
		}
	}
	return ""
}

func isAtLeastOne(ops []audience.Operator) bool {
	times, none := describeCount(ops)
	return times == "" && !none
}
