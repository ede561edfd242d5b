package console

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// These match the formulas that the campaign templates write in web/src/console/rule/prices.ts.
var (
	priceDropFormula = regexp.MustCompile(`^current_products != null && viewed_prices != null && current_products\.exists\(p, ` +
		`viewed_prices\.exists\(v, double\(` + productCell + `\) <= v\.value \* (0\.\d+) && v\.key == ` + productCell + `\)\)$`)
	listedCartFormula = regexp.MustCompile(`^current_products != null && cart_quantities != null && current_products\.exists\(p, ` +
		`cart_quantities\.exists\(q, q\.key == ` + productCell + `\)\)$`)
)

const productCell = `p(?:\.\w+|\["[^"]+"\])`

// describeModelRows describes the keyword model as a condition.
func describeModelRows(c *audience.ModelRows) string {
	article := "a "
	if strings.ContainsAny(c.Model[:1], "aeio") {
		article = "an "
	}
	return "have " + article + describeNamedRows(c)
}

// describeValue describes a formula's named value.
func describeValue(v *audience.Value) string {
	rows, ofModel := v.Of.(*audience.ModelRows)
	if !ofModel {
		return v.Label()
	}
	return "the current " + enumerate(rows.Columns, " and ") + " of each " + describeNamedRows(rows)
}

// describeNamedRows describes the rows that the keyword model reads. It continues "a" or "each".
func describeNamedRows(c *audience.ModelRows) string {
	origin := ""
	if c.FromPages {
		origin = ", also if a browser sent it"
	}
	return fmt.Sprintf("%s (identified by %s%s)%s", c.Model, describeRowID(c.ID), origin, describeRowFilter(c))
}

func describeRowID(id *audience.Value) string {
	switch source := id.Of.(type) {
	case *audience.Trait:
		return "the trait " + source.Path
	case *audience.Aggregate:
		which := "the last "
		if source.Kind == audience.First {
			which = "the first "
		}
		if id.Keep > 1 {
			which += strconv.Itoa(id.Keep) + " values of "
		}
		events := describeEvents(&source.Match) + describeWindow(source.Within) + describeSince(source.Since)
		return which + source.Property + " in " + events
	default:
		return id.Label()
	}
}

// describeRowFilter describes the where of the keyword model. Beside the filter of an id's events, which read the row
// as it was, it says "now".
func describeRowFilter(c *audience.ModelRows) string {
	text := describeFilter(&audience.Match{Where: c.Where})
	if _, ofTrait := c.ID.Of.(*audience.Trait); ofTrait {
		return text
	}
	return strings.Replace(text, " where ", " where now ", 1)
}

// describeProductFormula describes the formulas of the templates that read products. It returns "" for any other.
func describeProductFormula(c *audience.Formula) string {
	products, ok := namedSource(c, "current_products").(*audience.ModelRows)
	if !ok {
		return ""
	}
	filter := describeRowFilter(products)
	if filter != "" {
		filter = "," + filter
	}
	if listedCartFormula.MatchString(c.Formula) {
		return "have a product in their cart that the model " + products.Model + " lists" + filter
	}
	match := priceDropFormula.FindStringSubmatch(c.Formula)
	viewed, ok := namedSource(c, "viewed_prices").(*audience.Aggregate)
	if match == nil || !ok || viewed.Kind != audience.Min {
		return ""
	}
	factor, _ := strconv.ParseFloat(match[1], 64) // the pattern matches only numbers
	views := describeEvents(&viewed.Match) + describeWindow(viewed.Within) + describeSince(viewed.Since)
	since := ""
	if id, ok := products.ID.Of.(*audience.Aggregate); ok {
		since = describeSince(id.Since)
	}
	return fmt.Sprintf("viewed a product%s that now costs at least %.6g%% less than the lowest price that they saw in %s%s",
		since, 100-100*factor, views, filter)
}

// namedSource returns the source of a formula's named value, or nil.
func namedSource(c *audience.Formula, name string) audience.Condition {
	named := c.Named()
	i := slices.IndexFunc(named, func(v audience.NamedValue) bool { return v.Name == name })
	if i < 0 {
		return nil
	}
	return named[i].Value.Of
}
