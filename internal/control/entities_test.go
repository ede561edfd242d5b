package control

import (
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestEditedEntityWarnsOnceOfEachMissingEvent(t *testing.T) {
	t.Parallel()
	all, err := audience.Parse("a.yaml", []byte(`
entity: account
id: account
events: [Task Due]
---
audience: team
scope: account
when:
  all:
    - {event: Task Done, within: 1d}
    - {event: Seat Added, within: 1d}
    - {event: Task Done, count: 5, within: 7d}
`))
	testutil.Must(t, err)
	if got := scopeWarnings(all[:1], byKey(all)); len(got) != 2 || got[0].Nearest != "" {
		t.Errorf("got %d warnings, want one for each of the two events, and no guess at a typo:\n%v", len(got), got)
	}
}
