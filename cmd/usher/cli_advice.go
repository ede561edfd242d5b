package main

import (
	"slices"

	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/audience"
)

const verboseUsage = "show each warning's source line, each incomplete condition, and the preview's log positions"

// advice is a warning or a note. Its remedy may be empty.
type advice struct{ text, remedy string }

// sayAdvice prints a remedy once, below the consecutive lines that share it.
func sayAdvice(term *terminal, all []advice) {
	for i, a := range all {
		term.sayText(a.text)
		shared := i+1 < len(all) && all[i+1].remedy == a.remedy
		if a.remedy != "" && !shared {
			term.say("  %s", a.remedy)
		}
	}
}

// sayUnconditional reports the warnings that hold in any installation, and returns the other findings.
func sayUnconditional(term *terminal, found audience.Diagnostics) (conditional audience.Diagnostics) {
	var certain audience.Diagnostics
	for _, d := range found {
		if d.Note || d.Premise != "" {
			conditional = append(conditional, d)
		} else {
			certain = append(certain, d)
		}
	}
	sayWarnings(term, certain)
	return conditional
}

// sayLogWarnings reports each cause once, at its first place.
func sayLogWarnings(term *terminal, warnings []admin.Warning) {
	fromOlderNode := slices.ContainsFunc(warnings, func(w admin.Warning) bool { return w.Message == "" })
	if term.verbose || fromOlderNode {
		sayPlanWarnings(term, warnings)
		return
	}
	places := make(map[advice]int)
	var firsts []admin.Warning
	for _, w := range warnings {
		cause := advice{text: w.Message, remedy: w.Remedy}
		if places[cause] == 0 {
			firsts = append(firsts, w)
		}
		places[cause]++
	}
	var all []advice
	for _, w := range firsts {
		text := noteOr("warning", w.Note) + ": " + w.Place + ": " + w.Message
		if n := places[advice{text: w.Message, remedy: w.Remedy}]; n > 1 {
			text += " (" + count(n, "place") + "; --verbose shows them)"
		}
		all = append(all, advice{text: text, remedy: w.Remedy})
	}
	sayAdvice(term, all)
}
