package console

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// sampleEvery is how often browsers get a sample of transitions, and shownMax is its size. A person
	// cannot read more.
	tellEvery = 500 * time.Millisecond
	shownMax  = 2
	// readMax bounds the transitions that are decoded per sample. The rest are only counted.
	readMax = 32
)

// activity is the transitions that one event or deadline caused for one user.
type happening struct {
	Key     membership.UserKey `json:"key"`
	At      int64              `json:"at"` // Unix milliseconds
	Cause   membership.Cause   `json:"cause"`
	Event   string             `json:"event,omitempty"`
	Turned  string             `json:"turned,omitempty"` // the condition that changed with time alone
	Changes []changed          `json:"changes"`

	position string
}

type changed struct {
	Audience membership.AudienceKey `json:"audience"`
	Type     usher.TransitionType   `json:"type"`
	Shadow   bool                   `json:"shadow,omitempty"`
}

// sample is the latest activity of one interval.
type happenings struct {
	Shown []*happening `json:"shown"`
	All   int          `json:"all"` // approximate number of activities in the interval
	Ms    int64        `json:"ms"`  // length of the interval
}

// sampler collects published transitions for the next sample.
type heard struct {
	mu   sync.Mutex
	last string // user and position of the last transition
	all  int
	read int
	took []*happening
}

func (h *heard) hear(m *nats.Msg) {
	_, person, ok := subject.ParseTransition(m.Subject)
	if !ok {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	position, _, _ := strings.Cut(m.Header.Get(subject.HeaderPosition), "-")
	if one := string(person) + " " + position; one != h.last {
		h.last = one
		h.all++
	}
	if h.read++; h.read > readMax {
		return
	}
	var t usher.Transition
	if t.UnmarshalJSON(m.Data) != nil {
		return // written by a later version
	}
	c := changed{t.Audience, t.Type, strings.HasPrefix(m.Subject, "shadow.")}
	for _, other := range h.took {
		if other.Key == t.Key && other.position == position {
			other.Changes = append(other.Changes, c)
			return
		}
	}
	h.took = append(h.took, &happening{t.Key, t.At.UnixMilli(), t.Cause, t.Event, turned(&t), []changed{c}, position})
}

// expiredCondition names the condition that changed with time alone, if one caused the transition.
func turned(t *usher.Transition) string {
	if t.Cause == usher.CauseWindow {
		for i := range t.Because {
			if r := &t.Because[i]; r.True == (t.Type == usher.Entered) {
				return r.Condition
			}
		}
	}
	return ""
}

// take returns the current sample, and starts the next.
func (h *heard) tell() (happenings, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := happenings{Shown: h.took[max(0, len(h.took)-shownMax):], All: max(h.all, len(h.took)), Ms: tellEvery.Milliseconds()}
	h.last, h.all, h.read, h.took = "", 0, 0, nil
	return out, len(out.Shown) > 0
}

// sampleTransitions broadcasts samples until ctx ends. It subscribes only while a page is open.
func (p *pulse) listen(ctx context.Context) {
	tick := time.NewTicker(tellEvery)
	defer tick.Stop()
	var h *heard
	var subs []*nats.Subscription
	stop := func() {
		for _, sub := range subs {
			_ = sub.Unsubscribe() // fails only when the connection is closed
		}
		h, subs = nil, nil
	}
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		switch watched := p.watched(); {
		case !watched:
			stop()
		case h == nil:
			h = new(heard)
			for _, all := range []string{subject.AudiencesAll, subject.ShadowAll} {
				if sub, err := p.node.Conn().NATS().Subscribe(all, h.hear); err == nil {
					subs = append(subs, sub)
				}
			}
		default:
			if what, some := h.tell(); some {
				p.tell("changes", what)
			}
		}
	}
}
