package lists

import (
	"fmt"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
)

// Trigger is a destination in trigger mode.
type Trigger struct {
	Destination string            `json:"destination"`
	Audience    usher.AudienceKey `json:"audience"`
	Messages    int               `json:"messages" doc:"How many messages the upload causes at most."`
}

// addTriggers lists the triggers that the upload fires. The list gains the added users; an
// audience that depends on it may also gain the removed ones.
func (r *Result) addTriggers(l *list, triggers []Trigger) {
	affected := control.WithDependents(l.definitions, l.key)
	for _, d := range l.definitions {
		if d.Status != audience.Active {
			delete(affected, d.Audience)
		}
	}
	for _, t := range triggers {
		for key := range affected {
			switch {
			case t.Audience != key && t.Audience != usher.AllAudiences:
			case key == l.key:
				t.Messages += r.Added
			default:
				t.Messages += r.Added + r.Removed
			}
		}
		if t.Messages > 0 {
			r.Triggers = append(r.Triggers, t)
			r.Warnings = append(r.Warnings, fmt.Sprintf("this upload fires the trigger %s; messages: up to %d", t.Destination, t.Messages))
		}
	}
}
