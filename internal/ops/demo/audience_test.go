package demo

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// compiled returns the demo's audiences, as they are evaluated.
func compiled(t *testing.T) *rules.RuleSet {
	t.Helper()
	files, err := Audiences()
	if err != nil || len(files) != 5 {
		t.Fatalf("%d files, %v; want 5", len(files), err)
	}
	var versioned []audience.Versioned
	var definitions []*audience.Definition
	for name, text := range files {
		parsed, err := rules.Parse(name, text)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range parsed {
			if d.Name == "" || d.Description == "" || len(d.Tests) == 0 {
				t.Errorf("%s: no name, description or tests; the demo is also an example", name)
			}
			definitions = append(definitions, d)
			versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
		}
	}
	if warnings := rules.Judge(definitions, audience.SessionIdle); len(warnings) > 0 {
		t.Errorf("the demo's audiences are doubtful: %v", warnings)
	}
	set, err := rules.Compile(1, versioned)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// TestEveryAudienceLives plays the shop in virtual time: within a minute every
// audience has an entry and an exit, and time alone makes two kinds of exit,
// the first entry in the first seconds. Any seed will do.
func TestEveryAudienceLives(t *testing.T) {
	t.Parallel()
	set := compiled(t)
	for seed := range uint64(10) {
		lived := live(t, set, seed)
		for audience, n := range lived.count {
			if n[membership.Entered] == 0 || n[membership.Exited] == 0 {
				t.Errorf("seed %d: %s has %d entries and %d exits", seed, audience, n[membership.Entered], n[membership.Exited])
			}
		}
		if len(lived.count) != 5 {
			t.Errorf("seed %d: transitions of %d audiences, want 5", seed, len(lived.count))
		}
		if lived.exits[membership.CauseWindow] == 0 || lived.exits[membership.CauseSessionEnd] == 0 {
			t.Errorf("seed %d: exits by cause %v; want some by window and some by session_end", seed, lived.exits)
		}
		if lived.first > 5*time.Second {
			t.Errorf("seed %d: the first entry comes after %v", seed, lived.first)
		}
	}
}

// life is the result of one minute in the shop.
type life struct {
	count map[membership.AudienceKey]map[membership.TransitionKind]int
	exits map[membership.Cause]int
	first time.Duration // entry
}

// opening is the instant at which the shop opens.
const opening = int64(1_800_000_000_000)

func live(t *testing.T, set *rules.RuleSet, seed uint64) life {
	t.Helper()
	l := life{count: map[membership.AudienceKey]map[membership.TransitionKind]int{}, exits: map[membership.Cause]int{}, first: time.Hour}
	sessions := map[membership.UserKey]*session.Session{}
	evaluator := rules.NewEvaluator()
	for n, a := range play(seed, time.Minute) {
		s := sessions[a.Key]
		if s == nil {
			s = session.New(a.Key, set, session.Config{Idle: audience.Millis(Idle.Milliseconds())})
			sessions[a.Key] = s
		}
		in := input(t, set, a)
		in.At, in.Seq = opening+a.At.Milliseconds(), uint64(n+1)
		l.step(t, s, evaluator, in)
	}
	for _, s := range sessions {
		l.step(t, s, evaluator, rules.Input{Kind: rules.TickInput, At: opening + time.Minute.Milliseconds(), Seq: 1 << 40})
	}
	return l
}

func (l *life) step(t *testing.T, s *session.Session, ev *rules.Evaluator, in rules.Input) {
	t.Helper()
	out, err := s.Step(ev, in)
	if err != nil {
		t.Fatal(err)
	}
	for _, tr := range out.Transitions {
		if l.count[tr.Audience] == nil {
			l.count[tr.Audience] = map[membership.TransitionKind]int{}
		}
		l.count[tr.Audience][tr.Kind]++
		if tr.Kind == membership.Exited {
			l.exits[tr.Cause]++
		} else {
			l.first = min(l.first, time.Duration(tr.Position.At-opening)*time.Millisecond)
		}
	}
}

// input is the action as it comes out of the log.
func input(t *testing.T, set *rules.RuleSet, a Action) rules.Input {
	t.Helper()
	if a.Traits != nil {
		return rules.Input{Kind: rules.TraitsInput, Traits: &rules.TraitUpdate{Key: a.Key, UserID: string(a.Key), Traits: a.Traits}}
	}
	payload, err := json.Marshal(a.Event)
	if err != nil {
		t.Fatal(err)
	}
	event, err := set.DecodeEvent(payload, membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	return rules.Input{Kind: rules.EventInput, Event: event}
}
