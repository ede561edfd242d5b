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
func printExplanation(term *terminal, x *membership.Explanation) {
	is := "is not a member"
	if x.Member {
		is = "is a member"
	}
	since := ""
	if x.Since != nil {
		since = " since " + instant(*x.Since)
	}
	if why := x.UnknownFields["since"]; why != "" {
		since = " since an unknown time (" + why + ")"
	}
	if len(x.Unknown) > 0 {
		is, since = "may or may not be a member", ""
	}
	term.print("%s %s of %s%s", x.Key, is, x.Audience, since)
	for _, why := range x.Unknown {
		term.print("unknown: %s", why)
	}
	term.print("at %s, version %d%s%s", instant(x.At), x.Version, formatStatus(x.Status), formatSession(x))
	if x.SignedInAs != "" {
		term.print("merged into %s, which now has this id's history: query %s instead", x.SignedInAs, x.SignedInAs)
	}
	term.print("")
	printExplained(term, &x.When, x.At, 0)
	term.print("")
	if missing := missingLines(&x.When, x.At, ""); len(missing) > 0 {
		term.print("what is missing:")
		for _, line := range missing {
			term.print("  %s", line)
		}
	}
	if why := x.UnknownFields["nearMiss"]; why != "" {
		term.print("near misses are unknown, because %s", why)
	}
	printGates(term, x.Gates, x.At, "")
	switch i := slices.IndexFunc(x.Ahead, func(a membership.Ahead) bool { return a.Audience == x.Audience }); {
	case i >= 0:
		term.print("without further events, the next transition is \"%s\"%s", x.Ahead[i].Type, formatUntil(" at", &x.Ahead[i].At, x.At))
	case x.UnknownFields["changes"] != "":
		term.print("the next time-based change is unknown (%s)", x.UnknownFields["changes"])
	case x.Changes == nil:
		term.print("no time-based change is pending")
	default:
		term.print("next time-based change%s", formatUntil(" no sooner than", x.Changes, x.At))
	}
	printAhead(term, x)
}

// printAhead prints the user's upcoming time-based transitions in other audiences.
func printAhead(term *terminal, x *membership.Explanation) {
	others := slices.DeleteFunc(slices.Clone(x.Ahead), func(a membership.Ahead) bool { return a.Audience == x.Audience })
	if len(others) > 0 {
		term.print("in other audiences, without further events:")
	}
	for _, a := range others {
		term.print("  %s %-7s %s", instant(a.At), a.Type, a.Audience)
	}
}

func formatStatus(status string) string {
	if status == "active" {
		return ""
	}
	return ", " + status
}

func formatSession(x *membership.Explanation) string {
	if why := x.UnknownFields["session"]; why != "" {
		return "; session unknown, because " + why
	}
	if x.Session == nil {
		return "; no session is open"
	}
	return fmt.Sprintf("; session started %s, ends in %s without activity", clock(*x.Session), remaining(*x.Ends-x.At))
}

func printGates(term *terminal, gates []membership.Gate, now int64, indent string) {
	for _, g := range gates {
		term.print("%s%s: %s%s", indent, g.Rule, g.Text, formatUntil(", until", g.Until, now))
	}
}

func formatUntil(word string, at *int64, now int64) string {
	if at == nil {
		return ""
	}
	return fmt.Sprintf("%s %s, in %s", word, instant(*at), remaining(*at-now))
}

// clock formats an instant as a local time of day.
func clock(at int64) string { return time.UnixMilli(at).Local().Format(clockForm) }

// remaining rounds a duration down to whole seconds, unless it is under 10 s.
func remaining(ms int64) audience.Millis {
	if ms < 10_000 {
		return audience.Millis(ms)
	}
	return audience.Millis(ms - ms%1000)
}

// occurredShown is how many occurrences of a condition are listed.
const occurredShown = 5

func printExplained(term *terminal, x *membership.Explained, now int64, depth int) {
	indent := strings.Repeat("    ", depth)
	result := mark(x.True)
	if x.Unknown != "" {
		result = "?"
	}
	if x.Group != "" && x.Group != "held" && x.Group != "audience" {
		term.print("%s[%s] %s: %s of %d true, needs %s", indent, result, x.Condition, formatValue(x.Observed), len(x.Of), x.Needs)
	} else {
		term.print("%s[%s] %s", indent, result, formatExplained(x, now))
	}
	if counted := formatCounted(x); counted != "" {
		term.print("%s    counted: %s", indent, counted)
	}
	printSteps(term, x, now, indent+"    ")
	if miss := x.NearMiss; miss != nil {
		for _, line := range nearMissLines(miss, instant(miss.Event.Occurred)) {
			term.print("%s    %s", indent, line)
		}
	}
	for i := range x.Of {
		printExplained(term, &x.Of[i], now, depth+1)
	}
	printGates(term, x.Gates, now, indent+"    ")
}

// nearMissLines describes a near miss whose event occurred at a formatted time.
func nearMissLines(miss *membership.NearMiss, at string) []string {
	lines := []string{
		oneLine(fmt.Sprintf("near miss: %s at %s", miss.Event.Name, at)),
		"  " + oneLine(fmt.Sprintf("needs %s, but %s", miss.Filter, miss.Found)),
	}
	if miss.Hint != "" {
		lines = append(lines, "  "+oneLine(miss.Hint))
	}
	return lines
}

// formatExplained describes one condition: the observed value, the shortfall and the time left, as in "event
// A within 10m: 2, needs >= 3 (1 more, 4m left)".
func formatExplained(x *membership.Explained, now int64) string {
	if x.Unknown != "" {
		return fmt.Sprintf("%s: unknown, because %s", x.Condition, x.Unknown)
	}
	text := formatReason(membership.Reason{Condition: x.Condition, Observed: x.Observed, Needs: x.Needs})
	more := formatHints(x, now)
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
func formatHints(x *membership.Explained, now int64) []string {
	var more []string
	if x.Missing != "" {
		more = append(more, x.Missing)
	}
	switch {
	case x.Changes != nil:
		turns := map[bool]string{true: "false", false: "true"}[x.True]
		more = append(more, fmt.Sprintf("becomes %s in %s", turns, remaining(*x.Changes-now)))
	case x.Fades != nil:
		more = append(more, fmt.Sprintf("%s left", remaining(*x.Fades-now)))
	}
	return more
}

// formatCounted lists the latest events that a condition counts. An event that the log no longer has appears
// as its time alone.
func formatCounted(x *membership.Explained) string {
	var shown []string
	for _, ev := range x.Events[max(0, len(x.Events)-occurredShown):] {
		shown = append(shown, formatEvent(&ev))
	}
	text := strings.Join(shown, ", ")
	if len(shown) > 0 && x.EventsFound > len(shown) {
		text = fmt.Sprintf("%d, the latest %s", x.EventsFound, text)
	}
	return text
}

func formatEvent(ev *membership.ExplainedEvent) string {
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
func printSteps(term *terminal, x *membership.Explained, now int64, indent string) {
	for i := range x.Steps {
		s := &x.Steps[i]
		text := fmt.Sprintf("%s%d. [%s] %s", indent, i+1, mark(s.Done), s.Step)
		switch {
		case s.Event != nil:
			text += ": " + formatEvent(s.Event)
		case s.Waits:
			text += ": next" + formatUntil(", until", s.Until, now)
		}
		term.print("%s", text)
	}
	if x.OtherMatches > 0 {
		term.print("%s%s more in progress", indent, count(x.OtherMatches, "match"))
	}
}

// missingLines returns one line for each condition that must change for x to become true. The alternatives of
// an any or at_least share the prefix choice.
func missingLines(x *membership.Explained, now int64, choice string) []string {
	if x.True || x.Unknown != "" {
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
	return []string{choice + formatMissing(x, now)}
}

// formatMissing formats one line of missingLines, such as "event A within 10m: 2 of 3, 1 more, 4m left".
func formatMissing(x *membership.Explained, now int64) string {
	text := fmt.Sprintf("%s: %s, needs %s", x.Condition, formatValue(x.Observed), x.Needs)
	if n, ok := strings.CutPrefix(x.Needs, ">= "); ok {
		text = fmt.Sprintf("%s: %s of %s", x.Condition, formatValue(x.Observed), n)
	}
	if hints := formatHints(x, now); len(hints) > 0 {
		text += ", " + strings.Join(hints, ", ")
	}
	for i := range x.Steps {
		if s := &x.Steps[i]; s.Waits {
			text += ": " + s.Step + formatUntil(" before", s.Until, now)
		}
	}
	return text
}

// unwantedLines names the conditions that must become false.
func unwantedLines(of []membership.Explained, choice string) []string {
	var lines []string
	for i := range of {
		if of[i].True {
			lines = append(lines, choice+"not "+of[i].Condition+": "+formatValue(of[i].Observed))
		}
	}
	return lines
}
