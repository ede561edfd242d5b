package schedule

import (
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Campaign is a destination on a channel.
type Campaign struct {
	Name, Channel string
	Place         audience.Place // of the warnings about it
	Audience      membership.AudienceKey
	Require       membership.AudienceKey // may be empty
	DefaultMaxAge time.Duration          // its max_age if that equals the default, or else 0
	StatesMaxAge  bool                   // its author wrote the max_age
	Hours         *audience.TimeOfDay    // its channel's send_during, or nil
}

// endlessMaxAge is the max_age that is advised for an announcement without an end.
const endlessMaxAge = 3 * 24 * time.Hour

// MaxAgeWarnings warns of the campaigns whose default max_age ends before their announcement does. Each person enters
// only once, so nothing replaces an expired message.
func MaxAgeWarnings(campaigns []Campaign, all Definitions, now int64) audience.Diagnostics {
	var c checker
	for _, sender := range campaigns {
		d := all[sender.Audience]
		chosen := sender.StatesMaxAge || sender.DefaultMaxAge == 0
		if chosen || d == nil || !IsActive(d, all) || !isAnnounced(d, all) {
			continue
		}
		status := Of(d, all, now)
		needed := millis(endlessMaxAge)
		if status.End != 0 {
			hour := millis(time.Hour)
			length := audience.Millis(status.End - status.Start)
			needed = min((length+hour-1)/hour*hour, audience.DurationMax)
		}
		if status.Is(Ended) || needed <= millis(sender.DefaultMaxAge) {
			continue
		}
		c.warnf(sender.Place, fmt.Sprintf("add max_age: %s to the destination", needed),
			"destination %s has the default max_age of %s: whoever cannot be reached in that time, as in an outage or before they sign in, never gets the announcement",
			sender.Name, millis(sender.DefaultMaxAge))
	}
	return c.found
}

// isAnnounced reports whether an audience is an announcement, or follows one at once. A follower that waits, or asks
// for events of its own, is a reminder, which should not be sent days late.
func isAnnounced(d *audience.Definition, all Definitions) bool {
	for _, one := range append([]*audience.Definition{d}, campaign.Originals(d, all)...) {
		if one.Announces() {
			return true
		}
		reminds := one.HoldFor > 0
		audience.Walk(one.When, func(c audience.Condition) { reminds = reminds || len(c.Events()) > 0 })
		if reminds {
			return false
		}
	}
	return false
}

// SeriesWarnings warns of two reminders that one night can bring together. If Ann fills her cart at 22:00, those after
// one hour and after four are both sent at 09:00.
func SeriesWarnings(campaigns []Campaign, all Definitions) audience.Diagnostics {
	var c checker
	for _, steps := range seriesOf(campaigns, all) {
		for _, later := range steps {
			i := slices.IndexFunc(steps, func(earlier step) bool { return earlier.canMeet(later, all) })
			if i < 0 {
				continue
			}
			earlier := steps[i]
			remedy := fmt.Sprintf("let the waits differ by at least %s", earlier.night)
			if later.rule.Scope == "" { // an entity's enter_during cannot read its owner's zone
				remedy += ", or let each step follow the previous one: see docs/reference/recipes.md#a-series"
			}
			c.warnf(later.Place, remedy,
				"destinations %s and %s can reach a person together: they have the same rule and waits %s apart, but the sending hours close for up to %s",
				earlier.Name, later.Name, later.rule.HoldFor-earlier.rule.HoldFor, earlier.night)
		}
	}
	return c.found
}

// step is one campaign of a series.
type step struct {
	*Campaign
	rule  *audience.Definition
	night audience.Millis // the longest time for which its hours delay a message
}

// seriesOf groups the active campaigns that send to the same people on the same channel.
func seriesOf(campaigns []Campaign, all Definitions) (series [][]step) {
	type recipients struct{ channel, scope, rule, require string }
	index := make(map[recipients]int)
	for i := range campaigns {
		c := &campaigns[i]
		d := all[c.Audience]
		if d == nil || !IsActive(d, all) {
			continue
		}
		key := recipients{channel: c.Channel, scope: d.Scope, rule: audience.CanonicalCondition(d.When), require: string(c.Require)}
		at, ok := index[key]
		if !ok {
			at = len(series)
			index[key] = at
			series = append(series, nil)
		}
		night := max(longestClosed(d.EnterDuring), longestClosed(c.Hours))
		series[at] = append(series[at], step{Campaign: c, rule: d, night: night})
	}
	return series
}

func longestClosed(hours *audience.TimeOfDay) audience.Millis {
	if hours == nil {
		return 0
	}
	return millis(hours.Hours().LongestClosed())
}

// canMeet reports whether a step's message can still wait for the morning when a later step's is due.
func (s step) canMeet(later step, all Definitions) bool {
	apart := later.rule.HoldFor - s.rule.HoldFor
	if apart <= 0 || apart >= s.night {
		return false
	}
	a, b := Of(s.rule, all, 0), Of(later.rule, all, 0)
	return a == nil || b == nil || max(a.Start, b.Start) < min(a.end(), b.end())
}
