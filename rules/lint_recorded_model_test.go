package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	sightedModel  = "- {model: product, id: [product_id, product_ids, products.product_id, sku, context.item, absent]}\n"
	sightedViewed = `{"userId":"ann","event":"Viewed","context":{"item":7},"properties":` +
		`{"product_id":7,"product_ids":[7,8],"products":[{"product_id":8,"quantity":2}],"sku":"007"}}`
)

// sightedSet compiles the audience a, and binds the rows 7 and 8 if that is asked.
func sightedSet(t *testing.T, when string, bound bool) *RuleSet {
	t.Helper()
	set, err := compileModels(level.Newest, sightedModel+"- {audience: a, when: "+when+"}")
	if err != nil {
		t.Fatal(err)
	}
	set = set.WithColumns(map[string][]string{"product": {"brand", "color", "in_stock", "price", "weight"}})
	if !bound {
		return set
	}
	return set.WithRows(model.Tables{"product": new(model.Table).With([]model.Change{
		{ID: "7", Row: `{"brand":"Acme","in_stock":true,"price":5,"weight":"1,5"}`},
		{ID: "8", Row: `{"brand":"Bolt","in_stock":true,"price":9}`},
	})})
}

func sightedEvent(t *testing.T, set *RuleSet) *Event {
	t.Helper()
	ev, err := set.DecodeEvent([]byte(sightedViewed), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	return ev
}

// sightedFindings returns the findings about the audience a after one event and one trait update.
func sightedFindings(t *testing.T, set *RuleSet) (found []string) {
	t.Helper()
	d, _ := set.Definition("a")
	s := set.Sightings([]*audience.Definition{d})
	s.Event(sightedEvent(t, set), 1)
	s.Traits(&TraitUpdate{Key: "ann", Traits: map[string]any{"favorite": "7"}}, 1)
	for _, d := range s.Findings() {
		found = append(found, d.Message+"; "+d.Nearest+d.Remedy)
	}
	return found
}

func TestRightReadsOfAModelHaveNoFinding(t *testing.T) {
	t.Parallel()
	for _, when := range []string{
		"{event: Viewed, where: {product_id.brand: Acme, product_id.price: {lt: 6}}}",
		"{event: Viewed, where: {product_id.brand: {neq: Bolt, exists: true}}}",
		"{event: Viewed, where: {product_id.unlisted: 1}}",
		"{event: Viewed, where: {products.product_id.brand: Bolt}}",
		"{event: Viewed, where: {products: {some: {product_id.brand: Bolt, quantity: 2}}}}",
		"{event: Viewed, where: {product_ids: {some: {brand: Bolt, price: 9}}}}",
		"{event: Viewed, per: product_id.brand}",
		"{sum: products.product_id.price, of: Viewed, gte: 100}",
		"{distinct: product_id.brand, of: Viewed, gte: 2}",
		"{last: product_id.brand, of: Viewed, eq: Acme}",
		"{context: item.brand, eq: Acme}",
		"{model: product, id: {trait: favorite}, where: {brand: Acme, in_stock: false}}",
		"{model: product, id: {last: product_id, of: Viewed}, where: {price: {lt: 1}}}",
	} {
		for _, bound := range []bool{false, true} {
			if got := sightedFindings(t, sightedSet(t, when, bound)); len(got) > 0 {
				t.Errorf("%s, with rows %v: got %q, want no finding", when, bound, got)
			}
		}
	}
}

func TestWrongReadsOfAModelAreFound(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		when, want string
		needsRows  bool
	}{
		{"{event: Viewed, where: {absent.brand: Acme}}", "no recorded event Viewed has absent; ", false},
		{"{sum: absent.price, of: Viewed, gt: 1}", "no recorded event Viewed has absent; ", false},
		{"{event: Viewed, where: {product.brand: Acme}}", "; to read that column of model product, write product_id.brand", false},
		{"{event: Viewed, where: {products.brand: Acme}}", "write products.product_id.brand", false},
		{"{event: Viewed, where: {product.size: 1}}", "has product.size; products", false},
		{"{model: product, id: {trait: favourite}}", "no recorded message has the trait favourite; favorite", false},
		{"{event: Viewed, where: {product_id.brand: Bolt}}", `has product_id.brand = Bolt; recorded values: "Acme"`, true},
		{"{event: Viewed, where: {product_id.brand: acme}}", `product_id.brand misses 1 of 1 values, such as "Acme"`, true},
		{"{event: Viewed, where: {product_id.weight: {gt: 1}}}", `recorded values: "1,5"`, true},
		{"{event: Viewed, where: {product_id.color: red}}", "the rows of model product that they name have no value there", true},
		{"{event: Viewed, where: {sku.brand: Acme}}", `names a row of model product with its sku; recorded values: "007"`, true},
		{"{event: Viewed, where: {product_ids: {some: {brand: Cork}}}}", `[{"brand":"Acme"},{"brand":"Bolt"}]`, true},
		{"{model: product, id: {trait: favorite}, where: {brand: acme}}", `brand of model product misses 1 of 1 values, such as "Acme"`, true},
		{"{model: product, id: {trait: favorite}, where: {brand: Cork}}", "no row of model product has brand = Cork", true},
		{"{model: product, id: {trait: favorite}, where: {weight: {gt: 1}}}", "weight of model product: 1 of 1 recorded values cannot", true},
	} {
		for _, bound := range []bool{false, true} {
			got := sightedFindings(t, sightedSet(t, c.when, bound))
			if c.needsRows && !bound {
				if len(got) > 0 {
					t.Errorf("%s, without rows: got %q, want no finding", c.when, got)
				}
			} else if len(got) != 1 || !strings.Contains(got[0], c.want) {
				t.Errorf("%s, with rows %v: got %q, want one finding with %s", c.when, bound, got, c.want)
			}
		}
	}
}

func TestNearMissNamesTheRowThatAnEventRead(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"product_id": `product_id.brand is "Acme"`,
		"sku":        `model product has no row "007"`,
		"absent":     "absent is missing",
	} {
		then := sightedSet(t, fmt.Sprintf("{event: Viewed, where: {%s.brand: Cork}}", path), true)
		now := then.WithRows(model.Tables{"product": new(model.Table).With([]model.Change{{ID: "7", Row: `{"brand":"Cork"}`}})})
		x := &membership.Explanation{Key: "ann", Audience: "a"}
		now.AddNearMisses(x, func() []LoggedEvent { return []LoggedEvent{{Event: sightedEvent(t, then), At: 1}} })
		if miss := x.When.NearMiss; miss == nil || miss.Found != want || miss.Hint != "" {
			t.Errorf("%s: got %+v, want %s", path, miss, want)
		}
	}
}

func TestUnlistedColumnIsExplained(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		"{event: Viewed, where: {product_id.brand: Acme}}":          "",
		"{event: Viewed, where: {product_id.brnad: Acme}}":          "no load of model product has brought the column brnad",
		"{model: product, id: {trait: favorite}, where: {size: 1}}": "no load of model product has brought the column size",
	} {
		set := sightedSet(t, when, true)
		d, _ := set.Definition("a")
		if got := set.unlistedColumn(d.When); got != want {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
}

func TestImportSampleAsksEventsOnlyForTheID(t *testing.T) {
	t.Parallel()
	for _, bound := range []bool{false, true} {
		set := sightedSet(t, "{event: Viewed, where: {product_id.brand: Acme, absent.brand: Acme}, within: lifetime}", bound)
		s := set.NewImportSample([]uint64{set.Lookbacks()[0].ID}, 1)
		s.Add(audience.Track, "Viewed", 1, `{"event":"Viewed","properties":{"product_id":7}}`)
		var got []string
		for _, missing := range s.Missing() {
			got = append(got, missing.Path)
		}
		if want := []string{"absent"}; !slices.Equal(got, want) {
			t.Errorf("with rows %v: got the missing paths %q, want %q", bound, got, want)
		}
	}
}
