package main

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/audience"
)

const verboseUsage = "show each warning's source line, each incomplete condition, and the preview's log positions"

// advice is a warning or a note.
type advice struct {
	note   bool
	about  string // a place or a definition, if text does not name it
	text   string
	remedy string // may be empty
	// full is the whole finding with its source line, or empty. It is printed if no other is of the same kind.
	full string
}

// sameKind reports whether two findings are printed as one. Different warnings with source lines stand alone,
// because each is a mistake to correct in its line.
func (a *advice) sameKind(b *advice) bool {
	if a.note != b.note || a.remedy != b.remedy {
		return false
	}
	if !a.note && a.full != "" {
		return a.text == b.text
	}
	return a.remedy != "" || a.text == b.text
}

// sayAdvice prints each kind of finding once, and a remedy once below the consecutive kinds that share it:
//
//	note: banner: has seen events only since 3 January 2027; complete on 2 February 2027 (also: email, push)
//	      reminder: has seen events only since 3 January 2027; complete on 6 January 2027
//	  load the earlier events with `usher import`
func sayAdvice(term *terminal, all []advice) {
	kinds := groupAdvice(all, (*advice).sameKind)
	for i, kind := range kinds {
		first := kind[0]
		label := noteOr("warning", first.note) + ": "
		if len(kind) == 1 && first.full != "" {
			term.say("%s%s", label, first.full)
			continue
		}
		term.say("%s%s", label, strings.Join(adviceLines(kind), "\n"+strings.Repeat(" ", len(label))))
		shared := i+1 < len(kinds) && kinds[i+1][0].remedy == first.remedy
		if first.remedy != "" && !shared {
			term.say("  %s", first.remedy)
		}
	}
}

// groupAdvice returns the groups in the order of their first findings.
func groupAdvice(all []advice, same func(a, b *advice) bool) (groups [][]advice) {
	for _, a := range all {
		if i := slices.IndexFunc(groups, func(group []advice) bool { return same(&group[0], &a) }); i >= 0 {
			groups[i] = append(groups[i], a)
		} else {
			groups = append(groups, []advice{a})
		}
	}
	return groups
}

// adviceLines returns each different text once, with everything that it is about.
func adviceLines(kind []advice) (lines []string) {
	for _, group := range groupAdvice(kind, func(a, b *advice) bool { return a.text == b.text }) {
		var about []string
		for _, a := range group {
			if a.about != "" && !slices.Contains(about, a.about) {
				about = append(about, a.about)
			}
		}
		line := group[0].text
		if len(about) > 0 {
			line = about[0] + ": " + line
		}
		if len(about) > 1 {
			line += " (also: " + strings.Join(about[1:], ", ") + ")"
		}
		lines = append(lines, line)
	}
	return lines
}

func sayWarnings(term *terminal, found audience.Diagnostics) {
	sayPlanWarnings(term, admin.Warnings(found))
}

func sayPlanWarnings(term *terminal, warnings []admin.Warning) {
	var all []advice
	for _, w := range warnings {
		a := advice{note: w.Note, text: w.Message, remedy: w.Remedy, full: w.Text}
		if strings.HasPrefix(w.Text, w.Place+": ") { // not every finding has a place
			a.about = w.Place
		}
		if term.verbose || w.Message == "" { // an older node sends only the text
			a = advice{note: w.Note, text: w.Text}
		}
		all = append(all, a)
	}
	sayAdvice(term, all)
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
		text := w.Message
		if n := places[advice{text: w.Message, remedy: w.Remedy}]; n > 1 {
			text += " (" + count(n, "place") + "; --verbose shows them)"
		}
		all = append(all, advice{note: w.Note, about: w.Place, text: text, remedy: w.Remedy})
	}
	sayAdvice(term, all)
}
