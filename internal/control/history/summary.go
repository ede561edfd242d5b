package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// hoursMatter is the longest gap whose summary has times of day.
const hoursMatter = 48 * time.Hour

// Summary is the incomplete history of one definition.
type Summary struct {
	Key      membership.AudienceKey
	Admits   bool     // see [Condition.Admits]
	Problem  string   // one sentence
	Remedies []string // several only if its conditions need different imports
	Details  []string // one for each condition
}

// Summarize returns one summary for each definition among some incomplete conditions, first those that admit users.
func Summarize(gaps []Condition) []Summary {
	var keys []membership.AudienceKey
	byKey := make(map[membership.AudienceKey][]Condition)
	for _, gap := range gaps {
		if byKey[gap.Key] == nil {
			keys = append(keys, gap.Key)
		}
		byKey[gap.Key] = append(byKey[gap.Key], gap)
	}
	var admitting, others []Summary
	for _, key := range keys {
		if s := summarize(byKey[key]); s.Admits {
			admitting = append(admitting, s)
		} else {
			others = append(others, s)
		}
	}
	return append(admitting, others...)
}

func summarize(gaps []Condition) Summary {
	s := Summary{Key: gaps[0].Key}
	for _, gap := range gaps {
		s.Admits = s.Admits || gap.Admits
		detail := gap.Problem
		if gap.CompleteAt != nil {
			detail += "; complete at " + minuteAfter(*gap.CompleteAt)
		}
		s.Details = append(s.Details, detail)
		remedy := cmp.Or(gap.ImportRemedy, gap.Remedy) // an older node sends only the latter
		if !slices.Contains(s.Remedies, remedy) {
			s.Remedies = append(s.Remedies, remedy)
		}
	}
	events, since := shortestHistory(gaps)
	end, completes := completion(gaps)
	layout := "2 January 2006"
	if completes && end.Sub(since) <= hoursMatter {
		layout = "2 January, 15:04 MST"
	}
	s.Problem = "has seen " + events + " only since " + since.UTC().Format(layout)
	if s.Admits {
		s.Problem += ", so some members may not qualify"
	}
	if completes {
		s.Problem += "; complete on " + end.Add(time.Minute-time.Millisecond).UTC().Format(layout)
	}
	return s
}

// shortestHistory returns the latest start of the conditions' histories, and the words for the events that begin then.
func shortestHistory(gaps []Condition) (events string, since time.Time) {
	var names []string
	for _, gap := range gaps {
		if gap.Since == nil || gap.Since.Before(since) {
			continue
		}
		if gap.Since.After(since) {
			since, names = *gap.Since, nil
		}
		names = append(names, gap.Events...)
	}
	names = slices.Compact(names)
	if len(names) != 1 || names[0] == "" || names[0] == "*" {
		return "events", since
	}
	return names[0], since
}

// completion returns when time alone completes all conditions, and false if it never does.
func completion(gaps []Condition) (end time.Time, completes bool) {
	for _, gap := range gaps {
		if gap.CompleteAt == nil {
			return time.Time{}, false
		}
		if gap.CompleteAt.After(end) {
			end = *gap.CompleteAt
		}
	}
	return end, true
}
