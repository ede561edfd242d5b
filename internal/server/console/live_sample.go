package console

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/because"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// sampleEvery is how often browsers get a sample of transitions, and shownMax is its size. A key
	// cannot read more.
	sampleEvery = 500 * time.Millisecond
	shownMax    = 2
	// readMax bounds the transitions that are decoded per sample. The rest are only counted.
	readMax = 32
)

// activity is the transitions that one event or deadline caused for one user.
type activity struct {
	Key     membership.UserKey `json:"key"`
	At      int64              `json:"at"` // Unix milliseconds
	Cause   membership.Cause   `json:"cause"`
	Event   string             `json:"event,omitempty"`
	Turned  string             `json:"turned,omitempty"` // the condition that changed with time alone
	Changes []activityChange   `json:"changes"`

	position string
}

type activityChange struct {
	Audience membership.AudienceKey `json:"audience"`
	Type     usher.TransitionType   `json:"type"`
	Shadow   bool                   `json:"shadow,omitempty"`
}

// sample is the latest activity of one interval.
type sample struct {
	Shown []*activity `json:"shown"`
	All   int         `json:"all"` // approximate number of activities in the interval
	Ms    int64       `json:"ms"`  // length of the interval
}

// sampler collects published transitions for the next sample.
type sampler struct {
	mu         sync.Mutex
	last       string // user and position of the last transition
	all        int
	read       int
	activities []*activity
}

func (s *sampler) onTransition(m *nats.Msg) {
	_, key, ok := subject.ParseTransition(m.Subject)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	position, _, _ := strings.Cut(m.Header.Get(subject.HeaderPosition), "-")
	if one := string(key) + " " + position; one != s.last {
		s.last = one
		s.all++
	}
	s.read++
	if s.read > readMax {
		return
	}
	var t usher.Transition
	if t.UnmarshalJSON(m.Data) != nil {
		return // written by a later version
	}
	c := activityChange{t.Audience, t.Type, strings.HasPrefix(m.Subject, "shadow.")}
	for _, other := range s.activities {
		if other.Key == t.Key && other.position == position {
			other.Changes = append(other.Changes, c)
			return
		}
	}
	s.activities = append(s.activities, &activity{t.Key, t.At.UnixMilli(), t.Cause, t.Event, expiredCondition(&t), []activityChange{c}, position})
}

// expiredCondition names the condition that changed with time alone, if one caused the transition.
func expiredCondition(t *usher.Transition) string {
	if t.Cause != usher.CauseWindow {
		return ""
	}
	if reasons := because.Decisive(t.Because, t.Type == usher.Entered); len(reasons) > 0 {
		return reasons[0].Condition
	}
	return ""
}

// take returns the current sample, and starts the next.
func (s *sampler) take() (sample, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := sample{Shown: s.activities[max(0, len(s.activities)-shownMax):], All: max(s.all, len(s.activities)), Ms: sampleEvery.Milliseconds()}
	s.last = ""
	s.all = 0
	s.read = 0
	s.activities = nil
	return out, len(out.Shown) > 0
}

// sampleTransitions broadcasts samples until ctx ends. It subscribes only while a page is open.
func (mon *monitor) sampleTransitions(ctx context.Context) {
	var h *sampler
	var subs []*nats.Subscription
	stop := func() {
		for _, sub := range subs {
			_ = sub.Unsubscribe() // fails only when the connection is closed
		}
		h, subs = nil, nil
	}
	defer stop()
	for range retry.Ticks(ctx, sampleEvery) {
		switch watched := mon.watched(); {
		case !watched:
			stop()
		case h == nil:
			h = new(sampler)
			for _, all := range []string{subject.AudiencesAll, subject.ShadowAll} {
				if sub, err := mon.node.Conn().NATS().Subscribe(all, h.onTransition); err == nil {
					subs = append(subs, sub)
				}
			}
		default:
			if what, some := h.take(); some {
				mon.broadcast("changes", what)
			}
		}
	}
}
