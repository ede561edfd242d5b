package session_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// keptMax is SPEC.md's limit of occurrences per condition and user.
const keptMax = 4096

// TestBounds fills conditions to their limit, and adds one occurrence. The oldest is dropped, and the
// condition is inexact until that would have left its window anyway.
func TestBounds(t *testing.T) {
	for name, c := range map[string]struct {
		when  string
		event string // a format that takes the event's number
		first string // replaces the first event, if set
		at    string // the observed value at keptMax
		past  string // the observed value after one more
		exact bool   // the value stays exact after one more
	}{
		"a count over a window": {when: "{event: A, count: {gte: 5000}, within: 2h}", event: `"n":1`, at: "4096", past: "4097", exact: true},
		"a count that is settled by what is kept": {
			when: "{event: A, count: {between: [4000, 4090]}, within: 2h}", event: `"n":1`, at: "4092+", past: "4092+", exact: true,
		},
		"a count over the session is a number": {when: "{event: A, count: {gte: 5000}}", event: `"n":1`, at: "4096", past: "4097", exact: true},
		"a sum":                                {when: "{sum: n, of: A, gte: 9000, within: 2h}", event: `"n":1`, first: `"n":1000`, at: "5095", past: "4096"},
		"a sum over the lifetime is a number": {
			when: "{sum: n, of: A, gte: 9000, within: lifetime}", event: `"n":1`, first: `"n":1000`, at: "5095", past: "5096", exact: true,
		},
		"a maximum keeps what no younger one outdoes": {
			when: "{max: n, of: A, gte: 5000, within: 2h}", event: `"n":%d`, at: "4095", past: "4096", exact: true,
		},
		"a maximum of what falls":  {when: "{max: n, of: A, gte: 5000, within: 2h}", event: `"n":-%d`, first: `"n":0`, at: "0", past: "-1"},
		"the first":                {when: "{first: n, of: A, gte: 5000, within: 2h}", event: `"n":%d`, at: "0", past: "1"},
		"distinct":                 {when: "{distinct: n, of: A, gte: 5000, within: 2h}", event: `"n":%d`, at: "4096", past: "4097", exact: true},
		"distinct over a lifetime": {when: "{distinct: n, of: A, gte: 5000, within: lifetime}", event: `"n":%d`, at: "4096", past: "4097", exact: true},
	} {
		t.Run(name, func(t *testing.T) {
			body := func(i int) string {
				switch {
				case i == 0 && c.first != "":
					return c.first
				case strings.Contains(c.event, "%"):
					return fmt.Sprintf(c.event, i)
				}
				return c.event
			}
			f := newFeeder(t, "audience: a\nwhen: {any: ["+c.when+", {event: B, within: 1s}]}\n")
			for i := range keptMax {
				f.feed(int64(i), "A", body(i))
			}
			if got, want := f.branch().entry(keptMax), (observed{c.at, false}); got != want {
				t.Errorf("of %d: got %v, want %v", keptMax, got, want)
			}
			f.feed(keptMax, "A", body(keptMax))
			if got, want := f.branch().entry(keptMax+1), (observed{c.past, !c.exact}); got != want {
				t.Errorf("of one more: got %v, want %v", got, want)
			}
			if got := f.entry(3 * 3_600_000); got.inexact && strings.Contains(c.when, "2h") {
				t.Errorf("hours later: got %v, want what is exact", got)
			}
		})
	}
}

// observed is a condition's entry in a transition's reasons.
type observed struct {
	value   string
	inexact bool
}

// feeder gives track events to a session, at milliseconds since start.
type feeder struct {
	t       *testing.T
	session *session.Session
	ev      *rules.Evaluator
	seq     uint64
}

func newFeeder(t *testing.T, definition string) *feeder {
	s := session.New("u", compileYAML(t, 1, definition), session.Config{Idle: 24 * 3_600_000})
	return &feeder{t: t, session: s, ev: rules.NewEvaluator()}
}

func (f *feeder) feed(at int64, name, properties string) []membership.Transition {
	f.t.Helper()
	event, err := f.session.Rules().DecodeEvent(fmt.Appendf(nil, `{"type":"track","event":%q,"userId":"u","properties":{%s}}`, name, properties), membership.JSON)
	if err != nil {
		f.t.Fatal(err)
	}
	f.seq++
	out, err := f.session.Step(f.ev, rules.Input{Kind: rules.EventInput, At: start + at, Seq: f.seq, Event: event})
	if err != nil {
		f.t.Fatal(err)
	}
	return slices.Clone(out.Transitions)
}

// branch returns an independent copy.
func (f *feeder) branch() *feeder {
	f.t.Helper()
	s, err := session.Decode("u", f.session.Encode(nil), f.session.Rules(), session.Config{Idle: 24 * 3_600_000})
	if err != nil {
		f.t.Fatal(err)
	}
	return &feeder{t: f.t, session: s, ev: rules.NewEvaluator(), seq: f.seq}
}

// entry makes the user enter by event B, and returns the entry's reason for the other condition.
func (f *feeder) entry(at int64) observed {
	f.t.Helper()
	for _, tr := range f.feed(at, "B", "") {
		if tr.Kind == membership.Entered {
			return observed{fmt.Sprint(tr.Because[0].Observed), tr.Because[0].Inexact}
		}
	}
	f.t.Fatal("B made nobody enter")
	return observed{}
}
