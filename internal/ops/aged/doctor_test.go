package aged_test

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/report/doctor"
)

func TestShopHasNoFindings(t *testing.T) {
	t.Parallel()
	in := agedtest.Start(t, agedtest.Config{Definitions: `- {audience: spent, when: {sum: revenue, of: Order Completed, within: 7d, gte: 100}}`})
	findings := doctor.NewSite(in.Node.Control()).Examine(t.Context())
	for _, f := range findings {
		if f.Severity != bus.Fine || strings.Contains(f.Found, "the latest 0 events") {
			t.Errorf("got %+v, want a check that has read events and is fine", f)
		}
	}
	if len(findings) != 2 {
		t.Errorf("got %+v, want one finding about the definitions and one about the events", findings)
	}
}
