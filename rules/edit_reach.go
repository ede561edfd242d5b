package rules

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Reach determines how far back a rule change backfills new conditions. It is derived from the log message of
// the change, so every node computes the same.
type Reach struct {
	// Until is the time from which backfill spans are measured: when the definitions were stored. Without Fixed,
	// it is the message's ingestion time if that is much later.
	Until int64           // Unix milliseconds
	Keep  audience.Millis // the log's retention at that time; 0 is unlimited
	// Fixed is set for definitions that evaluation 18 or later stored. Their reach does not depend on when the
	// change is logged, and ends where their conditions' windows do: see [Replay.Limit].
	Fixed bool
	// Sessions bounds the conditions on the open session, if Fixed is set.
	Sessions OpenSessions
}

// marginMax is the longest [Margin].
const marginMax audience.Millis = 60 * 60 * 1000

// Margin returns a safety margin for a log's retention. The log keeps its messages for two margins longer:
// one because its owner reads them before the change's message, and one to deduplicate retried events.
func Margin(keep audience.Millis) audience.Millis {
	if keep <= 0 {
		return marginMax
	}
	return min(keep/5, marginMax)
}

// Since returns the last instant that does not count for a span.
func (r Reach) Since(span audience.Millis) int64 {
	if r.Keep > 0 {
		span = min(span, r.Keep)
	}
	return r.Until - int64(span)
}

// Before returns the last instant that a replay of a span can skip. Messages between it and [Reach.Since] do
// not count, but are read so that their duplicates do not count either.
func (r Reach) Before(span audience.Millis) int64 { return r.Since(span) - int64(Margin(r.Keep)) }

// clockSkewMax is how far the clock that dates the definitions may be ahead of a log's.
const clockSkewMax audience.Millis = 5 * 60 * 1000

// extendWindow makes the replay read the events that a new condition can count.
//
// A trait or a context value can be of any age. So can the start of a held condition, which reasons report and
// edits inherit.
func (r *Replay) extendWindow(c *condition, span audience.Millis) {
	if bounded := c.spans.window > 0 || c.spans.openSession; bounded && !c.dependsOnTraits() {
		r.readsOpenSession = r.readsOpenSession || c.spans.window == 0
		span = min(span, c.spans.window+clockSkewMax)
	}
	r.window = max(r.window, span)
}

// Limit returns the length to which a key's spans are cut, because no new condition can count its earlier messages.
func (r *Replay) Limit(reach Reach, key membership.UserKey) audience.Millis {
	return r.limit(reach, reach.Sessions.of(key))
}

// limit is Limit for a key whose open session began after an instant.
func (r *Replay) limit(reach Reach, sessionSince int64) audience.Millis {
	switch {
	case !reach.Fixed:
		return r.Spans[0]
	case r.readsOpenSession:
		return min(max(r.window, audience.Millis(reach.Until-sessionSince)), r.Spans[0])
	}
	return r.window
}

// Before returns the last instant of the log that the replay does not read.
func (r *Replay) Before(reach Reach) int64 {
	return reach.Before(r.limit(reach, reach.Sessions.Oldest))
}

// Reads reports whether the replay needs a key's message of an ingestion time.
func (r *Replay) Reads(reach Reach, key membership.UserKey, at int64) bool {
	return at > reach.Before(r.Limit(reach, key))
}
