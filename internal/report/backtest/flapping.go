package backtest

import (
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// flapTimeMax is the longest time between an exit and an entry that undoes it.
	flapTimeMax = 10 * time.Minute
	// An audience flaps if at least flapsMin of its entries, and one in flapShare, undo an exit.
	flapsMin, flapShare = 10, 4
)

// Budget is the greatest number of transitions per event that one audience may have.
type Budget struct {
	Rate float64
	// Explicit is set if the user chose it. Otherwise it binds only audiences that flap: one that follows a common
	// event, such as an open checkout, needs its transitions.
	Explicit bool
}

// churn counts the transitions of one audience.
type churn struct {
	entries, exits int
	flaps          int                          // entries that undo an exit
	exitedAt       map[membership.UserKey]int64 // of the keys whose latest transition is an exit
}

func (c *churn) add(p *membership.Published) {
	if p.Kind == membership.Exited {
		c.exits++
		if c.exitedAt == nil {
			c.exitedAt = make(map[membership.UserKey]int64)
		}
		c.exitedAt[membership.UserKey(strings.Clone(string(p.Key)))] = p.Position.At // the key may share its line's memory
		return
	}
	c.entries++
	if at, exited := c.exitedAt[p.Key]; exited && p.Position.At-at <= flapTimeMax.Milliseconds() {
		c.flaps++
	}
	delete(c.exitedAt, p.Key)
}

func (c *churn) transitions() int { return c.entries + c.exits }

func (c *churn) flapping() bool { return c.flaps >= flapsMin && c.flaps*flapShare >= c.entries }

// overBudget returns a warning if an audience has too many transitions for a number of events.
func (c *churn) overBudget(d *audience.Definition, events int, budget Budget) audience.Diagnostics {
	rate := float64(c.transitions()) / float64(max(events, 1))
	if rate <= budget.Rate || (!budget.Explicit && !c.flapping()) {
		return nil
	}
	over := fmt.Sprintf("%d events", events)
	if events == 1 {
		over = "1 event"
	}
	found := audience.Diagnostic{
		Place: d.Place, Remedy: "narrow the rule, or raise --budget",
		Message: fmt.Sprintf("audience %q would have %.3g transitions per event (%d over %s): the budget is %g",
			d.Audience, rate, c.transitions(), over, budget.Rate),
	}
	if c.flapping() {
		found.Remedy = fmt.Sprintf("%d of %d entries come within %.0f minutes of an exit: add linger:, cooldown: or a wider window, or raise --budget",
			c.flaps, c.entries, flapTimeMax.Minutes())
	}
	return audience.Diagnostics{found}
}
