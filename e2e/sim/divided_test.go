package sim

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestDividedVisit merges a user by a backdated call that splits their session. The engine knows only the
// session's start and end (rule 17), so it ends the transferred part earlier than the auditor, which has
// every event. The auditor must report no difference.
func TestDividedVisit(t *testing.T) {
	const minute = 60_000
	defs, err := audience.Parse("visit", []byte(`[{audience: bought, when: {event: Bought}},
{audience: just, when: {event: Began, within: 30m}}]`))
	if err != nil {
		t.Fatal(err)
	}
	c := &twinCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	source := generate.New(0, 0)
	c.change(source, 1, versioned)
	for _, m := range []struct {
		at   int64
		body string
	}{
		{0, `"event":"Began","userId":"guest"`},
		{27, `"type":"identify","userId":"guest","previousId":"ada"`},
		{28, fmt.Sprintf(`"type":"identify","userId":"ada","previousId":"guest","timestamp":%d`, start+21*minute)},
		{35, `"event":"Bought","userId":"ada"`},
	} {
		c.now = start + m.at*minute
		c.add(source, audit.Message{Kind: subject.KindEvents, Payload: []byte("{" + m.body + "}")})
	}
	diffs, verdict, err := c.compare(0)
	if err != nil || len(diffs) > 0 {
		t.Errorf("%v\n%s", err, lines(diffs))
	}
	causes := make(map[string]membership.Cause)
	for _, e := range verdict.Transitions {
		causes[fmt.Sprintf("%s %s %s", e.Key, e.Kind, e.Audience)] = e.Cause
	}
	if causes["ada entered bought"] != membership.CauseEvent || causes["ada exited just"] != membership.CauseWindow {
		t.Errorf("by the whole list she bought in a visit that had begun, and left the other audience amid it: got %v", causes)
	}
}
