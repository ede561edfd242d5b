package demo

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/usher-audiences/usher"
)

// Action is a visitor's event, or a trait update from the shop's back office.
type Action struct {
	At     time.Duration // since the shop opened
	Key    usher.UserKey
	Event  usher.Event    // unless Traits is set
	Traits map[string]any // a trait update of Key
}

// visitorsMax is the number of concurrent visits. A visitor acts about every 1.3 seconds, so 100 of them make
// some 75 events/s.
const visitorsMax = 100

// Shop generates an endless sequence of visitors' actions. It reads no clock: the same seed gives the same
// actions at the same offsets.
type Shop struct {
	random  *rand.Rand
	visits  []*visit  // in order of arrival, which breaks ties
	absent  []*person // the users who are not visiting, next first
	counter int       // of message ids
}

// NewShop opens a shop.
func NewShop(seed uint64) *Shop {
	s := &Shop{random: rand.New(rand.NewPCG(seed, 0x5eed))}
	s.absent = newPeople(s.random)
	for range visitorsMax {
		// Start within two seconds, so that the demo has output at once.
		s.arrive(s.between(50*time.Millisecond, 2*time.Second))
	}
	return s
}

// Next returns the next action. At never decreases.
func (s *Shop) Next() Action {
	v := slices.MinFunc(s.visits, func(a, b *visit) int { return cmp.Compare(a.due, b.due) })
	act := v.plan[0]
	at := v.due
	v.plan = v.plan[1:]
	if len(v.plan) > 0 {
		v.due += v.plan[0].after
	} else {
		s.visits = slices.DeleteFunc(s.visits, func(other *visit) bool { return other == v })
		s.leave(v, at)
	}
	return s.action(v, act, at)
}

// leave ends a visit, and starts another a moment later.
func (s *Shop) leave(v *visit, at time.Duration) {
	s.absent = append(s.absent, v.who)
	s.arrive(at + s.between(100*time.Millisecond, 1500*time.Millisecond))
}

// arrive starts a visit of the user who has been away longest.
func (s *Shop) arrive(at time.Duration) {
	who := s.absent[0]
	s.absent = s.absent[1:]
	who.visits++
	v := &visit{who: who, number: who.visits, plan: s.plan(who)}
	v.due = at + v.plan[0].after
	s.visits = append(s.visits, v)
}

func (s *Shop) action(v *visit, a act, at time.Duration) Action {
	s.counter++
	result := Action{At: at, Key: usher.UserKey(v.who.key)}
	if a.update != nil {
		result.Traits = a.update
		return result
	}
	result.Event = a.event
	result.Event.UserID = v.who.key
	result.Event.MessageID = fmt.Sprintf("demo-%d", s.counter)
	result.Event.Context = map[string]any{"sessionId": fmt.Sprintf("%s-%d", v.who.key, v.number)}
	return result
}

func (s *Shop) between(low, high time.Duration) time.Duration {
	return low + time.Duration(s.random.Int64N(int64(high-low)))
}

// visit is a visit in progress.
type visit struct {
	who    *person
	number int
	plan   []act         // the remaining steps
	due    time.Duration // of the next step
}

// act is one step of a visit.
type act struct {
	after  time.Duration  // since the step before
	event  usher.Event    // without its ids
	update map[string]any // a trait update instead of an event
}
