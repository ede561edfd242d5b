package console

import (
	"context"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// capPeriodMin is the shortest period of the frequency cap that the console adds to a campaign: one week.
const capPeriodMin audience.Millis = 7 * 86_400_000

// plannedCapPeriod is [capPeriod] for an audience of a plan. all are the definitions after that plan.
func (con *Console) plannedCapPeriod(ctx context.Context, plan *control.Plan, all control.Definitions, key membership.AudienceKey) (string, error) {
	isModel := func(d *audience.Definition) bool { return d.Model != nil }
	if !slices.ContainsFunc(slices.Collect(maps.Values(all)), isModel) { // which spares the compilation
		return "", nil
	}
	set, err := con.node.Conn().Definitions().Planned(ctx, &plan.Definitions)
	if err != nil {
		return "", err
	}
	return capPeriod(set, key), nil
}

// capPeriod returns the period of the frequency cap without which an audience cannot have a trigger, because loads can
// make a user enter it again and again. It is "" if the audience needs none.
//
// A cap only postpones an entry. If Ann's view counts for 30 days and the cap lasts 7, stock that flaps sends her a
// message each week. So the period covers the windows of the ids.
func capPeriod(set *rules.RuleSet, key membership.AudienceKey) string {
	rows := campaign.NewRowRules(set)
	if rows.Repeats(key) == "" {
		return ""
	}
	period := capPeriodMin
	for _, read := range rows.Deciding(key) {
		if events, ok := read.ID.Of.(*audience.Aggregate); ok {
			period = max(period, events.Within.Last)
		}
	}
	return period.String()
}
