package backtest

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestDefaultBudgetBindsOnlyAudiencesThatFlap(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		entries int
		away    time.Duration // between an exit and the next entry
		budget  Budget
		warns   bool
	}{
		{"a checkout a day", 50, 24 * time.Hour, Budget{Rate: 0.1}, false},
		{"the same under --budget", 50, 24 * time.Hour, Budget{Rate: 0.1, Explicit: true}, true},
		{"flapping", 50, time.Minute, Budget{Rate: 0.1}, true},
		{"flapping within the budget", 50, time.Minute, Budget{Rate: 1}, false},
		{"a few quick returns", flapsMin, time.Minute, Budget{Rate: 0.1}, false},
	} {
		var counted churn
		var p membership.Published
		p.Key = "u"
		for range c.entries {
			p.Kind = membership.Entered
			counted.add(&p)
			p.Kind = membership.Exited
			counted.add(&p)
			p.Position.At += c.away.Milliseconds()
		}
		got := counted.overBudget(&audience.Definition{Audience: "a"}, 4*c.entries, c.budget)
		if (len(got) > 0) != c.warns {
			t.Errorf("%s: got %v, want a warning: %t", c.name, got, c.warns)
		}
	}
}
