package importer

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestImportIsRefusedOnlyForConditionsWithAnUnlistedColumn(t *testing.T) {
	t.Parallel()
	set := compile(t, 1, `- {model: product, id: product_id}
- {audience: fans, when: {all: [{event: Viewed, where: {product_id.brnad: Acme}, within: 9d}, {event: Ordered, where: {product_id.brand: Acme}, within: 9d}]}}
- {attribute: margin, value: {sum: product_id.margin, of: Returned, within: 9d}}
- {audience: wished, when: {model: product, id: {last: product_id, of: Wished, within: 9d}, where: {in_stock: true}}}
`).WithColumns(map[string][]string{"product": {"brand"}}).WithRows(nil)
	for event, want := range map[string]string{
		"Viewed":   "fans reads brnad of model product",
		"Returned": "attribute:margin reads margin of model product",
		"Ordered":  "",
		"Wished":   "", // the import stores only its id
	} {
		b, err := NewBatch(newOffline(t, set), time.UnixMilli(cutoff), Options{})
		testutil.Must(t, err)
		t.Cleanup(b.Close)
		const format = `{"userId":"ann","event":%q,"timestamp":%q,"properties":{"product_id":"boot"}}`
		testutil.Must(t, b.Add(fmt.Appendf(nil, format, event, membership.FormatTime(cutoff-day))))
		got := ""
		if refusal, refused := errors.AsType[*Refusal](b.checkColumns()); refused {
			got, _, _ = strings.Cut(refusal.Problem, ",")
		}
		if got != want {
			t.Errorf("%s: got the refusal %q, want %q", event, got, want)
		}
	}
}
