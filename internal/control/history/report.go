package history

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// spanMin is the longest window that is never reported: it fills within one session or two.
const spanMin = audience.Millis(time.Hour / time.Millisecond)

// Condition is the history of one condition or value of a definition.
type Condition struct {
	Key        membership.AudienceKey `json:"key" doc:"The audience, or attribute:NAME."`
	Condition  string                 `json:"condition"`
	Scope      string                 `json:"scope,omitempty" doc:"The entity whose events it counts. Absent for users."`
	Events     []string               `json:"events,omitempty" doc:"The names of the events that it lacks before since."`
	Complete   bool                   `json:"complete" doc:"Its history covers its whole window."`
	Since      *time.Time             `json:"since,omitempty" doc:"It has counted every event from then on. Absent if it has counted all."`
	CompleteAt *time.Time             `json:"completeAt,omitempty" doc:"When time alone completes it. Absent if it is complete or counts a lifetime."`
	Admits     bool                   `json:"admits" doc:"Missing events can put users into the audience."`
	Problem    string                 `json:"problem,omitempty"`
	Remedy     string                 `json:"remedy,omitempty"`
	// ImportRemedy is empty in the responses of release 0.6 and earlier.
	ImportRemedy string `json:"importRemedy,omitempty" doc:"The remedy without the alternative of waiting until completeAt."`
}

// Keys returns the keys of all audiences and attributes.
func (h *History) Keys() []membership.AudienceKey {
	keys := slices.Clone(h.set.Audiences())
	for _, a := range h.set.Attributes() {
		keys = append(keys, a.Audience)
	}
	return keys
}

// Conditions returns the history of the definitions' conditions with windows over an hour. An entity's key
// stands for the definitions in its scope.
func (h *History) Conditions(now time.Time, keys ...membership.AudienceKey) []Condition {
	all := []Condition{}
	for _, key := range h.withScopes(keys) {
		for _, l := range h.set.LookbacksOf(key) {
			if l.Span > spanMin {
				all = append(all, h.describe(key, &l, now))
			}
		}
	}
	return all
}

// Gaps returns those of [History.Conditions] that are incomplete.
func (h *History) Gaps(now time.Time, keys ...membership.AudienceKey) []Condition {
	return slices.DeleteFunc(h.Conditions(now, keys...), func(c Condition) bool { return c.Complete })
}

func (h *History) describe(key membership.AudienceKey, l *rules.Lookback, now time.Time) Condition {
	c := Condition{Key: key, Condition: l.Label, Scope: l.Scope, Admits: l.Admits, Complete: true}
	covered := h.record.Conditions[l.ID]
	from := int64(Always)
	for _, s := range l.Events {
		from = max(from, covered.since(s.String()))
	}
	if from == Always {
		return c
	}
	since := time.UnixMilli(from).UTC()
	c.Since = &since
	if complete := l.CompleteAt(from); complete != membership.Never {
		at := time.UnixMilli(complete).UTC()
		if !at.After(now) {
			return c
		}
		c.CompleteAt = &at
	}
	c.ImportRemedy = h.importRemedy(l)
	c.Remedy = c.ImportRemedy
	if c.CompleteAt != nil {
		c.Remedy += ", or wait until " + minuteAfter(*c.CompleteAt)
	}
	c.Complete, c.Events = false, covered.latestNames(l, from)
	c.Problem = fmt.Sprintf(`"%s" has no history%s before %s`, oneLine(l.Label), covered.addedNames(l, c.Events), minute(since)) //nolint:gocritic // %q would escape the label
	if l.Admits {
		who := "users"
		if l.Scope != "" {
			who = "keys of entity " + l.Scope
		}
		c.Problem += ", so " + who + " with earlier events are wrongly included"
	}
	return c
}

// importRemedy says which import completes a condition.
func (h *History) importRemedy(l *rules.Lookback) string {
	if earlier := h.unused(l); len(earlier) > 0 {
		return h.repeat(earlier)
	}
	if l.Scope != "" {
		return "load the earlier events with `usher import --entity " + l.Scope + "`"
	}
	return "load the earlier events with `usher import`"
}

// latestNames returns the names of the events whose history begins only at an instant.
func (c *coverage) latestNames(l *rules.Lookback, from int64) (names []string) {
	for _, s := range l.Events {
		if c.since(s.String()) == from {
			names = append(names, s.Name)
		}
	}
	return names
}

// addedNames quotes the names of latestNames, if an edit has added them to older ones.
func (c *coverage) addedNames(l *rules.Lookback, names []string) string {
	if len(c.Earlier) == 0 || len(names) == len(l.Events) {
		return ""
	}
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return " of " + strings.Join(quoted, " or ")
}

// oneLine joins the lines of a formula.
func oneLine(label string) string { return strings.ReplaceAll(label, "\n", " ") }

func minute(t time.Time) string { return t.Format("2006-01-02 15:04 MST") }

// minuteAfter is minute, rounded up.
func minuteAfter(t time.Time) string { return minute(t.Add(time.Minute - time.Millisecond)) }

// Examine returns doctor's findings: one for each definition with incomplete history, which
// is a warning if that admits users.
func Examine(ctx context.Context, conn *bus.Conn) []bus.Finding {
	const check = "history"
	h, err := Load(ctx, conn)
	if err != nil {
		return []bus.Finding{{Severity: bus.Note, Check: check, Found: "unknown: " + err.Error()}}
	}
	var found []bus.Finding
	for _, s := range Summarize(h.Gaps(conn.Now(), h.Keys()...)) {
		f := bus.Finding{
			Severity: bus.Note, Check: check, About: string(s.Key), Found: s.Problem,
			Remedy: strings.Join(s.Remedies, "\n"), Detail: strings.Join(s.Details, "\n"),
		}
		if s.Admits {
			f.Severity = bus.Warning
		}
		found = append(found, f)
	}
	if len(found) == 0 {
		return []bus.Finding{{Severity: bus.Fine, Check: check, Found: "every condition's history covers its window"}}
	}
	return found
}
