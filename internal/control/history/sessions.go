package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// sessionGaps returns a gap for each definition that begins to read the session's number. Only a review has these:
// neither time nor an import closes them, so a later report could ask for nothing.
func (h *History) sessionGaps(next *History, now time.Time, keys []membership.AudienceKey) (gaps []Condition) {
	var since time.Time
	for _, key := range keys {
		l, reads := next.set.SessionLookbackOf(key)
		if !reads {
			continue
		}
		if old, read := h.set.SessionLookbackOf(key); read && (old.Admits || !l.Admits) {
			continue
		}
		if since.IsZero() {
			since = h.sessionsSince(now)
		}
		gaps = append(gaps, sessionGap(key, &l, since))
	}
	return gaps
}

// sessionsSince returns the start of the counted sessions. While no definition reads their number, an installation
// that discards blank states loses the count with them.
func (h *History) sessionsSince(now time.Time) time.Time {
	readsNumber := func(key membership.AudienceKey) bool {
		_, reads := h.set.SessionLookbackOf(key)
		return reads
	}
	if h.set.ForgetBlank() > 0 && !slices.ContainsFunc(h.Keys(), readsNumber) {
		return now.UTC()
	}
	return time.UnixMilli(h.log.Started).UTC()
}

func sessionGap(key membership.AudienceKey, l *rules.Lookback, since time.Time) Condition {
	c := Condition{
		Key: key, Condition: l.Label, Scope: l.Scope, Events: []string{"sessions"}, Since: &since, Admits: l.Admits,
		Problem: fmt.Sprintf("%q lacks sessions from before %s", l.Label, minute(since)),
		Remedy:  "imports add no sessions",
	}
	if l.Admits {
		c.Problem += ", so earlier visitors count as new"
		c.Remedy += ": to keep customers out, add {none: [{event: ORDER_EVENT, within: lifetime}]} and import those events, " +
			"or require that a synced trait is blank"
	}
	c.ImportRemedy = c.Remedy
	return c
}
