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

// describeIdiom describes the conditions of the templates and the builder by their purpose. It returns "" for any other.
func describeIdiom(c audience.Condition) string {
	switch c := c.(type) {
	case *audience.Not:
		if s, ok := c.Of.(*audience.SessionProperty); ok && s.Path == "events" && isAtLeastOne(s.Operators) {
			return "are not in a visit"
		}
	case *audience.Formula:
		return describeProductFormula(c)
	case *audience.Aggregate:
		if c.Kind == audience.Last {
			return describeLastView(c)
		}
		match := cartFormula.FindStringSubmatch(c.Formula)
		names := c.Match.Names
		subtracts := match != nil && len(names) == 2 && names[1] == match[1]
		if subtracts && c.Kind == audience.Sum && isAtLeastOne(c.Operators) && describeFilter(&c.Match) == "" {
			return "have a product left in their cart, counting " + names[0] + " minus " + names[1] + describeWindow(c.Within) + describeSince(c.Since)
		}
	}
	return ""
}

// describeLastView describes the conditions of web/src/console/rule/device.ts. It returns "" for any other.
func describeLastView(c *audience.Aggregate) string {
	noun := map[string]string{
		"context.device.type":      "a device type",
		"context.os.name":          "an operating system",
		"context.app.version":      "an app version",
		"context.location.country": "a country",
	}[c.Source()]
	view := map[audience.CallType]string{audience.Page: "page on the site", audience.Screen: "screen in the app"}[c.Match.Call]
	if noun == "" || view == "" || len(c.Match.Names) > 0 || c.Per != nil {
		return ""
	}
	return "have " + noun + " that " + describeOperators(c.Operators) + " on their last " + view +
		describeFilter(&c.Match) + describeWindow(c.Within) + describeSince(c.Since)
}

func isAtLeastOne(ops []audience.Operator) bool {
	times, none := describeCount(ops)
	return times == "" && !none
}
