package history

import (
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestHistoryBeginsWithTheCopies(t *testing.T) {
	t.Parallel()
	h := fresh(t)
	for _, c := range []struct {
		onDay          int64
		events, counts string
		since          int64
	}{
		{100, "[Task A]", "Task A", 100},         // a user's condition would start on day 97
		{101, "[Task A]", "Task A, Task A", 100}, // the same condition
		{102, `["Task *"]`, "Task A", 100},
		{110, `["Task *"]`, "Task B", 107}, // the retention limits it
		{111, `["Task *"]`, "Task B, C", 108},
		{112, `["Task *", C]`, "Task B, C", 112}, // only the entity changes
		{113, `["Task *", C]`, "C", 112},
	} {
		h = apply(t, h, c.onDay, "- {entity: e, id: i, events: "+c.events+"}\n- {audience: a, scope: e, when: {event: ["+c.counts+"], within: 90d}}")
		gaps := h.Gaps(time.UnixMilli(c.onDay*day), audience.EntityKey("e"))
		if len(gaps) != 1 || gaps[0].Since.UnixMilli() != c.since*day || !strings.Contains(gaps[0].Remedy, "import --entity e") {
			t.Errorf("day %d: got %+v, want history since day %d", c.onDay, gaps, c.since)
		}
	}
}
