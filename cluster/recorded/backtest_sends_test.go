package recorded

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestSendsCountWhatATriggerWouldSend(t *testing.T) {
	t.Parallel()
	entry := func(key membership.UserKey, minute int64) membership.Transition {
		at := membership.Position{At: minute * time.Minute.Milliseconds()}
		return membership.Transition{Kind: membership.Entered, Key: key, Cause: membership.CauseEvent, Position: at}
	}
	exit, imported, edited, order := entry("ann", 1), entry("ann", 2), entry("ann", 3), entry("order:1", 0)
	exit.Kind = membership.Exited
	imported.Imported = true
	edited.Cause = membership.CauseRuleChanged
	order.Scope = "order"
	for name, c := range map[string]struct {
		limit       int // in an hour
		transitions []membership.Transition
		want        Sends
	}{
		"only new entries": {0, []membership.Transition{exit, imported, edited}, Sends{}},
		"without a limit": {
			0, []membership.Transition{entry("ann", 0), entry("ben", 0), entry("ann", 1), entry("ann", 2), entry("ben", 30)},
			Sends{Messages: 5, Recipients: 2, Most: 3, Repeated: 1},
		},
		"a skipped entry takes no slot": {
			1, []membership.Transition{entry("ann", 0), entry("ann", 59), entry("ann", 60)},
			Sends{Messages: 2, Recipients: 1, Most: 2, Limited: 1},
		},
		"an earlier message takes a slot": {1, []membership.Transition{entry("ann", -1), entry("ann", 0)}, Sends{Limited: 1}},
		"entities have no limit":          {1, []membership.Transition{order, order}, Sends{Messages: 2, Recipients: 1, Most: 2, Repeated: 1}},
	} {
		counter := sendCounter{limit: c.limit, within: time.Hour, byKey: make(map[membership.UserKey]*recipient)}
		for _, transition := range c.transitions {
			counter.observe(&membership.Published{Transition: transition})
		}
		if counter.Sends != c.want {
			t.Errorf("%s: got %+v, want %+v", name, counter.Sends, c.want)
		}
	}
}
