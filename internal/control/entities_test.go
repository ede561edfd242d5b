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
events: [Other]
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
	if got := scopeWarnings(all[:1], byKey(all)); len(got) != 2 {
		t.Errorf("got %d warnings, want one for each of the two events:\n%v", len(got), got)
	}
}
