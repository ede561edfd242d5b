package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/wire/because"
)

// clockForm is the layout of a time of day.
const clockForm = "15:04:05.000"

// formatReasons lists the conditions that decided a transition, with their observed and required values.
func formatReasons(t usher.Transition) string {
	why := formatReasonsWith(t, formatReason)
	if t.MergedWith != "" {
		why = strings.TrimSuffix(fmt.Sprintf("with %s: %s", t.MergedWith, why), ": ")
	}
	return why
}

// formatReasonsBriefly is formatReasons for a line that may be truncated: the observed value comes first.
func formatReasonsBriefly(t usher.Transition) string {
	return formatReasonsWith(t, func(r usher.Reason) string {
		return fmt.Sprintf("%s (%s): %s", formatValue(r.Observed), formatNeeds(r), r.Condition)
	})
}

func formatReasonsWith(t usher.Transition, words func(usher.Reason) string) string {
	reasons := because.Decisive(t.Because, t.Type == usher.Entered)
	if len(reasons) == 0 {
		reasons = t.Because
	}
	texts := make([]string, len(reasons))
	for i, r := range reasons {
		texts[i] = words(r)
	}
	return strings.Join(texts, ", ")
}

func formatReason(r usher.Reason) string {
	text := fmt.Sprintf("%s: %s", r.Condition, formatValue(r.Observed))
	if r.Needs != "" {
		text += ", needs " + formatNeeds(r)
	}
	if r.Inexact {
		text += " (inexact)"
	}
	return text
}

func formatNeeds(r usher.Reason) string {
	if r.Negated {
		return "not " + r.Needs
	}
	return r.Needs
}

func formatValue(v any) string {
	switch v := v.(type) {
	case nil:
		return "nothing"
	case string:
		return oneLine(v)
	default:
		data, err := json.Marshal(v)
		if err != nil {
			return fmt.Sprint(v)
		}
		return string(data)
	}
}

// formatCause describes a transition's cause.
func formatCause(t usher.Transition) string {
	switch t.Cause {
	case usher.CauseEvent, usher.CauseSessionStart:
		if t.Event != "" {
			return t.Event
		}
		return "an event"
	case usher.CauseTraits:
		return "traits changed"
	case usher.CauseWindow:
		return "time passed"
	case usher.CauseSessionEnd:
		return "session ended"
	case usher.CauseDeadline:
		return "deadline"
	case usher.CauseRuleChanged:
		return "rule changed"
	default:
		return string(t.Cause)
	}
}

// Column widths of a transition's line. A longer value shifts only the rest of its own line.
const (
	audienceWidth = 24
	keyWidth      = 20
	causeWidth    = 13
)

// formatTransition returns a transition's line: TIME entered AUDIENCE KEY cause | reasons.
// Only blanks separate the first five fields, because scripts split them.
func formatTransition(t usher.Transition) string {
	text := fmt.Sprintf("%s %-7s %-*s %-*s %-*s", t.At.Local().Format(clockForm), t.Type,
		audienceWidth, t.Audience, keyWidth, t.Key, causeWidth, t.Cause)
	if why := strings.TrimPrefix(formatReasons(t)+formatData(&t), "; "); why != "" {
		text += " | " + why
	}
	return strings.TrimRight(text, " ")
}

// count formats a number with its noun: "1 event", "2 events".
func count[N int | uint64 | int64](n N, noun string) string {
	if n == 1 {
		return fmt.Sprintf("1 %s", noun)
	}
	if strings.HasSuffix(noun, "ch") {
		noun += "e"
	}
	if stem, ok := strings.CutSuffix(noun, "ty"); ok {
		noun = stem + "tie"
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// shortDuration formats a latency with two or three digits.
func shortDuration(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return fmt.Sprintf("%.2f ms", float64(d)/float64(time.Millisecond))
	case d < 100*time.Millisecond:
		return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
	case d < 10*time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	default:
		return d.Round(time.Second).String()
	}
}
