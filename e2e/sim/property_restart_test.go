package sim

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// These metamorphic tests transform a case in a way that must have no effect, or a known one, and compare the
// transitions. They need no auditor.

// metamorphicCases is how many cases each of them takes.
const metamorphicCases = 150

// places is how many log sequences each message of a case occupies, so that its transfers get sequences of
// their own, as in a real log.
const places = 100

// deliveries runs a case on the engine, and returns every input with its transitions.
func (c *differentialCase) deliveries(t *testing.T) []delivery {
	t.Helper()
	d, err := newDriver(nil, session.Config{}, c.revisions)
	if err != nil {
		t.Fatal(err)
	}
	d.transfers = true
	for _, m := range c.log {
		revision := c.applied[m.Seq]
		m.Seq *= places
		if err := d.read(&m, revision); err != nil {
			t.Fatal(err)
		}
	}
	return d.deliveries
}

// allOf returns the deliveries' transitions sorted by key, because the order of deadlines among keys does not
// matter.
func allOf(told []delivery) []membership.Transition {
	var out []membership.Transition
	for _, d := range told {
		out = append(out, d.transitions...)
	}
	slices.SortStableFunc(out, func(a, b membership.Transition) int { return cmp.Compare(a.Key, b.Key) })
	return out
}

// userStates replays deliveries on user states.
type userStates struct {
	t          *testing.T
	deliveries []delivery
	set        map[membership.UserKey]*rules.RuleSet // before the key's first delivery
	sessions   map[membership.UserKey]*session.Session
	ev         *rules.Evaluator
}

func newUserStates(t *testing.T, c *differentialCase, told []delivery) *userStates {
	s := &userStates{
		t: t, deliveries: told, ev: rules.NewEvaluator(),
		set: make(map[membership.UserKey]*rules.RuleSet), sessions: make(map[membership.UserKey]*session.Session),
	}
	for _, d := range told {
		if s.set[d.key] == nil {
			s.set[d.key] = c.setAt(t, d.input.Seq)
		}
	}
	return s
}

// setAt compiles the rule set that is active before a message.
func (c *differentialCase) setAt(t *testing.T, seq uint64) *rules.RuleSet {
	t.Helper()
	revision := uint64(0)
	for at, r := range c.applied {
		if at*places < seq {
			revision = max(revision, r)
		}
	}
	set, err := rules.Compile(revision, c.revisions[revision])
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// deliver applies the delivery at index i.
func (s *userStates) deliver(i int) session.Output {
	s.t.Helper()
	d := s.deliveries[i]
	if s.sessions[d.key] == nil {
		s.sessions[d.key] = session.New(d.key, s.set[d.key], session.Config{})
	}
	out, err := s.sessions[d.key].Step(s.ev, d.input)
	if err != nil {
		s.t.Fatal(err)
	}
	out.Transitions = slices.Clone(out.Transitions)
	return out
}

// saved encodes every user state.
func (s *userStates) saved() map[membership.UserKey][]byte {
	out := make(map[membership.UserKey][]byte)
	for key, one := range s.sessions {
		out[key] = one.Encode(nil)
	}
	return out
}

// loaded returns a copy whose states are decoded from saved.
func (s *userStates) loaded(saved map[membership.UserKey][]byte) *userStates {
	s.t.Helper()
	other := *s
	other.sessions = make(map[membership.UserKey]*session.Session)
	for key, state := range saved {
		one, err := session.Decode(key, state, s.sessions[key].Rules(), session.Config{})
		if err != nil {
			s.t.Fatal(err)
		}
		other.sessions[key] = one
	}
	return &other
}

// TestAnySplit stops a log at every point, and continues with user states that were encoded and decoded
// there.
func TestAnySplit(t *testing.T) {
	transitions := 0
	for seed := range uint64(metamorphicCases) {
		c := drawDifferential(seed, generate.Whole)
		told := c.deliveries(t)
		straight := newUserStates(t, c, told)
		for i := range told {
			other := straight.loaded(straight.saved())
			for j := i; j < len(told); j++ {
				checkSame(t, seed, fmt.Sprintf("split before %d, at %d", i, j), other.deliver(j).Transitions, told[j].transitions)
			}
			straight.deliver(i)
			transitions += len(told[i].transitions)
		}
	}
	enough(t, transitions)
}

// TestAnyCheckpoint replays the log from every point, with each user state saved at a later point of its own.
func TestAnyCheckpoint(t *testing.T) {
	transitions, skipped := 0, 0
	for seed := range uint64(metamorphicCases) {
		c, source := drawDifferential(seed, generate.Whole), generate.New(seed, 9)
		told := c.deliveries(t)
		states, loaded := make([]map[membership.UserKey][]byte, len(told)+1), newUserStates(t, c, told)
		sets := make([]map[membership.UserKey]*rules.RuleSet, len(told)+1)
		for i := range len(told) + 1 {
			states[i], sets[i] = loaded.saved(), loaded.ruleSets()
			if i < len(told) {
				loaded.deliver(i)
			}
		}
		for from := range told {
			again, place := newUserStates(t, c, told), make(map[membership.UserKey]int)
			for _, key := range keysOf(told) {
				at := from + source.IntN(len(told)+1-from)
				if state := states[at][key]; state != nil {
					one, err := session.Decode(key, state, sets[at][key], session.Config{})
					if err != nil {
						t.Fatal(err)
					}
					again.sessions[key], place[key] = one, at
				}
			}
			for i := from; i < len(told); i++ {
				out, want := again.deliver(i), told[i].transitions
				if i < place[told[i].key] {
					skipped++
					want = nil
				}
				transitions += len(want)
				checkSame(t, seed, fmt.Sprintf("from %d, at %d", from, i), out.Transitions, want)
			}
		}
	}
	enough(t, transitions)
	if skipped < metamorphicCases {
		t.Errorf("only %d deliveries were there already", skipped)
	}
}

func (s *userStates) ruleSets() map[membership.UserKey]*rules.RuleSet {
	out := make(map[membership.UserKey]*rules.RuleSet)
	for key, one := range s.sessions {
		out[key] = one.Rules()
	}
	return out
}

func keysOf(told []delivery) []membership.UserKey {
	var out []membership.UserKey
	for _, d := range told {
		if !slices.Contains(out, d.key) {
			out = append(out, d.key)
		}
	}
	return out
}

func checkSame(t *testing.T, seed uint64, what string, got, want []membership.Transition) {
	t.Helper()
	for i := range max(len(got), len(want)) {
		g, w := "nothing more", "nothing more"
		if i < len(got) {
			g = fmt.Sprintf("%+v", got[i])
		}
		if i < len(want) {
			w = fmt.Sprintf("%+v", want[i])
		}
		if g != w {
			t.Fatalf("case %d, %s: transition %d: got\n%s\nwant\n%s", seed, what, i, g, w)
		}
	}
}

func enough(t *testing.T, transitions int) {
	t.Helper()
	t.Logf("%d transitions compared", transitions)
	if transitions < metamorphicCases {
		t.Errorf("only %d transitions: too few to tell anything", transitions)
	}
}

// hasID reports whether a message is a valid event with a messageId.
func (c *differentialCase) hasID(i int) bool {
	if c.log[i].Kind != subject.KindEvents {
		return false
	}
	set, err := rules.Compile(0, nil)
	if err != nil {
		panic(fmt.Sprintf("sim: nothing does not compile: %v", err))
	}
	e, err := set.DecodeEvent(c.log[i].Payload, c.log[i].Encoding)
	return err == nil && e.MessageID != ""
}
