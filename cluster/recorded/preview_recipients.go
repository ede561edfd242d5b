package recorded

import (
	"cmp"
	"context"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/base/dotpath"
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
}

func (f *Forecast) addRecipients(r Recipients) {
	i := slices.IndexFunc(f.Recipients, func(other Recipients) bool { return other.Audience == r.Audience })
	if i < 0 {
		f.Recipients = append(f.Recipients, r)
		return
	}
	f.Recipients[i].People += r.People
	f.Recipients[i].WithoutZone += r.WithoutZone
}

// hasRecipients reports whether the forecast has the [Recipients] of a draft.
func (v *Preview) hasRecipients(d *audience.Definition) bool {
	return d.IsAudience() && (d.Announces() || d.EnterDuring != nil || v.Reachable != nil)
}

// countRecipients must be a run's last step, because it may change the rules once more.
func (v *Preview) countRecipients(ctx context.Context, r *ruleChanger) (err error) {
	if !slices.ContainsFunc(v.drafts, v.hasRecipients) {
		return nil
	}
	if v.opened == nil {
		if v.opened, err = v.openedRules(ctx); err != nil {
			return err
		}
	}
	if v.opened != v.next {
		if err := v.replace(r, r.withRows(v.opened)); err != nil {
			return err
		}
	}
	for _, d := range v.drafts {
		if v.hasRecipients(d) {
			v.forecast.addRecipients(v.recipientsOf(d, r))
		}
	}
	return nil
}

// openedRules returns the drafted rule set as if every future schedule had begun, and all hours were open. It has
// the same conditions, so activating it needs no backfill.
func (v *Preview) openedRules(ctx context.Context) (*rules.RuleSet, error) {
	definitions, differs := slices.Clone(v.definitions), false
	for i, d := range definitions {
		start, _ := d.Schedule.Bounds()
		future := start > v.forecast.At
		if !future && d.EnterDuring == nil {
			continue
		}
		opened := *d.Definition
		opened.EnterDuring = nil
		if future {
			opened.Schedule = nil
		}
		definitions[i].Definition, differs = &opened, true
	}
	if !differs {
		return v.next, nil
	}
	return v.installation.compileBound(ctx, v.next.Revision()+1, definitions)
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
