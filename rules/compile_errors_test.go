package rules

import (
	"slices"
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
		`{last: timestamp, of: X}`:                                        "{formula: time}",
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

func TestUnintendedFormsNameTheWorkingForm(t *testing.T) {
	t.Parallel()
	const (
		paired  = "when: {sequence: [{as: a, event: Added}, {absent: Bought, where: {id: {ref: a.id}}, for: 1h}], lasts: 1d}\n"
		holdout = "\n---\naudience: offer\nwhen: {event: X}\nholdout: {percent: 10}\ngoal: {event: Y, within: 7d}"
	)
	for text, want := range map[string]string{
		"when: {event: Booked, where: {starts: {within_next: 3d}}}":                 "{last: starts, of: EVENT, within: lifetime}",
		"when: {event: Booked, where: {legs: {some: {starts: {within_next: 3d}}}}}": "{attribute: NAME, within_next:",
		"when: {audience: stored}":                                                                            "",
		"when: {trait: starts, within_next: 3d}":                                                              "",
		"when: {event: Started, per: form, since: Sent, within: 7d}":                                          "where: {form: {ref: a.form}}",
		"when: {sum: price, of: Added, per: shop, since: Bought, gte: 5}":                                     "where: {shop: {ref: a.shop}}",
		"when: {sum: {formula: properties.n}, of: [In, Out], per: id, since: Bought, gt: 0}":                  "",
		"when: {event: Viewed, per: {calendar: day}, since: Bought, within: 7d}":                              "",
		"when: {sequence: [{event: A}, {event: B}], within: 7d}":                                              "lasts: 7d",
		"when: {sequence: [{event: A}, {event: B, within: 2d}]}":                                              "write within: beside the sequence",
		"when: {sequence: [{event: A}, {event: B}], within: 7d, lasts: 1d}":                                   "",
		"when: {sequence: [{event: A}, {event: B}], within: 7d}\non_session_end: exit":                        "",
		"when: {sequence: [{event: A}, {event: B}], within: 23h}":                                             "",
		paired + "carry: {item: {last: id, of: Added, within: 2d}}":                                           "keep: 5",
		paired + "carry: {item: {attribute: x}}\n---\nattribute: x\nvalue: {last: id, of: Added, within: 2d}": "keep: 5",
		paired + "carry: {item: {last: id, of: Added, within: 2d, keep: 5}}":                                  "",
		paired + "carry: {email: {last: email, of: Signed Up, within: lifetime}}":                             "",
		"when: {all: [{event: A}, {audience: offer, is: not_member}]}" + holdout:                              "an audience without a holdout",
		"when: {all: [{event: A}, {none: [{audience: offer}]}]}" + holdout:                                    "an audience without a holdout",
		"when: {all: [{event: A}, {not: {audience: offer, is: not_member}}]}" + holdout:                       "",
	} {
		defs, err := Parse("f", []byte("audience: a\n"+text))
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(Judge(defs, audience.SessionIdle), func(d audience.Diagnostic) bool { return d.Note })
		if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0].Remedy, want)) {
			t.Errorf("%s: got %v, want a remedy with %q", text, got, want)
		}
	}
}
