package aged_test

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/report/doctor"
)

// TestShopHasNoFindings first completes the shop's entity, which lacks created_by so that 0.3.0 can run it too.
func TestShopHasNoFindings(t *testing.T) {
	t.Parallel()
	in := agedtest.Start(t, agedtest.Config{Definitions: `- {audience: spent, when: {sum: revenue, of: Order Completed, within: 7d, gte: 100}}`})
	site := doctor.NewSite(in.Node.Control())
	if got := site.Examine(t.Context()); len(got) != 2 || !strings.Contains(got[0].Remedy, "created_by") || got[1].Severity != bus.Fine {
		t.Errorf("got %+v, want only the warning that the order needs created_by", got)
	}
	in.Apply(`{entity: order, id: order_id, events: [Order Completed], owned: true, created_by: [Order Completed]}`)
	findings := site.Examine(t.Context())
	for _, f := range findings {
		if f.Severity != bus.Fine || strings.Contains(f.Found, "the latest 0 events") {
			t.Errorf("got %+v, want a check that has read events and is fine", f)
		}
	}
	if len(findings) != 2 {
		t.Errorf("got %+v, want one finding about the definitions and one about the events", findings)
	}
}
