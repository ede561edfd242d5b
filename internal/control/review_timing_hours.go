package control

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// CampaignHours says whether a campaign's audience should have its channel's send_during as enter_during.
type CampaignHours struct {
	Channel     string                 `json:"channel"`
	Destination string                 `json:"destination"`
	Audience    membership.AudienceKey `json:"audience"`
	Advice      string                 `json:"advice" enum:"copy,same,own,shared,entity,short" doc:"With copy, make the audience's enter_during equal the channel's send_during. The other values say why not."`
}

// The values of [CampaignHours.Advice].
const (
	hoursCopy   = "copy"
	hoursSame   = "same"   // the audience has them already
	hoursOwn    = "own"    // its author has chosen other hours
	hoursShared = "shared" // they would also delay the audience's other readers
	hoursEntity = "entity" // an entity does not know its owner's zone
	hoursShort  = "short"  // the rule can end before morning
)

// reviewHours compares the affected campaigns with their channels' hours.
func (t *timingReview) reviewHours() {
	moved := make(map[string][]*plannedResource) // the campaigns of each channel whose hours change
	for _, r := range t.resources {
		d := t.after[r.audience()]
		affected := r.edited() || t.affected[r.audience()]
		requested := affected || t.given[r.audience()] != nil
		if r.channel == nil || d == nil || !requested || t.delivery(r) == nil {
			continue
		}
		old, hours := t.hoursBefore(r), t.delivery(r).Hours
		if (old == nil && hours == nil) || schedule.Of(d, t.after, t.now).Is(schedule.Ended) {
			continue
		}
		if !schedule.SameHours(old, hours) {
			moved[r.Channel] = append(moved[r.Channel], r)
		}
		advice := t.adviseHours(r, d, old, hours)
		t.CampaignHours = append(t.CampaignHours, CampaignHours{Channel: r.Channel, Destination: r.Name, Audience: d.Audience, Advice: advice})
		if affected && (advice == hoursCopy || advice == hoursShared) {
			t.checkEntryHours(r, d, hours)
		}
		if affected && advice == hoursShort && d.EnterDuring == nil && d.Linger == 0 { // enter_during has its own warning
			t.warnf(d, "lengthen the rule's window, unless the message is useless by then",
				"destination %s: the rule of %s can end before morning, which cancels a message that waits for the hours of channel %s",
				r.Name, d.Audience, r.Channel)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(moved)) {
		t.warnings = append(t.warnings, audience.Diagnostic{
			Place: t.plan.Documents.resource(KindChannel, name).Place, Note: true,
			Message: fmt.Sprintf("channel %s: the change of its hours applies to the campaigns %s", name, namesOf(moved[name])),
		})
	}
}

// hoursBefore returns the hours that a campaign's channel had before the plan. A new channel's count as unchanged.
func (t *timingReview) hoursBefore(r *plannedResource) *audience.TimeOfDay {
	if stored := specOf(t.plan.channels, r.Channel); stored != nil && r.channel.changed {
		if before := t.kinds.delivery(r.Resource, stored); before != nil {
			return before.Hours
		}
	}
	return t.delivery(r).Hours
}

// specOf returns the document of the resource with a name, or nil.
func specOf(resources []Resource, name string) []byte {
	if i := slices.IndexFunc(resources, func(r Resource) bool { return r.Name == name }); i >= 0 {
		return resources[i].Spec
	}
	return nil
}

func (t *timingReview) adviseHours(r *plannedResource, d *audience.Definition, old, hours *audience.TimeOfDay) string {
	madeForIt := string(d.Audience) == r.Name || d.Followed() != "" // any other may also serve a page or a subscriber
	switch {
	case d.Scope != "":
		return hoursEntity
	case hours != nil && schedule.EndsBeforeMorning(d, hours, t.after, t.idle):
		return hoursShort
	case schedule.SameHours(d.EnterDuring, hours):
		return hoursSame
	case d.EnterDuring != nil && !schedule.SameHours(d.EnterDuring, old):
		return hoursOwn
	case !madeForIt || t.hasOtherReaders(r):
		return hoursShared
	}
	return hoursCopy
}

// hasOtherReaders reports whether a definition or another resource names a campaign's audience.
func (t *timingReview) hasOtherReaders(r *plannedResource) (found bool) {
	for _, d := range t.after {
		audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
			if ref, ok := c.(*audience.Membership); ok && ref.Audience == r.audience() {
				found = true
			}
		})
	}
	return found || slices.ContainsFunc(t.resources, func(other *plannedResource) bool {
		return other != r && (other.audience() == r.audience() || slices.Contains(other.Needs, r.audience()))
	})
}

// checkEntryHours warns of a campaign's audience that has its channel's former hours, or a limit and no hours.
func (t *timingReview) checkEntryHours(r *plannedResource, d *audience.Definition, hours *audience.TimeOfDay) {
	var remedy string
	switch {
	case t.hasOtherReaders(r):
		remedy = "others read this audience too: give the campaign its own, with follow: true, the limit and the channel's hours as enter_during"
	case hours == nil:
		remedy = "remove its enter_during"
	default:
		remedy = "unless a page or a subscriber reads the audience too, give it enter_during: " + string(hours.HoursJSON())
	}
	if d.EnterDuring != nil {
		t.warnf(d, remedy, "destination %s: %s still has the former hours of channel %s", r.Name, d.Audience, r.Channel)
	} else if schedule.IsLimited(d, t.after) && hours.Hours().LongestClosed() > 0 {
		t.warnf(d, remedy, "destination %s: %s limits its entries, but lacks the hours of channel %s: whoever enters and exits at night uses up an entry without a message",
			r.Name, d.Audience, r.Channel)
	}
}

// RepeatableTriggers returns the stored triggers that can send twice when a user's trait timezone changes, because a
// new zone can repeat a day or an hour. Their audience reads the calendar in that zone, and has no max_entries.
func (s *Service) RepeatableTriggers(ctx context.Context) (found []Trigger, err error) {
	_, definitions, err := s.conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	resources, err := s.AllResources(ctx)
	if err != nil {
		return nil, err
	}
	channels := slices.DeleteFunc(slices.Clone(resources), func(r Resource) bool { return r.Kind != KindChannel })
	for _, key := range repeatableAudiences(definitions) {
		for i := range resources {
			r := &resources[i]
			if r.audience() != key && r.audience() != "" {
				continue
			}
			if delivery := s.kinds.delivery(r, specOf(channels, r.Channel)); delivery != nil && delivery.Trigger {
				found = append(found, Trigger{Destination: r.Name, Audience: key})
			}
		}
	}
	return found, nil
}

func repeatableAudiences(definitions []*audience.Definition) (found []membership.AudienceKey) {
	var zoned []membership.AudienceKey
	for _, d := range definitions {
		if d.IsDeclaration() || d.Scope != "" {
			continue
		}
		audience.Walk(d.When, func(c audience.Condition) {
			if slices.ContainsFunc(audience.TraitsRead(c), func(read audience.TraitRead) bool { return read.Zone.Trait == "timezone" }) {
				zoned = append(zoned, d.Audience)
			}
		})
	}
	all, dependent := byKey(definitions), WithDependents(definitions, zoned...)
	for _, d := range definitions {
		limited := d.MaxEntries != nil || slices.ContainsFunc(campaign.Originals(d, all), limitsEntries)
		if dependent[d.Audience] && d.IsAudience() && !limited {
			found = append(found, d.Audience)
		}
	}
	return found
}
