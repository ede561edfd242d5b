package audit

import (
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestForwardedInParts has a key forward a history to two others. The first part is optional, because its trait
// was set again before the history was sent.
func TestForwardedInParts(t *testing.T) {
	update := func(o int64) *entry {
		return &entry{body: &body{update: true, traits: map[string]any{"plan": "pro"}}, o: o, at: o}
	}
	for name, c := range map[string]struct {
		lacks  map[string]bool
		slight bool
	}{
		"whole":      {nil, false},
		"set again":  {map[string]bool{inexactTraits: true}, true},
		"lacks else": {map[string]bool{inexactContext: true}, false},
	} {
		k := newKeyAudit("guest", &Config{}, newRuleSet(nil, 0, 0, 0, nil, nil))
		k.links = []link{{to: "ada", at: 10, rank: 2}, {to: "bob", at: 20, rank: 3}}
		event := &entry{body: &body{}, o: 15, at: 15}
		sent := k.join("browser", &linkedHistory{rank: 1, entries: list{update(5), event}, inexact: c.lacks})
		if len(sent) != 2 || sent[0].to != "ada" || sent[0].optional != c.slight || sent[1].optional {
			t.Errorf("%s: got %+v, want something for ada, slight %t, and for bob", name, sent, c.slight)
		}
	}
}

// TestLateEmptyUpdate sends a late trait update of a guest who became ada, who was then renamed twice. It
// belongs to ada's owner at its event time or, if it sets no trait, at the time of the guest's merge.
func TestLateEmptyUpdate(t *testing.T) {
	for want, traits := range map[membership.UserKey]map[string]any{"bob": {"plan": "pro"}, "cai": {}} {
		guest, ada := newKeyAudit("guest", &Config{}, newRuleSet(nil, 0, 0, 0, nil, nil)), newKeyAudit("ada", &Config{}, newRuleSet(nil, 0, 0, 0, nil, nil))
		guest.links = []link{{to: "ada", at: 20, rank: 20}}
		ada.links = []link{{to: "bob", at: 10, rank: 21}, {to: "cai", at: 20, rank: 22}}
		sent := guest.apply(step{message: &Message{Seq: 1}, at: 30, body: &body{key: "guest", update: true, traits: traits, timestamp: 5}})
		if len(sent) != 1 || sent[0].to != "ada" {
			t.Fatalf("guest gives %+v, want the update for ada", sent)
		}
		if sent = ada.join("guest", sent[0].history); len(sent) != 1 || sent[0].to != want {
			t.Errorf("of %v ada gives %+v, want it for %q", traits, sent, want)
		}
	}
}

// TestStoredForAnotherKey looks up a transfer whose position holds one for another key.
func TestStoredForAnotherKey(t *testing.T) {
	from := source{position: membership.Position{At: 1, Seq: 1}}
	f := identityGroup{logs: []*timeline{{sources: map[source]head{from: {to: "bob", response: true}}}}}
	if f.stored(&transfer{to: "ada"}, from) || !f.stored(&transfer{to: "bob"}, from) {
		t.Error("what is bob's is not told from what is ada's")
	}
}

// TestOptionalBeforeRequired sends an optional transfer and then a required one. If only one is stored, it is the
// second.
func TestOptionalBeforeRequired(t *testing.T) {
	from := source{position: membership.Position{At: 1, Seq: 1}}
	for stored, want := range map[int]bool{1: false, 2: true} {
		f := identityGroup{inFlight: make(map[source]transfer), logs: []*timeline{{sources: make(map[source]head)}}}
		for order := range stored {
			at := from
			at.position.Order = order
			f.logs[0].sources[at] = head{to: "bob", response: true}
		}
		f.send(0, &step{at: 1, message: &Message{Seq: 1}}, []transfer{{to: "bob", optional: true}, {to: "bob"}})
		if len(f.inFlight) != stored || f.inFlight[from].optional != want {
			t.Errorf("%d are stored: got %+v", stored, f.inFlight)
		}
	}
}

// TestDuplicateTransferred backfills a condition with a duplicate of a transferred event. The duplicate follows
// the next link.
func TestDuplicateTransferred(t *testing.T) {
	again := &entry{body: &body{}, o: 5, at: 5}
	k := newKeyAudit("browser", &Config{}, newRuleSet(nil, 0, 0, 0, nil, nil))
	k.backfilled["cart"] = list{again}
	if sent := k.applyLink(link{to: "ada", at: 4}, false); len(sent) != 0 {
		t.Errorf("got %+v until 4, want nothing", sent)
	}
	sent := k.applyLink(link{to: "bob", at: 5}, false)
	if len(sent) != 1 || len(sent[0].history.backfilled["cart"]) != 1 {
		t.Fatalf("got %+v until 5, want the repetition", sent)
	}
	if on := newKeyAudit("bob", &Config{}, k.rules).join("browser", sent[0].history); len(on) != 0 {
		t.Errorf("bob gives %+v on", on)
	}
}

// TestRuleChangeInTransit changes the definitions while a history is in transit, so that no condition retains
// any of it. The memberships are certain unless a part of it is forwarded.
func TestRuleChangeInTransit(t *testing.T) {
	everyone := &audience.Definition{Audience: "all", When: &audience.Bucket{Percent: 100}}
	defs := []audience.Versioned{{Version: 1, Definition: everyone}}
	silent := &entry{body: &body{}, o: 1, at: 3_600_001} // too late for a session
	earlier := &entry{body: &body{}, o: 0, at: 3_600_000}
	for revision, want := range map[uint64]bool{1: true, 2: false} {
		for _, p := range []*linkedHistory{{entries: list{silent}}, {late: silent}, {entries: list{earlier, silent}}} {
			k := newKeyAudit("ada", &Config{}, newRuleSet(nil, 2, 0, 0, defs, nil))
			k.links = []link{{to: "bob", at: 0, rank: 2}}
			p.rank, p.rules = 1, &ruleSet{revision: revision}
			k.join("browser", p)
			if got := k.isUncertain("all"); got != (want && len(p.entries) > 1) {
				t.Errorf("%d entries given under revision %d: doubt %t", len(p.entries), revision, got)
			}
		}
	}
}

// TestLateAcrossAnEdit sends a late event of an id that was renamed more than once. If a matching condition
// was edited in transit, the last recipient's state is uncertain.
func TestLateAcrossAnEdit(t *testing.T) {
	within := func(last audience.Millis) []audience.Versioned {
		return []audience.Versioned{{Version: 1, Definition: &audience.Definition{Audience: "buyer", When: &audience.Count{
			Match: audience.Match{Call: audience.Track}, Within: audience.Window{Last: last}, Count: []audience.Operator{{Op: audience.OpGte, Operand: 1.0}},
		}}}}
	}
	before := newRuleSet(nil, 1, 0, 0, within(1000), nil)
	after := newRuleSet(before, 2, 0, 0, within(2000), nil)
	for _, under := range []*ruleSet{before, after} {
		p := &linkedHistory{rank: 1, late: &entry{body: &body{call: audience.Track}, o: 1, at: 1, revision: under.revision}, rules: under}
		for i, key := range []membership.UserKey{"browser", "ada"} {
			k := newKeyAudit(key, &Config{}, after)
			k.links = []link{{to: "next", at: 10, rank: int64(i) + 2}}
			sent := k.join("somebody", p)
			if len(sent) != 1 {
				t.Fatalf("%s gives %+v on, want the event", key, sent)
			}
			p = sent[0].history
		}
		last := newKeyAudit("ada.l", &Config{}, after)
		last.join("ada", p)
		if got, want := last.isUncertain("buyer"), under == before; got != want {
			t.Errorf("it came under revision %d: doubt %t, want %t", under.revision, got, want)
		}
	}
}

// TestRestoredInTransit deletes and restores a condition while a history with its state is in transit.
func TestRestoredInTransit(t *testing.T) {
	bucket := &audience.Bucket{Percent: 100}
	defs := []audience.Versioned{{Version: 1, Definition: &audience.Definition{Audience: "all", When: bucket}}}
	for since, want := range map[uint64]bool{1: true, 3: false} {
		k := newKeyAudit("ada", &Config{}, newRuleSet(nil, 3, 0, 0, defs, nil))
		k.join("browser", &linkedHistory{
			rank: 1, entries: list{{body: &body{}, o: 1, at: 1}},
			rules: &ruleSet{revision: 2, origin: map[string]uint64{k.rules.identity[bucket]: since}},
		})
		if got := k.isUncertain("all"); got != want {
			t.Errorf("in force since revision %d: doubt %t, want %t", since, got, want)
		}
	}
}

// TestWhoseMemberships divides a history between ada and the key itself. The engine may retain nothing of the
// part that stays, and ada then gets the memberships.
func TestWhoseMemberships(t *testing.T) {
	const minute = 60_000
	for late, want := range map[int64]bool{0: false, 60 * minute: true} { // too late for a session
		k := newKeyAudit("browser", &Config{}, newRuleSet(nil, 0, 0, 0, nil, nil))
		k.links = []link{{to: "ada", at: 10, rank: 2}}
		p := &linkedHistory{
			rank: 1, entries: list{{body: &body{}, o: 5, at: 5}, {body: &body{}, o: 15, at: 15 + late}},
			lifecycles: map[membership.AudienceKey]*lifecycle{"cart": {member: true}},
		}
		sent := k.join("phone", p)
		if len(sent) != 1 {
			t.Fatalf("got %+v, want something for ada", sent)
		}
		if a := sent[0].history.lifecycles["cart"]; (a != nil) != want || want && !a.uncertain {
			t.Errorf("late by %d: ada is given %+v, want a doubtful membership: %t", late, a, want)
		}
	}
}

// TestHoldForIsNew adds hold_for to an audience while a history is in transit for which its condition was
// true. Neither the sender nor a forwarder has stored since when.
func TestHoldForIsNew(t *testing.T) {
	everyone := &audience.Definition{Audience: "all", When: &audience.Bucket{Percent: 100}, HoldFor: 60_000}
	for held, want := range map[audience.Millis]bool{0: false, 1: true} {
		before := *everyone
		before.HoldFor = held
		rules := newRuleSet(nil, 2, 0, 0, []audience.Versioned{{Version: 2, Definition: everyone}}, nil)
		given := func() *linkedHistory {
			return &linkedHistory{
				rank: 1, entries: list{{body: &body{}, o: 1, at: 1}},
				rules:      newRuleSet(nil, 1, 0, 0, []audience.Versioned{{Version: 1, Definition: &before}}, nil),
				lifecycles: map[membership.AudienceKey]*lifecycle{"all": {truth: true, trueSince: 1}},
			}
		}
		ada, guest := newKeyAudit("ada", &Config{}, rules), newKeyAudit("guest", &Config{}, rules)
		ada.now, guest.now = 200_000, 100_000
		ada.join("browser", given())
		if got := ada.audiences["all"].member; got != want {
			t.Errorf("held for %d before: member %t, want %t", held, got, want)
		}
		guest.links = []link{{to: "bob", at: 10, rank: 2}}
		sent := guest.join("browser", given())
		if len(sent) != 1 {
			t.Fatalf("got %+v, want something for bob", sent)
		}
		bob := newKeyAudit("bob", &Config{}, rules)
		bob.now = 200_000
		bob.join("guest", sent[0].history)
		if got := bob.audiences["all"].member; got != want {
			t.Errorf("held for %d before, and passed on: member %t, want %t", held, got, want)
		}
	}
}

// TestDeletedInTransit forwards a history through a key for which two audiences are deleted, to one for which
// they exist again. Their progress counts only if they were never deleted.
func TestDeletedInTransit(t *testing.T) {
	const minute = 60_000
	held := &audience.Held{Of: &audience.Bucket{Percent: 100}, For: minute}
	defs := []audience.Versioned{
		{Version: 1, Definition: &audience.Definition{Audience: "held", When: held}},
		{Version: 1, Definition: &audience.Definition{Audience: "waits", When: &audience.Bucket{Percent: 100}, HoldFor: minute}},
	}
	for _, between := range [][]audience.Versioned{defs, nil} {
		first := newRuleSet(nil, 1, 0, 0, defs, nil)
		second := newRuleSet(first, 2, 0, 0, between, nil)
		guest, ada := newKeyAudit("guest", &Config{}, second), newKeyAudit("ada", &Config{}, newRuleSet(second, 3, 0, 0, defs, nil))
		guest.now, ada.now = 2*minute, 2*minute
		guest.links = []link{{to: "ada", at: 10, rank: 2}}
		sent := guest.join("browser", &linkedHistory{
			rank: 1, entries: list{{body: &body{}, o: 1, at: 1}}, rules: first,
			holdings:   map[string]holding{first.identity[held]: {since: 1}},
			lifecycles: map[membership.AudienceKey]*lifecycle{"waits": {member: true, truth: true, trueSince: 1}},
		})
		if len(sent) != 1 {
			t.Fatalf("got %+v, want something for ada", sent)
		}
		ada.join("guest", sent[0].history)
		for key, a := range ada.audiences {
			if want := between != nil; a.member != want {
				t.Errorf("%s, kept %t: member %t", key, want, a.member)
			}
		}
	}
}

// TestUncertainMembership transfers an uncertain membership, which makes the recipient's uncertain.
func TestUncertainMembership(t *testing.T) {
	cart := &audience.Definition{Audience: "cart", When: &audience.Bucket{Percent: 100}}
	for _, doubtful := range []bool{false, true} {
		k := newKeyAudit("ada", &Config{}, newRuleSet(nil, 0, 0, 0, []audience.Versioned{{Version: 1, Definition: cart}}, nil))
		k.join("browser", &linkedHistory{
			rank: 1, entries: list{{body: &body{}, o: 1, at: 1}},
			lifecycles: map[membership.AudienceKey]*lifecycle{"cart": {member: true, uncertain: doubtful}},
		})
		if got := k.isUncertain("cart"); got != doubtful {
			t.Errorf("got doubt %t, want %t", got, doubtful)
		}
		if k.expirable(k.now) != doubtful {
			t.Errorf("a member holds the key, unless it may be none (%t)", doubtful)
		}
	}
}

// TestSessionReachesBack joins two keys' sessions into one that is longer than events outside sessions are
// retained, so that it may include dropped events.
func TestSessionReachesBack(t *testing.T) {
	const minute, late = 60_000, 1600
	k := newKeyAudit("ada", &Config{}, newRuleSet(nil, 0, 0, 0, nil, nil))
	k.insert(&entry{body: &body{}, o: 100 * minute, at: 155 * minute}) // too late for a session
	k.insert(&entry{body: &body{}, o: late * minute, at: late * minute})
	k.now = late * minute
	given := func(from int64) *linkedHistory {
		p := &linkedHistory{rank: 1}
		for at := from; at < late; at += 25 {
			p.entries = append(p.entries, &entry{body: &body{}, o: at * minute, at: at * minute})
		}
		return p
	}
	if k.join("browser", given(200)); k.inexact[inexactSessions] {
		t.Error("nothing that was forgotten lies in a visit from 3:20")
	}
	if k.join("phone", given(99)); !k.inexact[inexactSessions] {
		t.Error("an event of 1:40, forgotten by then, lies in a visit from 1:39")
	}
}

// TestSessionInThreeParts has a key forward one session to three others. The middle part is optional, because
// the engine retains only a session's start and end.
func TestSessionInThreeParts(t *testing.T) {
	k := newKeyAudit("guest", &Config{}, newRuleSet(nil, 0, 0, 0, nil, nil))
	var visit list
	for i, user := range []membership.UserKey{"ada", "bob", "cai"} {
		at := int64(10 * (i + 1))
		k.links = append(k.links, link{to: user, at: at, rank: at})
		visit = append(visit, &entry{body: &body{}, o: at, at: at})
	}
	sent := k.join("browser", &linkedHistory{rank: 1, entries: visit})
	if len(sent) != 3 || sent[0].optional || !sent[1].optional || sent[2].optional {
		t.Errorf("got %+v, want that only bob's part may be missing", sent)
	}
}

// TestSequenceNeedsItsSession checks that dividing a session, which makes its start uncertain, also makes a
// sequence uncertain that lies within a session or ends with one.
func TestSequenceNeedsItsSession(t *testing.T) {
	for _, c := range []struct {
		name   string
		within audience.Window
		lasts  audience.Millis
		sure   bool
	}{
		{"in a visit, as long as it is open", audience.Window{Session: true}, 0, false},
		{"in a visit, for a while", audience.Window{Session: true}, 1, false},
		{"in a while, until a visit ends", audience.Window{Last: 1}, 0, false},
		{"in a while, for a while", audience.Window{Last: 1}, 1, true},
	} {
		d := &audience.Definition{Audience: "bought", When: &audience.Sequence{
			Steps: []audience.Step{{Match: audience.Match{Call: audience.Track}}}, Within: c.within, Lasts: c.lasts,
		}}
		k := newKeyAudit("ada", &Config{}, newRuleSet(nil, 1, 0, 0, []audience.Versioned{{Version: 1, Definition: d}}, nil))
		k.markInexact(map[string]bool{inexactSessions: true})
		if k.dependsOnInexact(d) == c.sure {
			t.Errorf("%s: certain %t, want %t", c.name, !c.sure, c.sure)
		}
	}
}

// TestLogThatIsBehind transfers a history from a log whose clock is ahead. An exit there blocks an entry only
// through a cooldown, and an event that has expired there but not here is uncertain.
func TestLogThatIsBehind(t *testing.T) {
	const now, ahead, window = 100, 200, 150
	event := &entry{body: &body{call: audience.Track}, o: 40, at: 40, revision: 1}
	for _, c := range []struct {
		name         string
		cooldown     audience.Millis
		within       audience.Window
		ahead        int64
		member, sure bool
	}{
		{"no cooldown", 0, audience.Window{Lifetime: true}, ahead, true, true},
		{"a cooldown", 1, audience.Window{Lifetime: true}, ahead, false, true},
		{"too old there", 0, audience.Window{Last: window}, ahead, true, false},
		{"too old nowhere", 0, audience.Window{Last: window}, 40 + window - 1, true, true},
		{"too old here, too", 0, audience.Window{Last: 60}, ahead, false, true},
	} {
		d := &audience.Definition{Audience: "all", Cooldown: c.cooldown, When: &audience.Count{
			Match: audience.Match{Call: audience.Track}, Within: c.within, Count: []audience.Operator{{Op: audience.OpGte, Operand: 1.0}},
		}}
		k := newKeyAudit("ada", &Config{}, newRuleSet(nil, 1, 0, 0, []audience.Versioned{{Version: 1, Definition: d}}, nil))
		k.now = now
		left := &lifecycle{member: true}
		left.leave(d, c.ahead)
		k.join("browser", &linkedHistory{rank: 1, entries: list{event}, at: c.ahead, lifecycles: map[membership.AudienceKey]*lifecycle{"all": left}})
		if member, sure := k.audiences["all"].member, !k.isUncertain("all"); member != c.member || sure != c.sure {
			t.Errorf("%s: member %t, certain %t", c.name, member, sure)
		}
	}
}

// TestOverriddenUpdateAfterLink merges an id whose only later message is a public trait update. The id stays
// a member only if a value of that update outlasts the transferred server trait.
func TestOverriddenUpdateAfterLink(t *testing.T) {
	everyone := &audience.Definition{Audience: "all", When: &audience.Bucket{Percent: 100}}
	plan, both := map[string]any{"plan": "pro"}, map[string]any{"plan": "pro", "age": 1.0}
	for name, c := range map[string]struct {
		traits           map[string]any
		verified, byPage bool // byPage: a public key's merge brought the server trait
		remainingUpdates int
	}{
		"overridden":                 {plan, false, false, 0},
		"partly overridden":          {both, false, false, 1},
		"verified":                   {plan, true, false, 0},
		"verified, behind untrusted": {plan, true, true, 1},
	} {
		k := newKeyAudit("browser", &Config{}, newRuleSet(nil, 1, 0, 0, []audience.Versioned{{Version: 1, Definition: everyone}}, nil))
		k.reset(list{
			{body: &body{update: true, traits: plan}, o: 1, at: 1, untrustedMerge: c.byPage},
			{body: &body{update: true, traits: c.traits, public: true, verified: c.verified}, o: 3, at: 3},
		})
		k.applyLink(link{to: "ada", at: 2}, false)
		if member := k.audiences["all"].member; len(k.list) != c.remainingUpdates || member != (c.remainingUpdates > 0) {
			t.Errorf("%s: %d updates remain, want %d; member: %t", name, len(k.list), c.remainingUpdates, member)
		}
	}
}
