package dryrun_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestKeysInExpectations(t *testing.T) {
	t.Parallel()
	const source = `
entity: order
id: id
events: A
---
attribute: n
scope: order
value: {event: A, within: 1d}
---
audience: a
scope: order
when: {event: A, within: 1d}
goal: {event: A, within: 1d}
tests:
  - name: passes in any order of keys
    timeline: &two [{at: 0s, track: A, properties: {id: 1}}, {at: 0s, track: A, properties: {id: 2}}]
    expect: [{at: 0s, key: "order:2", entered: true}, {at: 0s, key: "order:1", entered: true}, {at: 1s, key: "order:3", attributes: {n: 0}}]
  - name: passes with the only key, and an entity is not the test's user
    timeline: [{at: 0s, userId: "order:1", traits: {a: 1}}, {at: 0s, track: A, properties: {id: 1}}, {at: 1s, track: A, properties: {id: 1}}]
    expect: [{at: 0s, entered: true}, {at: 1s, attributes: {n: 2}}, {at: 1s, converted: true}]
  - {name: fails for another key, timeline: *two, expect: [{at: 0s, key: "order:1", entered: true}, {at: 0s, key: "order:3", entered: true}]}
  - {name: "error: has 2 keys", timeline: *two, expect: [{at: 0s, attributes: {n: 1}}]}
  - {name: "error: of the form order:ID", timeline: *two, expect: [{at: 0s, key: "1", entered: true}]}
  - {name: "error: a key of scope user", timeline: *two, expect: [{at: 0s, key: "1", attributes: {n: 1}}]}
`
	checkAll(t, []byte(source), func(test *audience.Test, o *dryrun.Outcome, err error) {
		if want, invalid := strings.CutPrefix(test.Name, "error: "); invalid {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v", test.Name, err)
			}
		} else if err != nil || o.Passed() != strings.HasPrefix(test.Name, "passes") {
			t.Errorf("%s: got %+v, %v", test.Name, o, err)
		}
	})
}

func compileRevision(t *testing.T, revision uint64, text string) *rules.RuleSet {
	t.Helper()
	defs, err := rules.Parse("a.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: revision})
	}
	set, err := rules.Compile(revision, versioned)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// TestScopesAcrossEdits follows a user and a key that its sender prefixed, while the entity is declared, used and
// deleted. After each step, every state must survive its snapshot.
func TestScopesAcrossEdits(t *testing.T) {
	t.Parallel()
	const (
		pro    = "when: {all: [{trait: plan, eq: pro}, {held: {trait: plan, eq: pro}, for: 1ms}]}}\n"
		users  = "- {audience: all, everyone: true, when: {not: {event: Z}}}\n- {audience: de, when: {context: locale, eq: de}}\n"
		entity = "- {entity: account, id: id, events: A}\n"
	)
	var got []string
	run := dryrun.New(compileRevision(t, 1, users+"- {audience: pro, "+pro), session.Config{}, func(p *membership.Published) {
		got = append(got, fmt.Sprintf("%s %s %s", p.Key, p.Kind, p.Audience))
	})
	for i, step := range []struct{ input, want string }{
		{`{"userId":"u","type":"identify","traits":{"plan":"pro"}}`, "u entered all, u entered pro"},
		{`{"userId":"account:a","type":"identify","traits":{"plan":"pro"}}`, "account:a entered all, account:a entered pro"},
		{entity + users + "- {audience: pro, " + pro + "- {audience: team, scope: account, " + pro, "account:a entered team, account:a exited all, account:a exited pro"},
		{entity + users + "- {audience: pro, scope: account, " + pro + "- {audience: team, scope: account, when: {context: locale, eq: de}}", "account:a entered pro, account:a exited team, u exited pro"},
		{`{"userId":"u","event":"B","context":{"locale":"de"},"properties":{"id":"a"}}`, "u entered de"},
		{`{"userId":"u","event":"A","context":{"locale":"de"},"properties":{"id":"a"}}`, "account:a entered team"},
		{users + "- {audience: pro, " + pro, "account:a exited pro, account:a exited team, u entered pro"},
	} {
		at, seq := int64(1000*(i+1)), uint64(i+1)
		var err error
		if got = nil; step.input[0] == '{' {
			err = run.Apply(dryrun.Message{At: at, Seq: seq, Body: []byte(step.input)})
		} else {
			err = run.Replace(dryrun.Change{At: at, Seq: seq, Rules: compileRevision(t, seq, step.input)}, nil)
		}
		if err == nil {
			err = run.Advance(at + 10)
		}
		if slices.Sort(got); err != nil || strings.Join(got, ", ") != step.want {
			t.Errorf("step %d: got %q, %v; want %s", i, got, err, step.want)
		}
		run.Sessions(func(s *session.Session) {
			if _, err := s.Copy(); err != nil {
				t.Errorf("step %d: %v", i, err)
			}
		})
	}
}
