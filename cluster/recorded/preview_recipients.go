package recorded

import (
	"cmp"
	"context"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/base/dotpath"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Recipients counts the users who qualify for a draft's audience now, whatever its start and its hours. That includes
// those who still wait for hold_for, but nobody who has had an announcement.
type Recipients struct {
	Audience membership.AudienceKey `json:"audience"`
	People   int                    `json:"people"`
	// WithoutZone is how many of them have no usable time zone, and so get Zone. Zone is empty unless a trait names
	// the zone of the hours.
	WithoutZone int    `json:"withoutZone,omitempty"`
	Zone        string `json:"zone,omitempty"`
	// AwaitHours is how many users would enter now but for enter_during: the draft's, or that of an audience that it
	// reads. It includes those whom a channel cannot reach.
	AwaitHours int `json:"awaitHours,omitempty" doc:"How many would enter now but for enter_during: the draft's, or that of an audience that it reads."`
}

func (f *Forecast) addRecipients(r Recipients) {
	i := slices.IndexFunc(f.Recipients, func(other Recipients) bool { return other.Audience == r.Audience })
	if i < 0 {
		f.Recipients = append(f.Recipients, r)
		return
	}
	f.Recipients[i].People += r.People
	f.Recipients[i].WithoutZone += r.WithoutZone
	f.Recipients[i].AwaitHours += r.AwaitHours
}

// hasRecipients reports whether the forecast has the [Recipients] of a draft.
func (v *Preview) hasRecipients(d *audience.Definition) bool {
	if !d.IsAudience() {
		return false
	}
	followsHours := slices.ContainsFunc(campaign.Originals(d, v.history.current), hasHours)
	return d.Announces() || hasHours(d) || followsHours || v.Reachable != nil
}

func hasHours(d *audience.Definition) bool { return d.EnterDuring != nil }

// countRecipients must be a run's last step, because it may change the rules twice more. It first opens the hours
// alone, so that somebody who also waits for a start does not count as waiting for the hours.
func (v *Preview) countRecipients(ctx context.Context, r *ruleChanger) (err error) {
	if !slices.ContainsFunc(v.drafts, v.hasRecipients) {
		return nil
	}
	if v.opened == nil {
		if v.opened, err = v.openRules(ctx); err != nil {
			return err
		}
	}
	awaitHours := make(map[membership.AudienceKey]int)
	v.admitted = awaitHours
	err = v.advance(r, v.opened.hours)
	v.admitted = nil
	if err != nil {
		return err
	}
	if err := v.advance(r, v.opened.starts); err != nil {
		return err
	}
	for _, d := range v.drafts {
		if v.hasRecipients(d) {
			count := v.recipientsOf(d, r)
			count.AwaitHours = awaitHours[d.Audience]
			v.forecast.addRecipients(count)
		}
	}
	return nil
}

// advance activates a rule set, unless the run already has it.
func (v *Preview) advance(r *ruleChanger, set *rules.RuleSet) error {
	if set.Revision() == r.run.Rules().Revision() {
		return nil
	}
	return v.replace(r, r.withRows(set))
}

// openedRules are the drafted rule set without its timing. They have the same conditions, so activating them needs no
// backfill.
type openedRules struct {
	hours  *rules.RuleSet // as if all hours were open
	starts *rules.RuleSet // as if every future schedule had begun too
}

func (v *Preview) openRules(ctx context.Context) (*openedRules, error) {
	definitions := v.definitions
	// revise edits the definitions that are closed. If none is, it returns the previous rule set.
	revise := func(previous *rules.RuleSet, closed func(*audience.Definition) bool, open func(*audience.Definition)) (*rules.RuleSet, error) {
		differs := false
		definitions = slices.Clone(definitions)
		for i, d := range definitions {
			if closed(d.Definition) {
				opened := *d.Definition
				open(&opened)
				definitions[i].Definition, differs = &opened, true
			}
		}
		if !differs {
			return previous, nil
		}
		return v.installation.compileBound(ctx, previous.Revision()+1, definitions)
	}
	hours, err := revise(v.next, hasHours, func(d *audience.Definition) { d.EnterDuring = nil })
	if err != nil {
		return nil, err
	}
	starts, err := revise(hours, v.startsLater, func(d *audience.Definition) { d.Schedule = nil })
	if err != nil {
		return nil, err
	}
	return &openedRules{hours: hours, starts: starts}, nil
}

func (v *Preview) startsLater(d *audience.Definition) bool {
	start, _ := d.Schedule.Bounds()
	return start > v.forecast.At
}

func (v *Preview) recipientsOf(d *audience.Definition, r *ruleChanger) Recipients {
	count, now := Recipients{Audience: d.Audience}, v.forecast.At
	ofUsers := d.Scope == "" // an entity's owner may be in another partition
	hours := cmp.Or(v.Hours, d.EnterDuring)
	if ofUsers && hours != nil && hours.ZoneTrait != "" {
		count.Zone = cmp.Or(hours.Zone, "UTC")
	}
	var zones audience.Zones
	r.run.Sessions(func(s *session.Session) {
		if !qualifies(s, d.Audience) || (ofUsers && v.Reachable != nil && !v.Reachable(s, now)) {
			return
		}
		count.People++
		if count.Zone == "" {
			return
		}
		if name, _ := dotpath.Lookup(s.UserTraits(now).Map(), hours.ZoneTrait).(string); zones.Find(name) == nil {
			count.WithoutZone++
		}
	})
	return count
}

func qualifies(s *session.Session, key membership.AudienceKey) bool {
	isMember := slices.ContainsFunc(s.Memberships(), func(m membership.Transition) bool { return m.Audience == key })
	return isMember || slices.Contains(s.DelayedEntries(), key)
}
