package modelcolumns

import (
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const declarations = `
- {model: product, id: product_id}
- {model: account}
- attribute: cart
  value: {model: product, id: {last: product_id, of: Added, keep: 5}, columns: [name, price, in_stock]}
`

func compile(t *testing.T, more string) *rules.RuleSet {
	t.Helper()
	definitions, err := audience.Parse("rules.yaml", []byte(declarations+more))
	testutil.Must(t, err)
	var versioned []audience.Versioned
	for _, d := range definitions {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	testutil.Must(t, err)
	return set
}

func TestCheckNamesColumnsThatTheSourceLacks(t *testing.T) {
	t.Parallel()
	set := compile(t, `
- {audience: fan, when: {event: Viewed, where: {product_id.Brand: Acme, product_id.size.eu: 42}}}
- {audience: red, when: {model: product, id: {trait: favorite}, where: {colour: red, Brand: Acme}}}
- {audience: trial, when: {model: account, id: {trait: account_id}, where: {plan: trial}}}`)
	got := Summary(Check(set, "product", Source{Columns: []string{"brand", "in_stock", "name", "price", "size.eu"}}))
	want := []string{
		`model product has no column "Brand": did you mean "brand"?`,
		`model product has no column "colour": its columns are brand, in_stock, name, price, size.eu`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Check(set, "product", Source{}); len(got) > 0 {
		t.Errorf("with unknown columns: got %v, want none", got)
	}
}

func TestCheckNamesTheTypeOfTextThatAFormulaCalculatesWith(t *testing.T) {
	t.Parallel()
	const with = `{seen: {last: product_id.price, of: Viewed}, least: {min: product_id.price, of: Viewed}, same: {attribute: cart},
    account: {model: account, id: {trait: account_id}, columns: [price]}}`
	for formula, want := range map[string]string{
		"cart.exists(p, p.price < 0.9 * least)":          "price: number",
		"cart.map(p, p.price).exists(x, x * 2.0 > 9.0)":  "price: number",
		"cart.filter(p, p.name != '')[0]['price'] > 9.0": "price: number",
		"same[0].price + same[1].price > 9.0":            "price: number",
		"seen * 0.9 > 9.0":                               "price: number",
		"cart.filter(p, p.in_stock).size() > 0":          "in_stock: boolean",
		"cart.exists(p, p.in_stock == true)":             "in_stock: boolean",
		"cart.exists(p, double(p.price) < least)":        "",
		"cart.exists(p, has(p.price) && p.name < 'M')":   "",
		"cart[0].name + cart[1].name == 'ab'":            "",
		"account[0].price > 9.0":                         "",
	} {
		used := "[cart, seen, least, same, account].size() > 0 && " // the compiler refuses a value that is not used
		set := compile(t, "- audience: a\n  when: {formula: \""+used+"("+formula+")\", with: "+with+"}")
		got := strings.Join(Summary(Check(set, "product", Source{IsText: func(string) bool { return true }})), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "\n") {
			t.Errorf("%s: got %q, want %q", formula, got, want)
		}
		if got := Check(set, "product", Source{IsText: func(string) bool { return false }}); len(got) > 0 {
			t.Errorf("%s, with declared types: got %v, want none", formula, got)
		}
	}
}
