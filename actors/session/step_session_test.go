package session_test

import (
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// sessionEnd is when the session of [heardOnce] ends.
const sessionEnd = start + 30*60_000

func TestSessionEndIsADeadlineOnlyIfItChangesSomething(t *testing.T) {
	t.Parallel()
	for definition, want := range map[string]int64{
		`{audience: a, when: {event: A, within: lifetime}}`:                       membership.Never,
		`{audience: a, when: {event: A, within: 1d}}`:                             start + oneDay,
		`{audience: a, when: {event: A, within: session}}`:                        sessionEnd,
		`{audience: a, when: {event: A, within: session, count: 2}}`:              membership.Never,
		`{audience: a, when: {event: B, within: session}}`:                        membership.Never,
		`{audience: a, when: {session: events, gte: 1}}`:                          sessionEnd,
		`{audience: a, when: {session: events, gte: 2}}`:                          membership.Never,
		`{audience: a, when: {session: age, gte: 1m}}`:                            start + 60_000,
		`{audience: a, when: {session: age, gte: 1h}}`:                            membership.Never,
		`{audience: a, when: {event: A, within: lifetime}, on_session_end: exit}`: sessionEnd,
		`{audience: a, when: {event: B, within: lifetime}, on_session_end: exit}`: membership.Never,
		`{attribute: a, public: true, value: {event: A, within: session}}`:        sessionEnd,
		`{attribute: a, public: true, value: {event: B, within: session}}`:        membership.Never,
		`{attribute: a, public: true, value: {session: events}}`:                  sessionEnd,
	} {
		if got := heardOnce(t, compileYAML(t, 1, definition), session.Config{}).Next(); got != want {
			t.Errorf("%s: got the deadline %d, want %d", definition, got, want)
		}
	}
}

func TestViewClosesASessionWithoutDeadline(t *testing.T) {
	t.Parallel()
	s := heardOnce(t, compileYAML(t, 1, never), session.Config{})
	for now, want := range map[int64]bool{sessionEnd - 1: true, sessionEnd: false} {
		if got := s.ViewAt(now).Session != nil; got != want {
			t.Errorf("%d ms after the event: got open %t, want %t", now-start, got, want)
		}
	}
}

func TestUserOutlivesASessionWithoutDeadline(t *testing.T) {
	t.Parallel()
	const retention = 60_000
	for at, want := range map[int64]bool{sessionEnd - 1: false, sessionEnd: true} {
		s := heardOnce(t, compileYAML(t, 1, never), session.Config{Forget: retention})
		purgeable := s.RetentionStart() <= at-retention
		out, err := s.Step(rules.NewEvaluator(), rules.Input{Kind: rules.TickInput, At: at, Seq: 2})
		if err != nil || out.Anew != want || purgeable != want {
			t.Errorf("%d ms after the event: got expired %t, purgeable %t, %v; want both %t", at-start, out.Anew, purgeable, err, want)
		}
	}
}

func TestEditThatReadsSessionsSkipsOnlyEndedOnes(t *testing.T) {
	t.Parallel()
	from := compileYAML(t, 1, never)
	stored := heardOnce(t, from, session.Config{}).Encode(nil)
	for _, c := range []struct {
		when string
		at   int64
		want bool
	}{
		{`{session: events, gte: 1}`, sessionEnd - 1, false},
		{`{session: events, gte: 1}`, sessionEnd, true},
		{`{session: age, gte: 1m}`, sessionEnd, false}, // a load would find a deadline before the edit
	} {
		to := compileYAML(t, 2, never+"---\naudience: new\nwhen: "+c.when)
		change := rules.Input{Kind: rules.RulesInput, At: c.at, Seq: 2, Rules: to}
		if got := session.NewProbe(session.Config{}).Unaffected("u", stored, from, change); got != c.want {
			t.Errorf("%s, %d ms after the event: got skipped %t, want %t", c.when, c.at-start, got, c.want)
		}
	}
}
