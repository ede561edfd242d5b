package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// printExplanation writes an explanation, one line for each condition.
func printExplanation(con *console, x *membership.Explanation) {
	is := "is not a member"
	if x.Member {
		is = "is a member"
	}
	since := ""
	if x.Since != nil {
		since = " since " + instant(*x.Since)
	}
	con.print("%s %s of %s%s", x.Key, is, x.Audience, since)
	con.print("at %s, version %d%s%s", instant(x.At), x.Version, statusWords(x.Status), sessionWords(x))
	if x.SignedInAs != "" {
		con.print("merged into %s, which now has this id's history: query %s instead", x.SignedInAs, x.SignedInAs)
	}
	con.print("")
	printExplained(con, &x.When, x.At, 0)
	con.print("")
	if missing := missingLines(&x.When, x.At, ""); len(missing) > 0 {
		con.print("what is missing:")
		for _, line := range missing {
			con.print("  %s", line)
		}
	}
	printGates(con, x.Gates, x.At, "")
	switch i := slices.IndexFunc(x.Ahead, func(a membership.Ahead) bool { return a.Audience == x.Audience }); {
	case i >= 0:
		con.print("without further events, the next transition is \"%s\"%s", x.Ahead[i].Type, untilWords(" at", &x.Ahead[i].At, x.At))
	case x.Changes == nil:
		con.print("no time-based change is pending")
	default:
		con.print("next time-based change%s", untilWords(" no sooner than", x.Changes, x.At))
	}
	printAhead(con, x)
}

// printAhead prints the user's upcoming time-based transitions in other audiences.
func printAhead(con *console, x *membership.Explanation) {
	headed := false
	for _, a := range x.Ahead {
		if a.Audience != x.Audience {
			if !headed {
				headed = true
				con.print("in other audiences, without further events:")
			}
			con.print("  %s %-7s %s", instant(a.At), a.Type, a.Audience)
		}
	}
}

func statusWords(status string) string {
	if status == "active" {
		return ""
	}
	return ", " + status
}

func sessionWords(x *membership.Explanation) string {
	if x.Session == nil {
		return "; no session is open"
	}
	return fmt.Sprintf("; session started %s, ends in %s without activity", clock(*x.Session), left(*x.Ends-x.At))
}

func printGates(con *console, gates []membership.Gate, now int64, indent string) {
	for _, g := range gates {
		con.print("%s%s: %s%s", indent, g.Rule, g.Text, untilWords(", until", g.Until, now))
	}
}

func untilWords(word string, at *int64, now int64) string {
	if at == nil {
		return ""
	}
	return fmt.Sprintf("%s %s, in %s", word, instant(*at), left(*at-now))
}

// clock formats an instant as a local time of day.
func clock(at int64) string { return time.UnixMilli(at).Local().Format(clockForm) }

// remaining rounds a duration down to whole seconds, unless it is under 10 s.
func left(ms int64) audience.Millis {
	if ms < 10_000 {
		return audience.Millis(ms)
	}
	return audience.Millis(ms - ms%1000)
}

// occurredShown is how many occurrences of a condition are listed.
const occurredShown = 5

func printExplained(con *console, x *membership.Explained, now int64, depth int) {
	indent := strings.Repeat("    ", depth)
	if x.Group != "" && x.Group != "held" && x.Group != "audience" {
		con.print("%s[%s] %s: %s of %d true, needs %s", indent, mark(x.True), x.Condition, valueWords(x.Observed), len(x.Of), x.Needs)
	} else {
		con.print("%s[%s] %s", indent, mark(x.True), explainedWords(x, now))
	}
	if counted := countedWords(x); counted != "" {
		con.print("%s    counted: %s", indent, counted)
	}
	printSteps(con, x, now, indent+"    ")
	for i := range x.Of {
		printExplained(con, &x.Of[i], now, depth+1)
	}
	printGates(con, x.Gates, now, indent+"    ")
}

// formatExplained describes one condition: the observed value, the shortfall and the time left, as in "event
// A within 10m: 2, needs >= 3 (1 more, 4m left)".
func explainedWords(x *membership.Explained, now int64) string {
	text := fmt.Sprintf("%s: %s", x.Condition, valueWords(x.Observed))
	if x.Needs != "" {
		text += ", needs " + x.Needs
	}
	more := hintWords(x, now)
	if x.Unread != "" {
		more = append(more, x.Unread)
	}
	if x.Unwanted {
		more = append(more, "it must be false")
	}
	if x.Inexact {
		more = append(more, "inexact")
	}
	if len(more) > 0 {
		text += " (" + strings.Join(more, ", ") + ")"
	}
	return text
}

// formatHints describes a condition's shortfall and its next time-based change.
func hintWords(x *membership.Explained, now int64) []string {
	var more []string
	if x.Missing != "" {
		more = append(more, x.Missing)
	}
	switch {
	case x.Changes != nil:
		turns := map[bool]string{true: "false", false: "true"}[x.True]
		more = append(more, fmt.Sprintf("becomes %s in %s", turns, left(*x.Changes-now)))
	case x.Fades != nil:
		more = append(more, fmt.Sprintf("%s left", left(*x.Fades-now)))
	}
	return more
}

// formatCounted lists the latest events that a condition counts. An event that the log no longer has appears
// as its time alone.
func countedWords(x *membership.Explained) string {
	var words []string
	n := x.EventsFound
	for i := range x.Events {
		words = append(words, eventWords(&x.Events[i]))
	}
	if len(words) == 0 {
		return ""
	}
	shown := words[max(0, len(words)-occurredShown):]
	text := strings.Join(shown, ", ")
	if n > len(shown) {
		text = fmt.Sprintf("%d, the latest %s", n, text)
	}
	return text
}

func eventWords(ev *membership.ExplainedEvent) string {
	text := clock(ev.Occurred)
	if ev.Name != "" {
		text = ev.Name + " " + text
	}
	if ev.MessageID != "" {
		text += " (" + ev.MessageID + ")"
	}
	return text
}

// printSteps prints a sequence's steps: each completed one with its event, and the next one with its
// deadline.
func printSteps(con *console, x *membership.Explained, now int64, indent string) {
	for i := range x.Steps {
		s := &x.Steps[i]
		text := fmt.Sprintf("%s%d. [%s] %s", indent, i+1, mark(s.Done), s.Step)
		switch {
		case s.Event != nil:
			text += ": " + eventWords(s.Event)
		case s.Waits:
			text += ": next" + untilWords(", until", s.Until, now)
		}
		con.print("%s", text)
	}
	if x.OtherMatches > 0 {
		con.print("%s%s more in progress", indent, count(x.OtherMatches, "match"))
	}
}

// missingLines returns one line for each condition that must change for x to become true. The alternatives of
// an any or at_least share the prefix choice.
func missingLines(x *membership.Explained, now int64, choice string) []string {
	if x.True {
		return nil
	}
	switch x.Group {
	case "none", "not":
		return unwantedLines(x.Of, choice)
	case "held", "audience":
		if len(x.Of) > 0 && !x.Of[0].True {
			return missingLines(&x.Of[0], now, choice+x.Condition+": ")
		}
	case "all", "any", "at_least":
		if x.Group != "all" && len(x.Of) > 1 {
			choice += x.Needs + ": "
		}
		var lines []string
		for i := range x.Of {
			lines = append(lines, missingLines(&x.Of[i], now, choice)...)
		}
		return lines
	}
	return []string{choice + missingWords(x, now)}
}

// formatMissing formats one line of missingLines, such as "event A within 10m: 2 of 3, 1 more, 4m left".
func missingWords(x *membership.Explained, now int64) string {
	text := fmt.Sprintf("%s: %s, needs %s", x.Condition, valueWords(x.Observed), x.Needs)
	if n, ok := strings.CutPrefix(x.Needs, ">= "); ok {
		text = fmt.Sprintf("%s: %s of %s", x.Condition, valueWords(x.Observed), n)
	}
	if hints := hintWords(x, now); len(hints) > 0 {
		text += ", " + strings.Join(hints, ", ")
	}
	for i := range x.Steps {
		if s := &x.Steps[i]; s.Waits {
			text += ": " + s.Step + untilWords(" before", s.Until, now)
		}
	}
	return text
}

// unwantedLines names the conditions that must become false.
func unwantedLines(of []membership.Explained, choice string) []string {
	var lines []string
	for i := range of {
		if of[i].True {
			lines = append(lines, choice+"not "+of[i].Condition+": "+valueWords(of[i].Observed))
		}
	}
	return lines
}
