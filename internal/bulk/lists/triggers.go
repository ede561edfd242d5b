package lists

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

// Trigger is a destination in trigger mode.
type Trigger struct {
	Destination string            `json:"destination"`
	Audience    usher.AudienceKey `json:"audience"`
	Messages    int               `json:"messages" doc:"How many messages the upload causes at most."`
}

func storedTriggers(ctx context.Context, svc *control.Service) (triggers []Trigger, err error) {
	destinations, err := svc.Resources(ctx, catalog.Kind)
	for i := range destinations {
		d := &destinations[i]
		if cfg, err := catalog.Parse(d.Name, d.Spec); err == nil && cfg.Mode == preset.Trigger { // an invalid one sends nothing
			triggers = append(triggers, Trigger{Destination: d.Name, Audience: cfg.Audience})
		}
	}
	return triggers, err
}

// addTriggers lists the triggers that the upload fires. An audience that includes the list
// may gain the added users, and one that excludes it the removed ones.
func (r *Result) addTriggers(l *list, triggers []Trigger) {
	affected := control.WithDependents(l.definitions, l.key)
	conditions := make(map[usher.AudienceKey]audience.Condition)
	for _, d := range l.definitions {
		conditions[d.Audience] = d.When
		if d.Status != audience.Active {
			delete(affected, d.Audience)
		}
	}
	for _, t := range triggers {
		for key := range affected {
			if t.Audience != key && (t.Audience != usher.AllAudiences || l.entity != "") {
				continue
			}
			needs := make(map[audience.Membership]bool)
			addMemberships(needs, conditions, &audience.Membership{Audience: key}, false)
			if needs[audience.Membership{Audience: l.key}] {
				t.Messages += r.Added
			}
			if needs[audience.Membership{Audience: l.key, NotMember: true}] {
				t.Messages += r.Removed
			}
		}
		if t.Messages > 0 {
			r.Triggers = append(r.Triggers, t)
			r.Warnings = append(r.Warnings, fmt.Sprintf("this upload fires the trigger %s; messages: up to %d", t.Destination, t.Messages))
		}
	}
}

// addMemberships collects the memberships and non-memberships that help to satisfy c, also through other audiences.
func addMemberships(found map[audience.Membership]bool, conditions map[usher.AudienceKey]audience.Condition, c audience.Condition, negated bool) {
	switch c := c.(type) {
	case nil: // a new list
		return
	case *audience.Membership:
		if m := (audience.Membership{Audience: c.Audience, NotMember: negated != c.NotMember}); !found[m] {
			found[m] = true
			addMemberships(found, conditions, conditions[c.Audience], m.NotMember)
		}
	case *audience.Not:
		negated = !negated
	case *audience.Group:
		negated = negated != (c.Kind == audience.None)
	}
	for _, inner := range c.Inner() {
		addMemberships(found, conditions, inner, negated)
	}
}
