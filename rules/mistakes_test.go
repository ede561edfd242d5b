package rules

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

// findingsOf returns the errors in a document, or else its warnings and notes.
func findingsOf(src string) string {
	defs, err := Parse("f", []byte(src))
	if err != nil {
		return err.Error()
	}
	if _, err := Compile(1, []audience.Versioned{{Definition: defs[0]}}); err != nil {
		return err.Error()
	}
	return Judge(defs, audience.SessionIdle).Error()
}

func TestMistakesNameTheWorkingForm(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`{trait: "tickets[0].status"}`:                                    "write tickets.status,",
		`{context: "tags[*]"}`:                                            "write tags,",
		`{last: products.0.sku, of: X}`:                                   "write products.sku,",
		`{event: X, per: "products[].sku"}`:                               "write products.sku,",
		`{event: X, where: {"products[1].sku": a}}`:                       "write products.sku,",
		`{trait: scores.2024}`:                                            "",
		`{trait: "form[email]"}`:                                          "",
		`{sum: products.price, of: X, where: {products.category: a}}`:     "properties.products.filter(row, ...).map(row, row.price)",
		`{max: products.price, of: X, where: {products: {some: {a: 1}}}}`: "max: {formula:",
		`{sum: products.price, of: X, where: {products_count: 1}}`:        "",
		`{last: context.page.url, of: X, where: {context.page.path: a}}`:  "",
		`{last: timestamp, of: X}`:                                        "send the time as a property",
		`{event: X, within: today}`:                                       "within: {this: day}",
		`{event: X, within: this week}`:                                   "within: {this: week}",
		`{formula: views + 1.0}`:                                          `no attribute "views"`,
		`{formula: round(1.5)}`:                                           `no function "round"`,
	} {
		got := findingsOf("attribute: a\nvalue: " + value)
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
	if got := findingsOf("{audience: a, when: {event: X}, carry: {to: email}}"); !strings.Contains(got, "{trait: email}") {
		t.Errorf("a carried field as text: got %q", got)
	}
}
