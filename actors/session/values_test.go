package session_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// valuesRun steps one user, one millisecond per message.
type valuesRun struct {
	tb  testing.TB
	s   *session.Session
	ev  *rules.Evaluator
	at  int64
	seq uint64
}

func newValuesRun(tb testing.TB, definitions string, cfg session.Config) *valuesRun {
	tb.Helper()
	return &valuesRun{tb: tb, s: session.New("u", compileYAML(tb, 1, definitions), cfg), ev: rules.NewEvaluator(), at: start}
}

func (r *valuesRun) step(in rules.Input) []membership.Transition {
	r.tb.Helper()
	r.at, r.seq = r.at+1, r.seq+1
	in.At, in.Seq = r.at, r.seq
	out, err := r.s.Step(r.ev, in)
	if err != nil {
		r.tb.Fatal(err)
	}
	return out.Transitions
}

// send applies an event with the given JSON fields.
func (r *valuesRun) send(format string, args ...any) []membership.Transition {
	r.tb.Helper()
	e, err := r.s.Rules().DecodeEvent(fmt.Appendf(nil, `{"userId":"u",`+format+`}`, args...), membership.JSON)
	if err != nil {
		r.tb.Fatal(err)
	}
	return r.step(rules.Input{Kind: rules.EventInput, Event: e})
}

func (r *valuesRun) profile(public bool) membership.Profile { return r.s.Profile(r.ev, r.at, public) }

func TestCarriedTraitsIgnorePages(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, `
- {attribute: address, value: {trait: email}}
- {attribute: link, value: {formula: "'mailto:' + address"}}
- audience: a
  when: {event: A}
  carry:
    direct: {trait: email}
    named: {attribute: address}
    computed: {attribute: link}
    allowed: {attribute: link, from_pages: true}
    plan: {trait: plan}
`, session.Config{})
	r.send(`"type":"identify","traits":{"plan":"pro"}`)
	r.send(`"type":"identify","origin":"public","traits":{"email":"x@example.com","plan":"free"}`)
	if got, want := r.send(`"event":"A"`)[0].Data, (membership.Values{"allowed": "mailto:x@example.com", "plan": "pro"}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := r.profile(false).Values["address"]; got != "x@example.com" {
		t.Errorf("got attribute %v: a profile sees traits as conditions do", got)
	}
}

func TestValuesOverTheSizeLimitAreOmitted(t *testing.T) {
	t.Parallel()
	const definitions = `
- {attribute: a, public: true, value: {trait: a}}
- {attribute: b, public: true, value: {trait: b}}
- {attribute: c, public: true, value: {trait: c}}
- {audience: all, when: {trait: a, exists: true}, carry: {a: {trait: a}, b: {trait: b}, c: {trait: c}}}
`
	const room = membership.DataMax - len(`{"a":"","b":"","c":""}`)
	for _, c := range []struct {
		sizes   [3]int
		omitted []string
	}{
		{[3]int{room - 2, 1, 1}, nil},
		{[3]int{1, room - 1, 1}, []string{"b"}},
		{[3]int{10, 5000, 5000}, []string{"b"}},
		{[3]int{5000, 5000, 9000}, []string{"a", "c"}},
	} {
		r := newValuesRun(t, definitions, session.Config{})
		entry := r.send(`"type":"identify","traits":{"a":%q,"b":%q,"c":%q}`, strings.Repeat("x", c.sizes[0]), strings.Repeat("x", c.sizes[1]), strings.Repeat("x", c.sizes[2]))[0]
		var read membership.Published
		if err := json.Unmarshal((&membership.Published{Transition: entry}).AppendJSON(nil), &read); err != nil {
			t.Fatal(err)
		}
		public := r.profile(true)
		var update membership.Attributes
		values, rest := r.ev.AppendPublic(nil)
		rest.Position, rest.Identified = public.Position, public.Identified
		encoded, _ := rest.AppendUpdate(nil, values)
		if err := json.Unmarshal(encoded, &update); err != nil || !reflect.DeepEqual(update, public.Attributes) {
			t.Errorf("%v: the update differs from the public profile: %v, %.200s", c.sizes, err, encoded)
		}
		if len(read.Omitted) > 0 || len(read.Data) != 3 || !slices.Equal(public.Omitted, c.omitted) || len(r.profile(false).Values) != 3 {
			t.Errorf("%v: data omits %v and the public profile %v, want nothing and %v", c.sizes, read.Omitted, public.Omitted, c.omitted)
		}
	}
}

func TestAnyValueOfAnEventIsCarried(t *testing.T) {
	t.Parallel()
	const room = rules.EventMax - 200
	list := func(member string) string {
		return "[" + strings.Repeat(member+",", room/(len(member)+1)-1) + member + "]"
	}
	for _, cart := range []string{list(`{"sku":"A-1","url":"/p?a=1&b=2"}`), list("0"), list("1e20"), `"` + strings.Repeat("<", room) + `"`} {
		r := newValuesRun(t, `
{audience: a, when: {event: A}, carry: {cart: {last: cart, of: A}}}
`, session.Config{})
		var want any
		if err := json.Unmarshal([]byte(cart), &want); err != nil {
			t.Fatal(err)
		}
		entry := r.send(`"event":"A","properties":{"cart":%s}`, cart)[0]
		if len(entry.Omitted) > 0 || len(entry.Inexact) > 0 || !reflect.DeepEqual(entry.Data["cart"], want) {
			t.Errorf("%.30s: omitted %v, inexact %v, data %.50v", cart, entry.Omitted, entry.Inexact, fmt.Sprint(entry.Data))
		}
	}
}

func TestDataOverItsLimitLosesTheLargestFields(t *testing.T) {
	t.Parallel()
	fields := "small: {last: small, of: A}"
	for i := range 10 {
		fields += fmt.Sprintf(", f%d: {last: text, of: A}", i)
	}
	r := newValuesRun(t, "{audience: a, when: {event: A}, carry: {"+fields+"}}", session.Config{})
	entry := r.send(`"event":"A","properties":{"small":1,"text":%q}`, strings.Repeat("x", membership.CarriedMax/9))[0]
	if want := []string{"f0", "f1"}; !slices.Equal(entry.Omitted, want) || len(entry.Data) != 9 {
		t.Errorf("got %d fields and omitted %v, want 9 and %v", len(entry.Data), entry.Omitted, want)
	}
}

func TestValuesOverTheMemoryLimitAreInexact(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, `
- {attribute: hourly, value: {event: A, within: 1h}}
- {attribute: ever, value: {event: A, within: lifetime}}
- {attribute: kinds, value: {distinct: n, of: A, within: 1h}}
- {attribute: twice, value: {formula: hourly * 2.0}}
- {attribute: texts, value: {last: text, of: B, keep: 10, within: 1h}}
- {attribute: first_text, value: {first: text, of: B, within: lifetime}}
- {audience: a, when: {event: B}, carry: {hourly: {attribute: hourly}}}
`, session.Config{})
	const n = audience.OccurrencesMax + 5
	for i := range n {
		r.send(`"event":"A","properties":{"n":%d}`, i)
	}
	var entries []membership.Transition
	for i := range 5 {
		entries = append(entries, r.send(`"event":"B","properties":{"text":"%d%s"}`, i, strings.Repeat("x", 20_000))...)
	}
	p := r.profile(false)
	texts := p.Values["texts"].([]any)
	if !slices.Equal(p.Inexact, []string{"hourly", "kinds", "texts", "twice"}) || !slices.Equal(entries[0].Inexact, []string{"hourly"}) ||
		p.Values["ever"] != float64(n) || p.Values["hourly"] != float64(audience.OccurrencesMax) ||
		len(texts) != 3 || texts[0].(string)[0] != '4' || p.Values["first_text"].(string)[0] != '0' {
		t.Errorf("got inexact %v and %v, counts %v and %v, %d texts", p.Inexact, entries[0].Inexact, p.Values["ever"], p.Values["hourly"], len(texts))
	}
	r.at += 2 * 60 * 60 * 1000
	r.send(`"event":"A","properties":{"n":1}`)
	if p := r.profile(false); p.Inexact != nil || p.Values["hourly"] != 1.0 {
		t.Errorf("after the window: got inexact %v, count %v", p.Inexact, p.Values["hourly"])
	}
}

func TestPublicProfile(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, `
- {attribute: shown, public: true, value: {event: A, within: 1h}}
- {attribute: secret, value: {event: A, within: 1m}}
- {audience: visible, when: {event: A}}
- {audience: hidden, public: false, when: {event: A, within: 10s}}
`, session.Config{})
	r.send(`"event":"A"`)
	p := r.profile(true)
	if !reflect.DeepEqual(p.Values, membership.Values{"shown": 1.0}) || !slices.Equal(p.Memberships, []membership.AudienceKey{"visible"}) || p.ExpiresAt.UnixMilli() != r.at+3_600_000 {
		t.Errorf("got %+v", p)
	}
	if p := r.profile(false); len(p.Values) != 2 || len(p.Memberships) != 2 || p.ExpiresAt.UnixMilli() != r.at+10_000 {
		t.Errorf("got %+v", p)
	}
}

func TestExplainTellsWhenAnAttributeConditionFlips(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, `
- {attribute: n, value: {event: A, within: 1h}}
- {audience: some, when: {attribute: n, gte: 2}}
- {audience: many, when: {attribute: n, gte: 100}}
`, session.Config{})
	for range 50 {
		r.send(`"event":"A"`)
	}
	if x, _ := r.s.Explain(r.at, "some", nil); x.When.Observed != 50.0 || *x.When.Changes != r.at-1+3_600_000 {
		t.Errorf("got %+v, changes at %d", x.When, *x.When.Changes)
	}
	if x, _ := r.s.Explain(r.at, "many", nil); x.When.Changes != nil || x.When.Missing == "" {
		t.Errorf("got %+v", x.When)
	}
	if r.send(`"event":"A"`); r.profile(false).Values["n"] != 51.0 {
		t.Errorf("after looking ahead: got %v", r.profile(false).Values)
	}
}

func TestExpiredUserHasAnEmptyProfile(t *testing.T) {
	t.Parallel()
	const hour = 60 * 60 * 1000
	r := newValuesRun(t, `{attribute: n, value: {event: A, within: lifetime}}`, session.Config{Forget: 10 * hour})
	r.send(`"event":"A"`)
	r.at += hour
	r.step(rules.Input{Kind: rules.TickInput})
	for _, c := range []struct {
		later int64
		want  float64
	}{{8 * hour, 1}, {9 * hour, 0}} {
		if got := r.s.Profile(r.ev, r.at+c.later, false).Values["n"]; got != c.want {
			t.Errorf("%d ms later: got %v, want %v", c.later, got, c.want)
		}
	}
}

func TestEditingValues(t *testing.T) {
	t.Parallel()
	const audiences = `
- {audience: many, when: {attribute: n, gte: 2}, carry: {%s: {attribute: n}}}
- {attribute: n, value: {event: %s, within: %s}}
`
	r := newValuesRun(t, fmt.Sprintf(audiences, "old", "A", "1h"), session.Config{})
	r.send(`"event":"A"`)
	r.send(`"event":"A"`)
	edit := func(revision uint64, args ...any) []membership.Transition {
		return r.step(rules.Input{Kind: rules.RulesInput, Rules: compileYAML(t, revision, fmt.Sprintf(audiences, args...))})
	}
	if got := edit(2, "new", "A", "2h"); len(got) > 0 || r.profile(false).Values["n"] != 2.0 {
		t.Errorf("after editing carry and the window: got %+v and %v", got, r.profile(false).Values)
	}
	if got := edit(3, "new", "B", "2h"); len(got) != 1 || got[0].Kind != membership.Exited || got[0].Cause != membership.CauseRuleChanged {
		t.Errorf("after editing the event: got %+v", got)
	}
}

func TestInvalidValuesAreRefused(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for i := range audience.AttributesMax + 1 {
		fmt.Fprintf(&many, "- {attribute: a%d, value: {trait: x}}\n", i)
	}
	for definitions, want := range map[string]string{
		`{attribute: a, value: {attribute: a}}`:                                              "a -> a",
		`[{attribute: a, value: {formula: b + 1.0}}, {attribute: b, value: {attribute: a}}]`: "a -> b -> a",
		`{attribute: a, value: {formula: nothing}}`:                                          "there is no attribute",
		`{audience: a, when: {attribute: b, gt: 1}}`:                                         "no attribute",
		`{audience: a, when: {event: A}, carry: {x: {attribute: b}}}`:                        "no attribute",
		`[{attribute: a, value: {event: A}}, {attribute: b, value: {formula: a * 2}}]`:       "2.0",
		`[{attribute: a, value: {trait: x}}, {attribute: b, value: {formula: a * 2}}]`:       "2.0",
		`[{attribute: a, value: {event: A}}, {audience: a, when: {event: A}}]`:               "name of an audience",
		`{attribute: a, value: {formula: "duration('1s')"}}`:                                 "JSON value",
		`{attribute: a, value: {event: A, count: 3}}`:                                        "no comparison",
		`{attribute: a, value: {trait: x, eq: 1}}`:                                           "no comparison",
		`{attribute: a, value: {sum: x, of: A, keep: 2}}`:                                    "keep",
		`{attribute: a, value: {last: x, of: A, keep: 101}}`:                                 "100",
		`{attribute: a, value: {session: age}}`:                                              "millisecond",
		`{attribute: a, value: {all: [{event: A}]}}`:                                         "value keyword",
		`{attribute: a, value: {trait: x, on_exit: true}}`:                                   "on_exit",
		`{attribute: a}`:                          "value",
		`{attribute: in, value: {trait: x}}`:      "reserved",
		`{attribute: my-name, value: {trait: x}}`: "underscores",
		`{audience: a, when: {event: A}, carry: {x: {event: A, from_pages: true}}}`: "from_pages",
		`{audience: a, when: {event: A}, carry: {"x y": {event: A}}}`:               "underscores",
		many.String(): "256",
	} {
		defs, err := rules.Parse("f", []byte(definitions))
		if err == nil {
			versioned := make([]audience.Versioned, len(defs))
			for i, d := range defs {
				versioned[i].Definition = d
			}
			_, err = rules.Compile(1, versioned)
		}
		var found audience.Diagnostics
		if !errors.As(err, &found) || found[0].Line == 0 || !strings.Contains(found[0].Message+found[0].Remedy, want) {
			t.Errorf("%.100s: got %v, want an error about %q with a line", definitions, err, want)
		}
	}
}

func TestSessionScopedCarryIsWarnedOf(t *testing.T) {
	t.Parallel()
	const abandoned = `when: {sequence: [{event: A}, {absent: B, for: 1h}], within: 1d, lasts: 1d}`
	for definition, warned := range map[string]bool{
		abandoned + `, carry: {x: {last: x, of: A}}`:                              true,
		abandoned + `, carry: {x: {attribute: pages}}`:                            true,
		`when: {trait: x, eq: 1}, hold_for: 1h, carry: {x: {event: A}}`:           true,
		abandoned + `, carry: {x: {last: x, of: A, within: 2d}}`:                  false,
		abandoned + `, on_session_end: exit, carry: {x: {last: x, of: A}}`:        false,
		`when: {event: A, count: 3, within: 1d}, carry: {x: {last: x, of: A}}`:    false,
		`when: {event: A, count: 3}, hold_for: 1m, carry: {x: {session: events}}`: false,
	} {
		defs, err := rules.Parse("f", []byte("[{attribute: pages, value: {session: pages}}, {audience: a, "+definition+"}]"))
		if err != nil {
			t.Fatal(err)
		}
		found := rules.Judge(defs, audience.SessionIdle)
		notes := len(slices.DeleteFunc(slices.Clone(found), func(d audience.Diagnostic) bool { return !d.Note }))
		if notes != 1 || (len(found) > notes) != warned {
			t.Errorf("%s: got %v, want the note on readers, and a warning: %t", definition, found, warned)
		}
	}
}
