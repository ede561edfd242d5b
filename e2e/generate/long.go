package generate

import (
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
)

const day = 24 * hour

// Long returns a source for lives of months. It continues the same stream, but half of its
// durations are days or weeks, and many of its conditions are sequences that outlast sessions.
func (s *Source) Long() *Source { return &Source{Rand: s.Rand, long: true} }

func (s *Source) longDuration() audience.Millis {
	return pick(s, day, 2*day, 3*day, 7*day, 14*day, 30*day, 90*day)
}

// Pause draws the time between two sessions in milliseconds: often whole days, so that
// messages fall on deadlines.
func (s *Source) Pause() int64 {
	switch s.IntN(8) {
	case 0, 1, 2:
		return int64(day)
	case 3:
		return int64(30*minute) + int64(s.IntN(int(hour)))
	case 4:
		return int64(s.IntN(int(10 * day)))
	}
	return int64(s.IntN(int(2 * day)))
}

// LongSequence draws a sequence whose steps are frequent events, and whose wait and lasts
// may span many sessions.
func (s *Source) LongSequence() *audience.Sequence {
	c := &audience.Sequence{}
	frequent := func() audience.Match {
		return audience.Match{Call: audience.Track, Names: pick(s, nil, []string{"Product *"}, []string{pick(s, eventNames()...)})}
	}
	for range 1 + s.IntN(2) + s.IntN(5)/4 {
		c.Steps = append(c.Steps, audience.Step{Match: frequent()})
	}
	var wait audience.Millis
	if len(c.Steps) == 1 || s.chance(40) {
		wait = s.longDuration()
		absent := audience.Match{Call: audience.Track, Names: []string{pick(s, "Bought", "Left", "Refunded")}}
		c.Steps = append(c.Steps, audience.Step{Match: absent, Absent: true, For: wait})
	}
	if s.chance(20) {
		c.Steps[0].As = "p"
		c.Steps[1].Match.Where = []audience.Comparison{{Path: "plan", Operators: []audience.Operator{{Op: pick(s, audience.OpEq, audience.OpNeq), Ref: "p.plan"}}}}
	}
	session, last := audience.Window{Session: true}, wait+s.duration()
	c.Within = pick(s, session, session, session, audience.Window{Session: true, Last: last}, audience.Window{Last: last}, audience.Window{Lifetime: true})
	if s.chance(85) {
		c.Lasts = pick(s, s.duration(), s.longDuration())
	}
	return c
}

// Unrelated draws the messages of a session that is no step of any sequence: a screen call by most of the
// keys. None has a userId, which could forward the history of a renamed id.
func (t *Traffic) Unrelated() (messages []Message) {
	keys := t.users
	if t.SignIns {
		keys = slices.Concat(keys, devices())
	}
	for i, key := range keys {
		if t.chance(30) || i < len(t.users) && t.chance(85) {
			messages = append(messages, t.encode(key, subject.KindEvents, map[string]any{"anonymousId": key, "type": "screen", "name": "Unrelated"}))
		}
	}
	return messages
}
