package console

import (
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestModelsInWords(t *testing.T) {
	t.Parallel()
	const (
		products = "{model: product, id: {last: sku, of: Viewed, keep: 20, within: 30d}, where: {stock: {gt: 0}}, columns: [id, price]}"
		prices   = "{min: sku.price, of: Viewed, per: sku, within: 30d}"
	)
	for _, c := range []struct{ when, want string }{
		{
			"{model: account, id: {trait: account_id}, where: {plan: {neq: pro}, ends: {within_next: 3d}}}",
			"have an account (identified by the trait account_id) where plan is not pro and ends is within the next 3 days",
		},
		{
			"{model: product, id: {last: sku, of: Viewed, where: {sku.stock: 0}, since: Ordered, keep: 20, within: 30d}, where: {stock: {gt: 0}}}",
			"have a product (identified by the last 20 values of sku in Viewed where sku.stock is 0 within 30 days since the last Ordered) " +
				"where now stock is greater than 0",
		},
		{
			"{model: shop, id: {first: shop, of: Viewed, within: lifetime}, from_pages: true}",
			"have a shop (identified by the first shop in Viewed at any time, also if a browser sent it)",
		},
		{
			"{formula: 'size(seen) > 2', with: {seen: " + products + "}}",
			"satisfy the formula size(seen) > 2: seen is the current id and price of each product " +
				"(identified by the last 20 values of sku in Viewed within 30 days) where now stock is greater than 0",
		},
		{
			"{formula: 'current_products != null && viewed_prices != null && current_products.exists(p, " +
				`viewed_prices.exists(v, double(p["Unit Price"]) <= v.value * 0.93 && v.key == p.id))', ` +
				"with: {current_products: " + products + ", viewed_prices: " + prices + "}}",
			"viewed a product that now costs at least 7% less than the lowest price that they saw in Viewed within 30 days, " +
				"where now stock is greater than 0",
		},
		{
			"{formula: 'current_products != null && cart_quantities != null && current_products.exists(p, cart_quantities.exists(q, q.key == p.id))', " +
				"with: {current_products: " + products + ", cart_quantities: {event: Added, per: sku, within: 1d}}}",
			"have a product in their cart that the model product lists, where now stock is greater than 0",
		},
	} {
		if got := summarizeRule(defined(t, c.when)); got != "Users who "+c.want {
			t.Errorf("%s:\n got %s\nwant Users who %s", c.when, got, c.want)
		}
	}
}

func TestAddedCapCoversTheWindowOfTheIDs(t *testing.T) {
	t.Parallel()
	parsed, err := rules.Parse("a.yaml", []byte(`
- {model: product, id: sku}
- {audience: restocked, when: {model: product, id: {last: sku, of: Viewed, within: 20d}, where: {in_stock: true}}}
- {audience: follower, when: {audience: restocked}}
- {audience: by-trait, when: {model: product, id: {trait: favorite}, where: {in_stock: true}}}
- {audience: limited, when: {audience: restocked}, cooldown: 1d}
- {audience: by-event, when: {event: Viewed, where: {sku.in_stock: true}}}
`))
	testutil.Must(t, err)
	var definitions []audience.Versioned
	for _, d := range parsed {
		definitions = append(definitions, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, definitions)
	testutil.Must(t, err)
	periods := map[membership.AudienceKey]string{"restocked": "20d", "follower": "20d", "by-trait": "7d", "limited": "", "by-event": ""}
	for key, want := range periods {
		if got := capPeriod(set, key); got != want {
			t.Errorf("capPeriod(%s) = %q, want %q", key, got, want)
		}
	}
}
