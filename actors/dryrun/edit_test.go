package dryrun_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const replacedRules = `
audience: lately
when: {event: A, within: 3s}
---
audience: rarely
when: {all: [{event: B}, {audience: lately, is: not_member}]}
---
audience: visiting
when: {event: "*", count: {gte: 2}}
status: shadow
---
audience: since-before
when: {event: A, count: {gte: 3}, within: lifetime}
backfill: {replay: 20s}
`

// TestReplaceEqualsSimple changes the rules in the middle of a log, and compares a run with user states that
// are stepped individually.
func TestReplaceEqualsSimple(t *testing.T) {
	first := compile(t, twinRules)
	defs, err := rules.Parse("replaced.yaml", []byte(replacedRules))
	if err != nil {
		t.Fatal(err)
	}
	versioned := make([]audience.Versioned, len(defs))
	for i, d := range defs {
		versioned[i] = audience.Versioned{Definition: d, Version: 2}
	}
	second, err := rules.Compile(2, versioned)
	if err != nil {
		t.Fatal(err)
	}
	config, changed := session.Config{Idle: 9000}, 0
	for seed := range uint64(100) {
		log := randomLog(rand.New(rand.NewPCG(seed, 1)))
		var got []string
		run := dryrun.New(first, config, func(p *membership.Published) {
			got = append(got, told(&p.Transition))
			if p.Cause == membership.CauseRuleChanged {
				changed++
			}
		})
		simple := simpleRun{set: first, config: config, sessions: map[membership.UserKey]*session.Session{}, ev: rules.NewEvaluator()}
		for i, m := range log {
			if i == len(log)/2 {
				simple.replace(t, m, second, log[:i])
				if err := run.Replace(dryrun.Change{At: m.At, Seq: m.Seq, Rules: second}, before(log[:i])); err != nil {
					t.Fatal(err)
				}
				continue
			}
			if err := run.Apply(m); err != nil {
				t.Fatal(err)
			}
			simple.apply(t, m)
		}
		if err := run.Replace(dryrun.Change{At: 1e9, Seq: 1e9, Rules: first}, nil); err != nil || run.Rules() != second {
			t.Fatalf("seed %d: %v; an earlier revision is in force", seed, err)
		}
		simple.pass(t, 1e9)
		if len(got) < 10 || !slices.Equal(got, simple.out) {
			t.Fatalf("seed %d: got %d transitions\n%q\nwant\n%q", seed, len(got), got, simple.out)
		}
	}
	if changed < 100 {
		t.Errorf("only %d transitions by a change of rules", changed)
	}
}

// before returns a log as the history for a backfill.
func before(log []dryrun.Message) dryrun.Past {
	return func(_ int64, each func(dryrun.Message)) error {
		for _, m := range log {
			each(m)
		}
		return nil
	}
}

func (s *simpleRun) replace(t *testing.T, m dryrun.Message, set *rules.RuleSet, log []dryrun.Message) {
	s.pass(t, m.At)
	plan := rules.NewReplay(s.set, set)
	s.set = set
	for _, key := range slices.Sorted(maps.Keys(s.sessions)) {
		in := rules.Input{Kind: rules.RulesInput, At: m.At, Seq: m.Seq, Rules: set}
		replay := session.NewReplay(plan, rules.Reach{Until: m.At}, s.config)
		for _, past := range log {
			if past.Kind != rules.EventInput {
				continue
			}
			ev, err := set.DecodeEvent(past.Body, past.Encoding)
			if err == nil && ev.Key == key {
				replay.Step(key, rules.Input{Kind: past.Kind, At: past.At, Seq: past.Seq, Event: ev})
			}
		}
		in.Backfill = replay.End(m.At, m.Seq).Of(key)
		s.step(t, s.sessions[key], in)
	}
}
