package main

import (
	"context"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/rules/membership"
)

// gapsShown bounds the incomplete conditions that a command lists.
const gapsShown = 10

// sayHistory reports the incomplete history of one definition, or of all for an empty key.
func sayHistory(ctx context.Context, term *terminal, conn *bus.Conn, key membership.AudienceKey) {
	h, err := history.Load(ctx, conn)
	if err != nil {
		term.say("note: the completeness of history is unknown: %v", err)
		return
	}
	keys := []membership.AudienceKey{key}
	if key == "" {
		keys = h.Keys()
	}
	sayGaps(term, h.Gaps(conn.Now(), keys...))
}

// sayGaps lists incomplete conditions, first those that admit users.
func sayGaps(term *terminal, gaps []history.Condition) {
	shown := 0
	for _, severity := range []string{"warning", "note"} {
		for i := range gaps {
			if g := &gaps[i]; g.Admits == (severity == "warning") && shown < gapsShown {
				term.say("%s: %s: %s\n  %s", severity, g.Key, g.Problem, g.Remedy)
				shown++
			}
		}
	}
	if len(gaps) > shown {
		term.say("%s with incomplete history: `usher doctor --all` lists them", count(len(gaps)-shown, "more condition"))
	}
}

// reviewHistory reports a plan's incomplete history, and returns the audiences that would
// wrongly include users.
func reviewHistory(ctx context.Context, term *terminal, svc *control.Service, plan *control.Plan) []membership.AudienceKey {
	gaps, err := svc.Gaps(ctx, plan)
	if err != nil && ctx.Err() == nil {
		term.say("note: the completeness of history is unknown: %v", err)
	}
	sayGaps(term, gaps)
	var admitting []membership.AudienceKey
	for i := range gaps {
		if gaps[i].Admits {
			admitting = append(admitting, gaps[i].Key)
		}
	}
	return slices.Compact(admitting)
}
