package rules

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestImportSample(t *testing.T) {
	t.Parallel()
	defs, err := Parse("test.yaml", []byte(`audience: a
when:
  all:
    - {event: Order, where: {coupon.code: x}, within: lifetime}
    - {sum: products.price, of: Order, within: 2d, gte: 1000}
    - {last: plan, of: Order, within: lifetime, eq: pro}
    - {event: [Order, Refund], where: "properties.reason == 'late'", within: lifetime}
    - {event: Other, where: {unseen: 1}, within: lifetime}
    - {trait: tier, eq: gold}
`))
	if err != nil {
		t.Fatal(err)
	}
	set, err := Compile(1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	if err != nil {
		t.Fatal(err)
	}
	paths := []string{ // sessions read the context, path, referrer and url
		"context.active", "context.campaign.content", "context.campaign.medium", "context.campaign.name", "context.campaign.source", "context.campaign.term",
		"context.device.type", "context.page.path", "context.page.referrer", "context.page.url", "context.sessionId",
		"coupon.code", "path", "plan", "products.price", "reason", "referrer", "tier", "unseen", "url",
	}
	if got := set.ReadPaths(); !slices.Equal(got, paths) {
		t.Errorf("paths: got %v, want %v", got, paths)
	}
	var ids []uint64
	for _, l := range set.Lookbacks() {
		ids = append(ids, l.ID)
	}
	const now = 10 * 24 * 60 * 60 * 1000
	s := set.NewImportSample(ids, now)
	add := func(name string, at int64, properties string) {
		s.Add(audience.Track, name, at, fmt.Sprintf(`{"event":%q,"properties":{%s}}`, name, properties))
	}
	add("Refund", now, `"reason":"late"`)
	add("Order", now, `"products":[{"price":"1,5"}]`)
	add("Order", now, `"products":[{"price":5}]`)
	for range importSampleMax {
		add("Order", 1, `"plan":"free"`)
	}
	add("Order", 1, `"coupon":{"code":"x"}`) // after the sample
	var counts []string
	for _, c := range s.Conditions() {
		counts = append(counts, fmt.Sprint(c.Matched, "/", c.Sampled))
	}
	if slices.Sort(counts); !slices.Equal(counts, []string{"0/0", "0/10000", "1/10000", "1/2", "9998/10000"}) {
		t.Errorf("got %+v", s.Conditions())
	}
	if got := s.Missing(); len(got) != 1 || got[0].Events.Name != "Order" || got[0].Path != "reason" || !slices.Equal(got[0].Present, []string{"plan", "products"}) {
		t.Errorf("missing: got %+v", got)
	}
}
