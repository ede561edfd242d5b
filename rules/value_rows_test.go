package rules

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestJudgeSuggestsSome(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		"{all: [{trait: cards.type, eq: credit}, {trait: cards.status, eq: overdue}, {trait: cards.limit, gt: 1}]}": "cards with some: {type: ..., status: ...}",
		"{event: A, where: {order.items.sku: x, order.items.price: {gt: 5}}}":                                       "order.items with some: {sku: ..., price: ...}",
		"{trait: orders, some: {items.sku: x, items.price: 5}}":                                                     "items with some: {sku: ..., price: ...}",
		"{trait: cards, some: {type: credit, status: overdue}}":                                                     "",
		"{any: [{trait: cards.type, eq: credit}, {trait: cards.status, eq: overdue}]}":                              "",
		"{all: [{trait: cards.type, eq: credit}, {trait: cards.status, neq: overdue}]}":                             "",
		"{all: [{trait: address.city, eq: Oslo}, {trait: address.country, eq: NO}]}":                                "",
		"{event: A, where: {context.campaign.source: mail, context.campaign.name: x, context.device.type: phone}}":  "",
	} {
		defs, err := Parse("a.yaml", []byte("audience: a\nwhen: "+when))
		if err != nil {
			t.Fatal(err)
		}
		found := Judge(defs, audience.SessionIdle)
		if want == "" && len(found) > 0 || want != "" && (len(found) != 1 || !found[0].Note || !strings.HasSuffix(found[0].Remedy, want)) {
			t.Errorf("%s: got %v, want a note that ends with %q", when, found, want)
		}
	}
}
