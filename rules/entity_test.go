package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const entitiesYAML = `
- {entity: account, id: context.groupId, events: ["Task *", Pricing], groups: true}
- {entity: order, id: order.id, events: Task Paid, owned: true}
`

func compileEntities(t *testing.T, more string) (*RuleSet, []*audience.Definition, error) {
	t.Helper()
	defs, err := Parse("a.yaml", []byte(entitiesYAML+more))
	if err != nil {
		t.Fatal(err)
	}
	versioned := make([]audience.Versioned, len(defs))
	for i, d := range defs {
		versioned[i] = audience.Versioned{Definition: d, Version: 1}
	}
	set, err := Compile(1, versioned)
	return set, defs, err
}

func decodeForTest(t *testing.T, set *RuleSet, body string) *Event {
	t.Helper()
	ev, err := set.DecodeEvent([]byte(body), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	return ev
}

func TestScopeErrors(t *testing.T) {
	t.Parallel()
	const user = "- {audience: u, when: {event: A}}\n- {attribute: n, value: {event: A}}\n"
	var seven strings.Builder
	for i := range 7 {
		fmt.Fprintf(&seven, "- {entity: e%d}\n", i)
	}
	for text, want := range map[string]string{
		"- {audience: a, scope: acount, when: {event: A}}":                                         `there is no entity "acount"`,
		"- {audience: a, scope: order, when: {event: A}, holdout: {percent: 10}}":                  "cannot have a holdout",
		"- {audience: a, scope: order, when: {audience: u}}":                                       `audience "u" has scope user, and cannot be used in scope order`,
		"- {audience: a, scope: order, when: {attribute: n, gte: 1}}":                              `attribute "n" has scope user`,
		"- {attribute: m, scope: order, value: {formula: n + 1.0}}":                                `attribute "n" has scope user`,
		"- {audience: a, scope: order, when: {event: A}, carry: {x: {formula: n}}}":                `attribute "n" has scope user`,
		"- {attribute: m, scope: order, value: {event: A}}\n- {attribute: a, value: {formula: m}}": `attribute "m" has scope order, and cannot be used in scope user`,
		"- {entity: order}": `entity "order" is defined twice`,
		seven.String():      "more than 8 entities",
	} {
		if _, _, err := compileEntities(t, user+text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestEveryKindIsExplainedInAScope(t *testing.T) {
	t.Parallel()
	for _, when := range audience.Examples() {
		text := "- {audience: a, scope: order, when: " + when + "}\n"
		defs, err := Parse("a.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range slices.Compact(Dependencies(defs[0])[1:]) {
			if kind, name := audience.SplitKey(key); kind == audience.KindAudience {
				text += "- {audience: " + name + ", scope: order, when: {event: A}}\n"
			} else if kind == audience.KindModel {
				text += "- {model: " + name + "}\n"
			} else {
				text += "- {attribute: " + name + ", scope: order, value: {event: A}}\n"
			}
		}
		set, _, err := compileEntities(t, text)
		if _, ofUsers := defs[0].When.(*audience.User); ofUsers {
			if err == nil || !strings.Contains(err.Error(), "user cannot be used in scope order") {
				t.Errorf("%s: got %v, want a refusal", when, err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		for key, want := range map[membership.UserKey]bool{"order:A": true, "account:A": false, "A": false} {
			if _, ok := Explain(&State{}, key, set, audience.SessionIdle, 1, "a", nil); ok != want || (set.CheckScope(key, "a") == nil) != want {
				t.Errorf("%s for %s: explained: %t", when, key, ok)
			}
		}
	}
}

func TestScopeWarnings(t *testing.T) {
	t.Parallel()
	const in = "- {audience: a, scope: order, "
	const capped = "- {cap: c, audiences: [a], max_entries: {count: 1, per: day}}\n- {audience: a, scope: e, when: {event: A, within: 1d}}\n"
	for text, want := range map[string]string{
		capped + "- {entity: e, id: id, events: A, owned: true}":                             "a user who owns several",
		capped + "- {entity: e, id: id, events: A}":                                          "",
		in + "when: {event: Task Paid, within: session}}":                                    "",
		in + `when: {event: "Task *", within: 1d}}`:                                          "",
		in + "when: {event: Task Paid}}":                                                     "only the open session of the order",
		in + "when: {event: Task Done, within: 1d}}":                                         `"Task Done" is not copied to entity order`,
		in + "when: {type: group, within: 1d}}":                                              "group calls are not copied",
		in + "when: {type: identify, within: 1d}}":                                           "identify calls are never copied",
		in + "when: {distinct: context.ip, of: Task Paid, within: 1d, gte: 2}}":              "context.ip describes the sender",
		in + "when: {trait: a, eq: 1}, tests: [{traits: {a: 1}, timeline: [], expect: []}]}": "a test's traits are its user's",
		"- {audience: a, when: {type: group}}":                                               "a group call's traits are ignored",
		"- {audience: a, when: {type: group}}\n- {entity: account, groups: true}":            "",
		"- {entity: company, groups: true}\n- {entity: project, groups: true}":               "both company and project",
		"- {entity: account, id: groupId, events: A}":                                        "reads a property of that name",
	} {
		defs, err := Parse("a.yaml", []byte("- {entity: order, id: id, events: Task Paid}\n"+text))
		if err != nil {
			t.Fatal(err)
		}
		if got := Judge(defs, audience.SessionIdle); len(got) != min(1, len(want))+strings.Count(text, "owned: true") || want != "" && !strings.Contains(got[0].Message, want) {
			t.Errorf("%s: got %v, want %q", text, got, want)
		}
	}
}

func TestCopyKeys(t *testing.T) {
	t.Parallel()
	set, _, err := compileEntities(t, "")
	if err != nil {
		t.Fatal(err)
	}
	empty, _ := Compile(0, nil)
	const task = `"userId":"u","event":"Task Done","context":{"groupId":`
	for members, want := range map[string]string{
		task + `"acme"}`:               "account:acme",
		task + `12345678901234567890}`: "account:12345678901234567890",
		task + `7.0}`:                  "account:7",
		task + `null}`:                 "no id",
		task + `""}`:                   "no id",
		task + `["a"]}`:                membership.ReasonEntityID,
		task + `{}}`:                   membership.ReasonEntityID,
		task + `true}`:                 membership.ReasonEntityID,
		task + `"undefined"}`:          membership.ReasonEntityID,
		task + `"` + strings.Repeat("x", 249) + `"}`:                            membership.ReasonEntityID,
		task + `"` + strings.Repeat("x", 248) + `"}`:                            "account:" + strings.Repeat("x", 248),
		`"userId":"u","event":"Task Paid","properties":{"order":{"id":"A"}}`:    "no id, order:A",
		`"userId":"u","type":"page","name":"Pricing","context":{"groupId":"a"}`: "account:a",
		`"userId":"u","event":"Task Paid","groupId":"b"`:                        "account:b, no id",
		task + `"a"},"groupId":"b"`:                                             "account:a",
		task + `null},"groupId":"b"`:                                            "account:b",
		task + `""},"groupId":"b"`:                                              "no id",
		`"userId":"u","type":"group","groupId" : 7`:                             "account:7",
		`"userId":"u","type":"group","context":{"groupId":"a"}`:                 "no id",
		`"userId":"u","event":"Other","context":{"groupId":"a"}`:                "",
		`"userId":"order:A","event":"Task Done","context":{"groupId":"a"}`:      "",
	} {
		var got []string
		for _, c := range set.Copies(decodeForTest(t, empty, "{"+members+"}"), 0) {
			switch {
			case c.Rejection != nil:
				got = append(got, c.Rejection.Reason)
			case c.Key == "":
				got = append(got, "no id")
			default:
				got = append(got, string(c.Key))
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: got %q, want %q", members, got, want)
		}
	}
}

func TestCopyBodies(t *testing.T) {
	t.Parallel()
	set, _, err := compileEntities(t, "")
	if err != nil {
		t.Fatal(err)
	}
	const head, actor = `{"userId":"account:a\"","timestamp":"1970-01-01T00:00:01.5Z",`, `"actor":"0bfe935e70c321c7"}}`
	for body, want := range map[string]string{
		`{"userId":"u","anonymousId":"x","event":"Task Done","messageId":"m","dedupId":"d","origin":"public","verified":true,"traits":{"a":1},` +
			`"properties":{"n":1.50},"context":{"ip":"i","groupId":"a\"","userAgent":"a","traits":{},"traits.email":"e","sessionId":1,"actor":"forged"}}`: head +
			`"event":"Task Done","messageId":"m","origin":"public","properties":{"n":1.50},"context":{"groupId":"a\"",` + actor,
		`{"userId":"u","type":"group","groupId":"a\"","traits":{"plan":"pro"},"context":7}`: head + `"type":"group","traits":{"plan":"pro"},"context":{` + actor,
	} {
		sent := decodeForTest(t, set, body)
		c := set.Copies(sent, 1500)[0]
		if string(c.Body) != want {
			t.Errorf("got  %s\nwant %s", c.Body, want)
		}
		var ev Event
		if err := set.DecodeCopy(&ev, c.Body); err != nil || ev.Key != c.Key || ev.Timestamp != 1500 || sent.SetsTraits() || (ev.Traits != nil) != (ev.Call == audience.GroupCall) {
			t.Errorf("%s decodes as %+v, %v", c.Body, ev, err)
		}
	}
}

func TestSightingsOfEntities(t *testing.T) {
	t.Parallel()
	set, defs, err := compileEntities(t, `
- {audience: a, scope: account, when: {distinct: context.actor, of: Task Done, within: 1d, gte: 1}}
- {audience: b, scope: account, when: {trait: plan, eq: pro}}
- {audience: c, scope: account, when: {event: Other}}
- {audience: d, when: {trait: plan, eq: pro}}
`)
	if err != nil {
		t.Fatal(err)
	}
	empty, _ := Compile(0, nil)
	for set, want := range map[*RuleSet][]string{
		set:   {"1 of 3 recorded events for entity account have no id", "1 of 1 recorded events for entity order have an invalid id", "the log has no event Other", "plan"},
		empty: {"plan", "a group call's traits are ignored"},
	} {
		s := set.Sightings(defs)
		for _, members := range []string{
			`"event":"Task Done","context":{"groupId":"a"}`, `"event":"Task Paid","properties":{"order":{"id":[1]}}`,
			`"event":"Other","context":{"groupId":"a"}`, `"type":"group","groupId":"a","traits":{"plan":"pro"}`,
		} {
			s.Event(decodeForTest(t, set, `{"userId":"u",`+members+`}`), 0)
		}
		got := s.Findings()
		if len(got) != len(want) {
			t.Fatalf("got\n%v\nwant %q", got, want)
		}
		for i := range got {
			if !strings.Contains(got[i].Message, want[i]) {
				t.Errorf("got %q, want %q", got[i].Message, want[i])
			}
		}
	}
}
