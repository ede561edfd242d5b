package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

const productModel = "- {model: product, id: [product_id, products.product_id]}\n"

func compileModels(at level.Level, text string) (*RuleSet, error) {
	defs, err := Parse("f", []byte(text))
	if err != nil {
		return nil, err
	}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d})
	}
	return CompileAt(EvaluationVersion, at, 1, versioned)
}

func TestModelErrors(t *testing.T) {
	t.Parallel()
	const cart = "{model: product, id: {trait: cart}"
	for text, want := range map[string]string{
		"- {model: other, id: product_id}":                                                                                                     "overlaps the id product_id of model",
		"- {model: seller, id: product_id.seller}":                                                                                             "overlaps the id product_id of model",
		"- {model: seller, id: properties.seller}":                                                                                             "paths already start at properties",
		"- {audience: a, when: {model: products, id: {trait: p}}}":                                                                             `there is no model "products"`,
		"- {audience: a, when: {model: product, id: p1}}":                                                                                      "id must say where the id comes from",
		"- {audience: a, when: {model: product, id: {formula: x}}}":                                                                            "id must be a trait, or the first or last",
		"- {audience: a, when: {model: product, id: {last: {formula: '1'}, of: A}}}":                                                           "id must be a trait, or the first or last",
		"- {audience: a, when: {model: product, id: " + cart + ", columns: [id]}}}":                                                            "id must be a trait, or the first or last",
		"- {audience: a, when: " + cart + ", columns: [name]}}":                                                                                "columns applies only to a value",
		"- {attribute: v, value: " + cart + "}}":                                                                                               `lacks "columns"`,
		"- {attribute: v, value: " + cart + ", columns: [a], where: {d: {within_last: 1d}}}}":                                                  "within_last",
		"- {audience: a, when: {last: products, of: A, some: {product_id.brand: Acme}}}":                                                       "products is stored as it was sent",
		"- {attribute: v, value: " + cart + ", columns: [a]}}\n- {audience: a, when: {event: A}, carry: {c: {attribute: v, on_change: true}}}": "has on_change, but reads a model's current rows",
	} {
		if _, err := compileModels(level.Newest, productModel+text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want an error with %q", text, err, want)
		}
	}
	if _, err := compileModels(level.Previous, productModel); !strings.Contains(fmt.Sprint(err), "needs level 24") {
		t.Errorf("at the previous level: got %v, want a refusal", err)
	}
}

func TestAnIDPathInUseCannotBeRemoved(t *testing.T) {
	t.Parallel()
	const reader = "- {audience: a, when: {event: A, where: {products: {some: {product_id.brand: Acme}}}}}\n"
	from := compileKinds(t, productModel+reader)
	for text, refused := range map[string]bool{
		reader: true,
		"- {model: product, id: product_id}\n" + reader:          true,
		"- {model: product, id: products.product_id}\n" + reader: false,
		"- {audience: a, when: {event: A}}":                      false,
	} {
		if err := CheckModelEdit(from, compileKinds(t, text)); (err != nil) != refused {
			t.Errorf("%s: got %v, want a refusal: %t", text, err, refused)
		}
	}
}

func TestModelReadsSayHowRowsDecide(t *testing.T) {
	t.Parallel()
	set := compileKinds(t, productModel+`
- {attribute: cart, value: {model: product, id: {trait: cart}, columns: [name], from_pages: true}}
- {audience: stocked, when: {model: product, id: {last: product_id.similar, of: A}, where: {stock.count: {gt: 0}}}}
- {audience: not-stocked, when: {audience: stocked, is: not_member}, carry: {cart: {attribute: cart}}}
- {audience: no-cart, when: {attribute: cart, exists: false}}
- {audience: has-cart, when: {formula: cart != null}}`)
	for key, want := range map[string]string{
		"stocked":     "[stock] true false true; [similar] true false false; ",
		"not-stocked": "[stock] true true true; [similar] true false false; [name] false false true; ",
		"no-cart":     "[name] true true true; ",
		"has-cart":    "[name] true false true; ",
	} {
		got := ""
		for _, r := range set.ModelReads(audience.JoinKey(audience.KindAudience, key)) {
			got += fmt.Sprintf("%v %t %t %t; ", r.Columns, r.Decides, r.Negated, r.Matches != nil && r.Matches(`{"stock":{"count":1}}`))
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}
