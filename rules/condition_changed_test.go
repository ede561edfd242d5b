package rules

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// changingKey is one key under an audience with a changed condition. Each step takes a second.
type changingKey struct {
	t     *testing.T
	e     *Evaluator
	set   *RuleSet
	key   membership.UserKey
	state State
	now   int64
}

func newChangingKey(t *testing.T, when string) *changingKey {
	t.Helper()
	return &changingKey{t: t, key: "u", e: NewEvaluator(), set: compileKinds(t, "audience: a\nwhen: "+when), now: 1_800_000_000_000}
}

func (k *changingKey) step(apply func()) {
	k.t.Helper()
	k.now += 1000
	k.e.Begin(&k.state, k.key, k.set, audience.SessionIdle)
	k.e.At(k.now)
	k.e.InitKey()
	apply()
	k.e.Evaluate()
	if err := k.state.Check(k.key, k.set, audience.SessionIdle, k.now); err != nil {
		k.t.Fatal(err)
	}
}

// apply applies a trait update with the given JSON members.
func (k *changingKey) apply(members string) {
	k.t.Helper()
	u, err := DecodeTraits([]byte(`{"userId":"u",`+members+`}`), membership.JSON)
	if err != nil {
		k.t.Fatal(err)
	}
	if rejection := k.e.Update(u, k.now, uint64(k.now), 0); rejection != nil {
		k.t.Fatal(rejection)
	}
}

func (k *changingKey) send(updates ...string) {
	k.t.Helper()
	for _, members := range updates {
		k.step(func() { k.apply(members) })
	}
}

func (k *changingKey) wantMember(want bool) {
	k.t.Helper()
	if got := k.e.isMember(k.set.decisionByName["a"]); got != want {
		k.t.Errorf("member: got %v, want %v", got, want)
	}
}

const (
	anyNewPlan = "{changed: plan, from: {neq: none}, within: 1h}" // also from a missing one
	planPro    = `"traits":{"plan":"pro"}`
	planFree   = `"traits":{"plan":"free"}`
	named      = `"traits":{"name":"Ann"}` // a key's first traits are no change
	imported   = `,"imported":true`
	initial    = `,"initial":["plan"]`
)

func TestOnlyNewsIsAChange(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		updates []string
		member  bool
	}{
		"an import sets the first value":         {[]string{named, planPro + imported}, false},
		"an import replaces a changed value":     {[]string{named, planPro, planFree + imported}, false},
		"an import repeats a changed value":      {[]string{named, planPro, planPro + imported}, true},
		"an imported value changes":              {[]string{planPro + imported, planFree}, true},
		"a sync fills an empty cell":             {[]string{named, planPro + initial}, true},
		"a sync's new row replaces a value":      {[]string{planPro, planFree + initial}, true},
		"a sync's deleted row unsets a value":    {[]string{planPro, `"traits":{"plan":null}` + initial}, true},
		"a key's first traits":                   {[]string{planPro}, false},
		"long ids differ beyond a double's bits": {[]string{`"traits":{"plan":9007199254740993}` + imported, `"traits":{"plan":9007199254740995}`}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := newChangingKey(t, "{changed: plan, from: {neq: none}, to: {neq: none}, within: 1h}")
			k.send(c.updates...)
			k.wantMember(c.member)
		})
	}
}

func TestFirstTraitsThatAreKnownToBeNewAreAChange(t *testing.T) {
	t.Parallel()
	const (
		shared = "\nscope: order\n---\nentity: order\nid: order_id\nevents: [Placed]"
		owned  = shared + "\nowned: true"
	)
	for name, c := range map[string]struct {
		scope, marks     string
		hasEvent, member bool
	}{
		"a sync's new user":          {marks: initial, member: true},
		"a sync's new entity":        {scope: shared, marks: initial, member: true},
		"a first sync":               {marks: initial + imported},
		"another trait is marked":    {marks: `,"initial":["name"]`},
		"a user with an event":       {hasEvent: true},
		"a shared entity with one":   {scope: shared, hasEvent: true},
		"an order with one":          {scope: owned, hasEvent: true, member: true},
		"an import into that order":  {scope: owned, hasEvent: true, marks: imported},
		"an expired order is resent": {scope: owned},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, at := range []level.Level{level.Base, level.Newest} {
				k := newChangingKey(t, "{changed: plan, from: {exists: false}, within: 1h}"+c.scope)
				k.set.level = at
				if c.scope != "" {
					k.key = "order:1"
				}
				if c.hasEvent {
					ev, err := k.set.DecodeEvent([]byte(`{"userId":"u","event":"Placed"}`), membership.JSON)
					if err != nil {
						t.Fatal(err)
					}
					k.step(func() { k.e.Count(ev, 1, 0, true) })
				}
				k.send(planPro + c.marks)
				k.wantMember(c.member && at == level.Newest)
			}
		})
	}
}

func TestSpellingAndOrderAreNoChange(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		before, after string
		changes       bool
	}{
		{`"5"`, `"5.0"`, false},
		{`"-12.0"`, `"-12"`, false},
		{`"1.1"`, `"1.10"`, true},
		{`"1.2"`, `"1.2.0"`, true},
		{`"v2"`, `"v2.0"`, true},
		{`"5"`, `"05"`, true},
		{`""`, `".0"`, true},
		{`["a","b"]`, `["b","a"]`, false},
		{`["a",5]`, `["5.0","a"]`, false},
		{`[true,"a"]`, `["t","a"]`, false},
		{`[{"n":[1,2]},{"n":null}]`, `[{"n":null},{"n":[2,1]}]`, false},
		{`{"tags":["a","b"]}`, `{"tags":["b","a"]}`, false},
		{`["a","a","b"]`, `["a","b","b"]`, true},
		{`["a","b"]`, `["B","a"]`, true},
		{`["a,b","c"]`, `["a","b,c"]`, true},
		{`[null,"a"]`, `["a","null"]`, true},
		{`[{"a":1,"b":2}]`, `[{"a":2,"b":1}]`, true},
	} {
		t.Run(c.before+" to "+c.after, func(t *testing.T) {
			t.Parallel()
			k := newChangingKey(t, "{changed: x, within: 1h}")
			k.send(`"traits":{"x":`+c.before+`}`, `"traits":{"x":`+c.after+`}`)
			k.wantMember(c.changes)
		})
	}
}

func TestEvictionIsNoChange(t *testing.T) {
	t.Parallel()
	k := newChangingKey(t, "{changed: note, to: {exists: false}, within: 1h}")
	large := strings.Repeat("x", TraitsMax/2)
	k.send(`"origin":"public","traits":{"note":"`+large+`"}`, `"traits":{"bio":"`+large+`"}`)
	if note, _ := k.state.Traits.Lookup("note"); note != nil {
		t.Fatal("the page's trait was not evicted")
	}
	k.wantMember(false)
}

// A server's null hides the value that a guest's merge has brought, until the null is evicted.
func TestUncoveredValueIsNoChange(t *testing.T) {
	t.Parallel()
	k := newChangingKey(t, "{changed: a.b, from: {exists: false}, within: 1h}")
	k.state.Traits = Traits{{name: "a.b", value: "x", setBy: setBy{untrusted: true}}}
	k.send(`"traits":{"a":null,"bio":"","note":"` + strings.Repeat("x", TraitsMax/2) + `"}`)
	used := 0
	for _, stored := range k.state.Traits {
		used += stored.measure()
	}
	k.send(`"traits":{"bio":"` + strings.Repeat("x", TraitsMax-used+1) + `"}`)
	if got, _ := k.state.Traits.Lookup("a.b"); got != "x" {
		t.Fatalf("a.b: got %v, want x", got)
	}
	k.wantMember(false)
}

func TestMergeIsNoChange(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		user, guest string
		member      bool
	}{
		"the guest's value replaces a changed one": {planPro, planFree, false},
		"the guest repeats a changed value":        {planPro, planPro, true},
		"only the guest had a change":              {named, planFree, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			user, guest := newChangingKey(t, anyNewPlan), newChangingKey(t, anyNewPlan)
			user.send(named, c.user)
			guest.now = user.now
			guest.send(named, c.guest)
			guest.wantMember(true)

			var history *State
			guest.step(func() { history = guest.e.Cut(0, guest.now) })
			guest.send(`"traits":{"name":"Bob"}`)
			if len(guest.state.records) > 0 {
				t.Errorf("the guest has kept %+v", guest.state.records)
			}
			user.now = guest.now
			user.step(func() { _ = user.e.MergeHistory(NewHistory("guest", Link{}, history)) })
			user.wantMember(c.member)
		})
	}
}

// A late update is applied to an empty state, in which every value looks new.
func TestLateUpdateCarriesNoChange(t *testing.T) {
	t.Parallel()
	k := newChangingKey(t, anyNewPlan)
	k.step(func() {
		late := k.e.OnEmptyState(func() {
			k.apply(named)
			k.apply(planFree)
		})
		_ = k.e.MergeHistory(NewHistory("guest", Link{}, late))
	})
	k.wantMember(false)
}

func TestNewChangedConditionNeedsNoBackfillOrSweep(t *testing.T) {
	t.Parallel()
	const hourly = "audience: a\nwhen: {changed: plan, within: 1h}\n---\n"
	from := compileKinds(t, hourly)
	for when, dormant := range map[string]bool{
		"{changed: seats, within: 1d}": true,
		"{changed: plan, within: 1d}":  false, // it inherits
	} {
		to := compileKinds(t, hourly+"audience: b\nwhen: "+when)
		if NewReplay(from, to) != nil {
			t.Errorf("%s is backfilled", when)
		}
		if got := ScopeOf(from, to).Dormant; got != dormant {
			t.Errorf("%s: dormant: got %v, want %v", when, got, dormant)
		}
	}
}

func TestChangeIsDescribed(t *testing.T) {
	t.Parallel()
	for sides, want := range map[string]string{
		"":                                    "a change",
		"from: [pro, team], to: [free],":      "a change from [pro, team] to free",
		"from: {exists: false}, to: free,":    "a change from no value to free",
		"from: {lt: 10}, to: {exists: true},": "a change from a value < 10",
	} {
		set := compileKinds(t, "audience: a\nwhen: {changed: plan, "+sides+" within: 1d}")
		if got := set.conds[0].needs; got != want {
			t.Errorf("%s got %q, want %q", sides, got, want)
		}
	}
}
