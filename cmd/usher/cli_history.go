package main

import (
	"context"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

// gapsShown bounds the warnings about history, of one kind, that a command lists.
const gapsShown = 10

// sayHistory reports the incomplete history of one definition, or of all for an empty key.
func sayHistory(ctx context.Context, term *terminal, conn *bus.Conn, key membership.AudienceKey) {
	gaps, err := admin.Gaps(ctx, conn, key)
	if err != nil {
		sayHistoryUnknown(term, err.Error())
	}
	sayGaps(term, gaps)
}

// sayHistoryUnknown reports why the history could not be read, unless the reason is empty.
func sayHistoryUnknown(term *terminal, reason string) {
	if reason != "" {
		term.say("note: the completeness of history is unknown: %s", reason)
	}
}

// sayGaps reports the definitions that have incomplete conditions, with their dates.
func sayGaps(term *terminal, gaps []history.Condition) {
	const detailBreak = "\n           " // deeper than the definitions
	summaries := history.Summarize(gaps)
	var shown []advice
	for _, s := range summaries {
		text := oneLine(s.Problem)
		if term.verbose {
			text += detailBreak + strings.Join(s.Details, detailBreak)
		} else if len(shown) == gapsShown {
			break
		}
		shown = append(shown, advice{note: !s.Admits, about: string(s.Key), text: text, remedy: strings.Join(s.Remedies, "\n  ")})
	}
	byRemedy := groupAdvice(shown, func(a, b *advice) bool { return a.remedy == b.remedy })
	sayAdvice(term, slices.Concat(byRemedy...))
	if more := len(summaries) - len(shown); more > 0 {
		term.say("%s with incomplete history: `usher doctor --all` lists them", count(more, "more definition"))
	}
}

// sayGapsBriefly is sayGaps below a list of all definitions. It only names those that cannot have wrong members,
// because apply has given their dates already.
func sayGapsBriefly(term *terminal, gaps []history.Condition) {
	var harmless []membership.AudienceKey
	for _, s := range history.Summarize(gaps) {
		if !s.Admits {
			harmless = append(harmless, s.Key)
		}
	}
	sayGaps(term, slices.DeleteFunc(slices.Clone(gaps), func(c history.Condition) bool { return slices.Contains(harmless, c.Key) }))
	if len(harmless) > 0 {
		term.say("note: earlier events are missing from the history of %s\n  `usher doctor` has the dates, and says how to load those events", listed(harmless))
	}
}

// reviewHistory reports the imported events that a plan discards and its incomplete history, and
// returns the reasons to ask for confirmation. There are none in a script.
func reviewHistory(term *terminal, plan *admin.Plan) (concerns []string) {
	gaps, losses := plan.Incomplete, plan.DiscardsImports
	sayHistoryUnknown(term, plan.HistoryError)
	var losing, admitting []membership.AudienceKey
	for i, l := range losses {
		losing = append(losing, l.Key)
		if i < gapsShown {
			term.say("warning: %s: %s\n  to load them again, %s", l.Key, l.Problem, l.Remedy)
		}
	}
	if len(losses) > gapsShown {
		term.say("warning: it also discards imported events of %s", count(len(losses)-gapsShown, "more condition"))
	}
	sayGaps(term, gaps)
	for i := range gaps {
		if gaps[i].Admits {
			admitting = append(admitting, gaps[i].Key)
		}
	}
	if !term.interactive() || term.asJSON {
		return nil
	}
	if len(losing) > 0 {
		concerns = append(concerns, listed(slices.Compact(losing))+" would lose imported history")
	}
	if len(admitting) > 0 {
		concerns = append(concerns, listed(slices.Compact(admitting))+" would include users whose earlier events are unknown")
	}
	return concerns
}
