package recorded

import (
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// Sends counts the messages that a campaign on a draft would have sent, after the draft's caps and holdout and the
// channel's limit. It is an upper bound: it ignores addresses, consents, exclusions and the channel's other campaigns,
// and a member who signs in counts under both ids. An entity's keys count separately, without the limit, because
// those of one owner are in different partitions.
type Sends struct {
	Messages   int `json:"messages"`
	Recipients int `json:"recipients"`
	Most       int `json:"most" doc:"the most messages for one recipient"`
	Limited    int `json:"limited" doc:"further entries, which the channel's limit would have skipped"`
	Repeated   int `json:"repeated" doc:"recipients of two messages within 30 minutes"`
}

// repeatedWithin is the distance below which two messages count as a repeat: the default session timeout.
const repeatedWithin = 30 * time.Minute

// sendCounter derives Sends from the transitions of one audience, in the order of their log.
type sendCounter struct {
	Sends
	since  int64 // earlier messages only use up the limit
	limit  int   // 0 for none
	within time.Duration
	byKey  map[membership.UserKey]*recipient
}

type recipient struct {
	slots    []int64 // the times of the messages that count towards the limit
	last     int64
	messages int
	repeated bool
}

// triggers reports whether a trigger would send a transition.
func triggers(t *membership.Published) bool {
	return t.Kind == membership.Entered && t.Live() && t.Cause != membership.CauseChanged
}

func (c *sendCounter) observe(t *membership.Published) {
	if !triggers(t) {
		return
	}
	r := c.byKey[t.Key]
	if r == nil {
		r = &recipient{}
		c.byKey[t.Key] = r
	}
	at := t.Position.At
	allowed := t.Scope != "" || c.takeSlot(r, at)
	if at < c.since {
		return
	}
	if !allowed {
		c.Limited++
		return
	}
	if r.messages == 0 {
		c.Recipients++
	} else if !r.repeated && at-r.last < repeatedWithin.Milliseconds() {
		r.repeated = true
		c.Repeated++
	}
	r.last = at
	r.messages++
	c.Messages++
	c.Most = max(c.Most, r.messages)
}

// takeSlot reports whether the limit allows a message, and counts it if so.
func (c *sendCounter) takeSlot(r *recipient, at int64) bool {
	if c.limit == 0 {
		return true
	}
	r.slots = slices.DeleteFunc(r.slots, func(taken int64) bool { return at-taken >= c.within.Milliseconds() })
	if len(r.slots) >= c.limit {
		return false
	}
	r.slots = append(r.slots, at)
	return true
}
