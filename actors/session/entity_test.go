package session_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	oneDay = 24 * 60 * 60 * 1000

	entityRules = `# forget-anonymous 30d
- {entity: account, id: context.groupId, events: [Task], groups: true}
- {entity: order, id: order_id, events: ["Order *"], owned: true}
- {audience: team, scope: account, when: {distinct: context.actor, of: Task, within: 7d, gte: 2}}
- {audience: pro, scope: account, when: {trait: plan, eq: pro}}
- {audience: placed, scope: order, when: {event: Order Placed, within: lifetime}}
- {audience: twice, scope: order, when: {event: Order Paid, within: lifetime, count: {gte: 2}}}
- {attribute: due, scope: order, value: {last: due, of: Order Booked, within: lifetime}}
- {audience: remind, scope: order, when: {attribute: due, within_next: 3d}}
`
	task = `"event":"Task","context":{"groupId":"acme"}`
)

// entityRun steps all keys in one log, from their snapshots, and delivers each transfer as the next message.
type entityRun struct {
	*testing.T
	rs       *rules.RuleSet
	cfg      session.Config
	ev       *rules.Evaluator
	stored   map[membership.UserKey][]byte
	at       int64
	seq      uint64
	outcomes []string // transitions and rejections since the last check
	log      []logged
}

type logged struct {
	key membership.UserKey
	in  rules.Input
}

func newEntityRun(t *testing.T) *entityRun {
	t.Helper()
	return &entityRun{
		T: t, rs: compileYAML(t, 1, entityRules), cfg: session.Config{Forget: 365 * oneDay}, ev: rules.NewEvaluator(),
		stored: make(map[membership.UserKey][]byte), at: start,
	}
}

func (r *entityRun) load(key membership.UserKey) *session.Session {
	r.Helper()
	if r.stored[key] == nil {
		return session.New(key, r.rs, r.cfg)
	}
	s, err := session.Decode(key, r.stored[key], r.rs, r.cfg)
	if err != nil {
		r.Fatal(err)
	}
	return s
}

func (r *entityRun) step(key membership.UserKey, in rules.Input) session.Output {
	r.Helper()
	r.at, r.seq = r.at+1, r.seq+1
	in.At, in.Seq = r.at, r.seq
	s := r.load(key)
	out, err := s.Step(r.ev, in)
	r.stored[key], r.log = s.Encode(nil), append(r.log, logged{key, in})
	if errors.As(err, &out.Left); out.Left != nil {
		r.outcomes = append(r.outcomes, out.Left.Reason)
	}
	for _, t := range out.Transitions {
		r.outcomes = append(r.outcomes, strings.TrimSuffix(fmt.Sprintf("%s %s %s %s/%s", t.Key, t.Kind, t.Audience, t.UserID, t.AnonymousID), " /"))
	}
	for _, t := range out.Transfers {
		r.deliver(t.Payload)
	}
	return out
}

func (r *entityRun) deliver(payload []byte) session.Output {
	r.Helper()
	t, err := r.rs.DecodeTransfer(payload)
	if err != nil {
		r.Fatal(err)
	}
	return r.step(t.To, rules.Input{Kind: rules.TransferInput, Transfer: t})
}

func (r *entityRun) send(members ...string) session.Output {
	r.Helper()
	e, err := r.rs.DecodeEvent([]byte("{"+strings.Join(members, ",")+"}"), membership.JSON)
	if err != nil {
		r.Fatal(err)
	}
	return r.step(e.Key, rules.Input{Event: e})
}

// pass lets days pass for every key.
func (r *entityRun) pass(days int64) {
	r.Helper()
	r.at += days * oneDay
	for _, key := range slices.Sorted(maps.Keys(r.stored)) {
		r.step(key, rules.Input{Kind: rules.TickInput})
	}
}

func (r *entityRun) want(outcomes ...string) {
	r.Helper()
	if !slices.Equal(r.outcomes, outcomes) {
		r.Errorf("got %q, want %q", r.outcomes, outcomes)
	}
	r.outcomes = nil
}

// wantErased checks which entities ask for their erasure after a user's. It changes nothing.
func (r *entityRun) wantErased(user membership.UserKey, want ...membership.UserKey) {
	r.Helper()
	defer func(before map[membership.UserKey][]byte) { r.stored = before }(maps.Clone(r.stored))
	owned, _, err := session.DecodeOwnership(r.stored[user])
	var got []membership.UserKey
	for _, o := range owned {
		if r.deliver(rules.EncodeErasure(o.Key, []uint64{o.Writer}, r.at)).Erase {
			got = append(got, o.Key)
		}
	}
	if slices.Sort(got); err != nil || !slices.Equal(slices.Compact(got), want) {
		r.Errorf("erasing %s erases %q, %v; want %q", user, got, err, want)
	}
}

func ofOrder(event string, id any) string {
	return fmt.Sprintf(`"event":"Order %s","properties":{"order_id":"%v"}`, event, id)
}

func TestCopiesFollowDeduplication(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"userId":"ann","messageId":"1"`, task)
	if out := r.send(`"userId":"ann","messageId":"1"`, task); len(out.Transfers) > 0 {
		t.Error("a duplicate was copied")
	}
	r.send(`"userId":"bob","messageId":"1"`, task) // another sender's id is no duplicate
	r.want("account:acme entered team")
	if bytes.Contains(r.stored["account:acme"], []byte("ann")) {
		t.Error("a shared entity holds a sender's id")
	}
	if out := r.send(`"userId":"ann","event":"Task"`); out.Uncopied != 1 {
		t.Errorf("got %d events without an id, want 1", out.Uncopied)
	}
	r.send(`"userId":"ann","event":"Task","context":{"groupId":["acme"]}`)
	r.want(membership.ReasonEntityID)

	r.send(`"anonymousId":"a","dedupId":"p"`, ofOrder("Paid", 1))
	r.send(`"userId":"ann","dedupId":"p"`, ofOrder("Paid", 1)) // the same person, before the merge
	r.want()
}

func TestEntityKeysAreReserved(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"userId":"account:acme","origin":"public"`, task)
	r.send(`"anonymousId":"account:acme","origin":"public"`, task)
	r.step("account:acme", rules.Input{Kind: rules.TraitsInput, Traits: &rules.TraitUpdate{Key: "account:acme", Public: true}})
	r.want(membership.ReasonReservedKey, membership.ReasonReservedKey, membership.ReasonReservedKey)
	for _, call := range []string{
		`"type":"identify","userId":"ann","anonymousId":"account:acme"`,
		`"type":"alias","userId":"ann","previousId":"account:acme"`,
	} {
		if out := r.send(call); len(out.Transfers) > 0 {
			t.Errorf("%s merges an entity", call)
		}
		r.want(membership.ReasonSignIn)
	}
	if out := r.send(`"type":"identify","userId":"account:acme","anonymousId":"a","traits":{"plan":"pro"}`); len(out.Transfers) > 0 {
		t.Error("an entity merges an id")
	}
	r.want("account:acme entered pro")
}

func TestGroupCallsSetEntityTraits(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"type":"group","userId":"ann","groupId":"acme","traits":{"plan":"pro"}`)
	r.send(`"type":"group","userId":"eve","groupId":"acme","traits":{"plan":"free"},"origin":"public"`)
	r.pass(400)
	r.want("account:acme entered pro")
	if traits := r.load("ann").View().Traits; len(traits) > 0 {
		t.Errorf("the sender got the traits %v", traits)
	}
}

func TestOwnerIsClaimed(t *testing.T) {
	t.Parallel()
	const public = `,"origin":"public"`
	for _, tt := range []struct{ first, second, owner string }{
		{`"userId":"ann"`, `"userId":"bob"`, "ann/"},
		{`"userId":"ann"`, `"anonymousId":"a"`, "ann/"},
		{`"anonymousId":"a"`, `"anonymousId":"b"`, "/a"},
		{`"anonymousId":"a"`, `"userId":"ann"`, "ann/"},
		{`"anonymousId":"a"` + public, `"userId":"ann"` + public, "ann/"},
		{`"anonymousId":"a"`, `"userId":"eve"` + public, "/a"},
		{`"anonymousId":"a"`, `"userId":"ann","anonymousId":"a"` + public, "ann/a"},
		{`"userId":"eve","anonymousId":"e"` + public, `"userId":"ann"`, "ann/"},
	} {
		r := newEntityRun(t)
		r.send(tt.first, ofOrder("Paid", 1))
		r.send(tt.second, ofOrder("Paid", 1))
		r.want("order:1 entered twice " + tt.owner)
	}
}

func TestErasureReachesOwnedEntities(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"anonymousId":"kiosk"`, ofOrder("Seen", 1))
	late := membership.FormatTime(r.at)
	r.send(`"type":"identify","userId":"ann","anonymousId":"kiosk"`)
	r.send(`"anonymousId":"kiosk"`, ofOrder("Seen", 2))
	r.send(`"type":"identify","userId":"bob","anonymousId":"kiosk"`)
	r.send(`"anonymousId":"kiosk","timestamp":"`+late+`"`, ofOrder("Seen", 3))
	r.send(`"userId":"ann"`, ofOrder("Seen", 4))
	r.send(`"userId":"agent"`, ofOrder("Refunded", 4))
	r.wantErased("ann", "order:1", "order:3", "order:4")
	r.wantErased("bob", "order:2")
	r.wantErased("agent")

	r.send(`"type":"alias","userId":"anne","previousId":"ann"`)
	r.send(`"userId":"ann"`, ofOrder("Seen", 5))
	r.wantErased("anne", "order:1", "order:3", "order:4", "order:5")
	r.send(`"type":"alias","userId":"ann","previousId":"anne"`)
	r.send(`"type":"alias","userId":"anna","previousId":"ann"`)
	r.wantErased("anna", "order:1", "order:3", "order:4", "order:5")

	r.send(`"type":"import","userId":"order:6","import":{"owner":{"userId":"bob","at":1},"events":[]}`)
	r.at += 300 * oneDay
	r.send(`"userId":"bob","event":"Return"`)
	r.pass(100) // the entities expire, but their transitions may remain
	r.wantErased("bob", "order:2", "order:6")
}

// TestOwnedKeysRestInACycle merges two ids into each other at one instant.
func TestOwnedKeysRestInACycle(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"userId":"x"`, ofOrder("Seen", 1))
	at := `"type":"identify","timestamp":"` + membership.FormatTime(r.at) + `"`
	r.send(at, `"userId":"x","anonymousId":"y"`)
	r.send(at, `"userId":"y","anonymousId":"x"`)
	r.wantErased("x", "order:1")
}

func TestErasureIsRequestedUntilItHappens(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"userId":"ann"`, ofOrder("Seen", 1))
	r.deliver(rules.EncodeErasure("order:1", []uint64{session.WriterHash("ann")}, r.at))
	for range 2 {
		next := r.load("order:1").Next()
		if next > r.at+60_000 {
			t.Fatalf("the next request is %d ms away", next-r.at)
		}
		if r.at = next + 40*oneDay; !r.step("order:1", rules.Input{Kind: rules.TickInput}).Erase {
			t.Error("the request was not repeated")
		}
	}
}

func TestOwnedKeysAreBounded(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"userId":"ann","origin":"public"`, ofOrder("Seen", "forged"))
	for id := range rules.OwnedMax { // the last one displaces it
		r.send(`"userId":"ann"`, ofOrder("Seen", id))
	}
	r.want()
	r.send(`"userId":"ann"`, ofOrder("Placed", "more"))
	r.send(`"userId":"ann"`, ofOrder("Placed", 0))
	r.send(`"userId":"ann","origin":"public"`, ofOrder("Placed", "page"))
	r.want("order:more entered placed ann/", "order:0 entered placed ann/", "order:page entered placed ann/")
	v := r.load("ann").View()
	for key, want := range map[membership.UserKey]bool{"order:forged": false, "order:1": false, "order:2": true, "order:more": true, "order:page": false} {
		if got := slices.Contains(v.Owned, key); got != want || !v.OwnedFull {
			t.Errorf("%s is listed: got %t, want %t; the list is full: %t", key, got, want, v.OwnedFull)
		}
	}
}

func TestEntitiesExpireLikeTheirSenders(t *testing.T) {
	t.Parallel()
	const visitor = `"anonymousId":"a","origin":"public"`
	for _, tt := range []struct {
		sender, when string
		kept         bool
	}{
		{visitor, "{event: Task, within: 7d}", false},
		{`"anonymousId":"a"`, "{event: Task, within: 7d}", true},
		{`"userId":"ann","origin":"public"`, "{event: Task, within: 7d}", true},
		{visitor, "{event: Task, within: lifetime, count: 2}", true},
		{visitor, "{event: Task, within: 30d, count: 0}", true},
		{visitor, "{held: {event: Task, within: 1d, count: 0}, for: 29d}", true},
	} {
		r := newEntityRun(t)
		r.rs = compileYAML(t, 1, entityRules+"- {audience: more, scope: account, when: "+tt.when+"}")
		r.send(tt.sender, task)
		r.at += 100 * oneDay
		if kept := !r.step("account:acme", rules.Input{Kind: rules.TickInput}).Anew; kept != tt.kept {
			t.Errorf("%s, %s: kept for 100 days: got %t, want %t", tt.sender, tt.when, kept, tt.kept)
		}
	}
}

func declaredRules() string {
	return strings.Replace(entityRules, "owned: true", "owned: true, created_by: Order Placed", 1)
}

func newDeclaredRun(t *testing.T) *entityRun {
	t.Helper()
	r := newEntityRun(t)
	r.rs = compileYAML(t, 1, declaredRules())
	return r
}

const fromPage = `"origin":"public"`

func TestOnlyTheCreatorOwnsAnOrder(t *testing.T) {
	t.Parallel()
	r := newDeclaredRun(t)
	r.send(`"userId":"clerk"`, ofOrder("Paid", 1))
	r.send(`"anonymousId":"laptop"`, fromPage, ofOrder("Placed", 1))
	r.send(`"userId":"eve","verified":true`, fromPage, ofOrder("Placed", 1))
	r.send(`"userId":"eve","verified":true`, fromPage, ofOrder("Paid", 1))
	r.want("order:1 entered placed /laptop")
	r.send(`"type":"identify","userId":"ann","anonymousId":"laptop"`, fromPage)
	r.send(`"userId":"ann","anonymousId":"phone"`, fromPage, ofOrder("Paid", 1))
	r.want("order:1 entered twice /laptop")
	r.wantErased("clerk")
	r.wantErased("eve")
	r.wantErased("ann", "order:1")
}

// TestOnlyAClaimRelistsAnExpiredOrder has Ann order at a kiosk. Over a year later Bob looks at that order there, and
// then Cy's order gets the same id.
func TestOnlyAClaimRelistsAnExpiredOrder(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		level        level.Level
		owner, other membership.UserKey
	}{{22, "bob", "cy"}, {23, "cy", "bob"}} {
		r := newDeclaredRun(t)
		rs, err := rules.CompileAt(rules.EvaluationVersion, tt.level, 1, r.rs.Declarations())
		if err != nil {
			t.Fatal(err)
		}
		r.rs = rs
		atKiosk := func(user, event string) {
			r.send(`"anonymousId":"kiosk"`, event)
			r.send(`"type":"identify","anonymousId":"kiosk","userId":"` + user + `"`)
		}
		atKiosk("ann", ofOrder("Placed", 1))
		r.pass(200)
		atKiosk("ann", `"event":"Return"`)
		r.pass(200)
		atKiosk("bob", ofOrder("Seen", 1))
		r.wantErased("ann", "order:1")
		r.wantErased("kiosk", "order:1")
		atKiosk("cy", ofOrder("Placed", 1))
		r.wantErased(tt.owner, "order:1")
		r.wantErased(tt.other)
	}
}

func TestErasureReachesAnOrderClaimedDuringAnEdit(t *testing.T) {
	t.Parallel()
	widened := strings.Replace(declaredRules(), "created_by: Order Placed", "created_by: [Order Placed, Order Paid]", 1)
	for _, edited := range []string{entityRules, widened} {
		inTransit := newDeclaredRun(t).send(`"userId":"clerk"`, ofOrder("Paid", 1)).Transfers[0]
		r := newEntityRun(t)
		r.rs = compileYAML(t, 2, edited)
		r.deliver(inTransit.Payload)
		r.wantErased("clerk", "order:1")
	}
}

func TestBackfillCreatesNoOrderFromAnIgnoredEvent(t *testing.T) {
	t.Parallel()
	r := newDeclaredRun(t)
	r.send(`"userId":"eve"`, fromPage, ofOrder("Seen", 1))
	r.change("order:1", entityRules+"- {audience: seen, scope: order, when: {event: Order Seen, within: 1d}}")
	r.want()
	r.send(`"userId":"ann"`, ofOrder("Seen", 1))
	r.want("order:1 entered seen ann/")
}

func TestFirstIngestedClaimWinsInAnyOrder(t *testing.T) {
	t.Parallel()
	r := newDeclaredRun(t)
	first := r.send(`"userId":"ann"`, ofOrder("Placed", 1)).Transfers[0].Payload
	second := r.send(`"userId":"bob","timestamp":"2020-01-01T00:00:00Z"`, ofOrder("Placed", 1)).Transfers[0].Payload
	for i, order := range [][2][]byte{{first, second}, {second, first}} {
		delete(r.stored, "order:1")
		r.deliver(order[0])
		r.deliver(order[1])
		if got := r.load("order:1").View().UserID; got != "ann" {
			t.Errorf("order %d: the owner is %q, want ann", i, got)
		}
	}
}

func TestServersClaimRetractsAStrangersEvents(t *testing.T) {
	t.Parallel()
	r := newDeclaredRun(t)
	r.send(`"userId":"eve","dedupId":"1"`, fromPage, ofOrder("Placed", 1))
	r.send(`"userId":"clerk"`, ofOrder("Paid", 1))
	r.send(`"userId":"eve"`, fromPage, ofOrder("Paid", 1))
	r.want("order:1 entered placed eve/", "order:1 entered twice eve/")
	r.send(`"userId":"ann","dedupId":"1"`, ofOrder("Placed", 1))
	r.want("order:1 exited placed ann/", "order:1 exited twice ann/", "order:1 entered placed ann/")
	r.send(`"userId":"eve"`, fromPage, ofOrder("Paid", 1))
	r.want()
	r.send(`"userId":"clerk"`, ofOrder("Paid", 1))
	r.want("order:1 entered twice ann/")
	r.send(`"userId":"eve"`, fromPage, ofOrder("Placed", 2))
	r.step("order:2", rules.Input{Kind: rules.TraitsInput, Traits: &rules.TraitUpdate{Key: "order:2", Owner: "ann"}})
	r.wantErased("eve")
	r.wantErased("ann", "order:1", "order:2")
}

func TestBackfillTellsTheOwnerOfAnOldOrder(t *testing.T) {
	t.Parallel()
	for user, want := range map[string][]string{"ann": {"order:1 entered seen ann/"}, "eve": nil, "forger": nil} {
		r := newDeclaredRun(t)
		r.send(`"userId":"ann"`, ofOrder("Placed", 1))
		r.send(`"userId":"forger"`, fromPage, ofOrder("Placed", 1))
		r.log, r.outcomes = nil, nil
		r.send(`"userId":"`+user+`"`, fromPage, ofOrder("Seen", 1))
		r.change("order:1", declaredRules()+"- {audience: seen, scope: order, when: {event: Order Seen, within: 1d}}")
		r.want(want...)
	}
}

// In these cases, a span of an hour misses Ann's claim, and so takes Eve for the owner.
func TestOnlyAnOrdersOwnSpansCanVoidItsBackfill(t *testing.T) {
	t.Parallel()
	const (
		seen     = "- {audience: seen, scope: order, when: {event: Order Seen, within: 7d}}\n"
		lastHour = "when: {event: Order Placed, within: 1d}, backfill: {replay: 1h}}"
	)
	entered := []string{"order:1 entered seen ann/"}
	for _, tt := range []struct {
		name, added string
		level       level.Level
		want        []string
	}{
		{"a span of users", "- {audience: recent, " + lastHour, 24, entered},
		{"a span of accounts", "- {audience: recent, scope: account, " + lastHour, 24, entered},
		{"a span of orders", "- {audience: recent, scope: order, " + lastHour, 24, nil},
		{"a span of users at level 23", "- {audience: recent, " + lastHour, 23, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r := newDeclaredRun(t)
			r.rs = compileAtLevel(t, tt.level, 1, declaredRules())
			r.send(`"userId":"ann"`, ofOrder("Placed", 1))
			r.send(`"userId":"ann"`, fromPage, ofOrder("Seen", 1))
			r.pass(1)
			r.send(`"userId":"eve"`, fromPage, ofOrder("Placed", 1))
			r.want("order:1 entered placed ann/")
			r.change("order:1", declaredRules()+seen+tt.added)
			r.want(tt.want...)
		})
	}
}

func TestMergeRespectsTheUsersLimits(t *testing.T) {
	t.Parallel()
	const offer = "- {audience: offer, when: {event: Ask, since: Done, within: 30d}"
	for _, text := range []string{
		offer + ", cooldown: 2d}",
		offer + ", max_entries: {count: 1, within: 2d}}",
		offer + "}\n- {cap: mail, audiences: [offer], max_entries: {count: 1, within: 2d}}",
	} {
		r := newEntityRun(t)
		r.rs = compileYAML(t, 1, text)
		r.send(`"userId":"ann","event":"Ask"`)
		r.send(`"userId":"ann","event":"Done"`)
		r.pass(1)
		r.outcomes = nil
		r.send(`"anonymousId":"a","event":"Ask"`)
		r.send(`"type":"identify","userId":"ann","anonymousId":"a"`)
		r.want("a entered offer /a", "a exited offer /a")
		r.pass(1)
		r.want("ann entered offer ann/a")
	}
}

func TestLongerWaitRemindsNobodyTwice(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"{audience: remind, when: {sequence: [{event: Ask}, {absent: Done, for: %dd}], within: lifetime, lasts: 9d}}",
		"{audience: remind, when: {all: [{event: Ask, within: 20d}, {event: Ask, within: %dd, count: 0}]}}",
	} {
		for between, want := range map[string]membership.Cause{"": membership.CauseRuleChanged, "Browse": membership.CauseRuleChanged, "Done Ask": membership.CauseWindow} {
			r := newEntityRun(t)
			r.rs = compileYAML(t, 1, fmt.Sprintf(text, 1))
			r.send(`"userId":"ann","event":"Ask"`)
			r.pass(2)
			r.change("ann", fmt.Sprintf(text, 3))
			r.want("ann entered remind ann/", "ann exited remind ann/")
			for event := range strings.FieldsSeq(between) {
				r.send(`"userId":"ann","event":"` + event + `"`)
			}
			r.at += 4 * oneDay
			if got := r.step("ann", rules.Input{Kind: rules.TickInput}).Transitions; len(got) != 1 || got[0].Cause != want {
				t.Errorf("%s, with %q in between: got %+v, want one entry with cause %s", text, between, got, want)
			}
		}
	}
}

func TestOwnerOutlivesItsEntities(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.rs = compileYAML(t, 1, entityRules+"- {audience: seen, scope: order, when: {event: Order Seen, within: 90d}}")
	r.send(`"anonymousId":"a"`, ofOrder("Seen", 1))
	r.pass(364)
	r.wantErased("a", "order:1")
	r.pass(2)
	r.wantErased("a")
}

func TestEntitiesAreBackfilledFromCopies(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"anonymousId":"a"`, task)
	r.send(`"type":"identify","userId":"ann","anonymousId":"a"`)
	r.send(`"userId":"ann"`, task)
	r.want("account:acme entered team")
	r.change("account:acme", entityRules+"- {audience: two, scope: account, when: {event: Task, within: 1d, count: {eq: 2}}}")
	r.want("account:acme entered two")
}

// change activates the next revision with a backfill from the log, and keeps only one key.
func (r *entityRun) change(key membership.UserKey, text string) {
	r.Helper()
	next := r.rs.Revision() + 1
	in := rules.Input{Kind: rules.RulesInput, Rules: compileVersion(r, r.rs.Level(), next, next, text)}
	if plan := rules.NewReplay(r.rs, in.Rules); plan != nil {
		replay := session.NewReplay(plan, rules.Reach{Until: r.at}, r.cfg)
		for _, m := range r.log {
			var err error
			if m.in.Transfer != nil {
				m.in.Transfer, err = plan.Set.DecodeRecorded(r.rs.AppendTransfer(nil, m.in.Transfer), 0, 0)
			}
			if m.in.Kind != rules.RulesInput && (err != nil || len(replay.Step(m.key, m.in)) > 0) {
				r.Fatalf("the backfill of %s sends a transfer, or fails: %v", m.key, err)
			}
		}
		in.Backfill = replay.End(r.at+1, r.seq+1).Of(key)
	}
	r.step(key, in)
	r.rs, r.stored = in.Rules, map[membership.UserKey][]byte{key: r.stored[key]}
}

func TestKeysChangeScope(t *testing.T) {
	t.Parallel()
	const users = "- {audience: free, everyone: true, when: {trait: plan, neq: gold}}\n"
	r := newEntityRun(t)
	inFlight := r.send(`"userId":"ann"`, ofOrder("Placed", 1)).Transfers[0].Payload
	r.send(`"userId":"order:1","event":"Direct"`)
	r.change("order:1", users+"- {audience: direct, when: {event: Direct, within: 1d}}")
	r.deliver(inFlight)
	r.change("order:1", users+"- {audience: any, when: {type: track, within: 2d}}")
	r.want("order:1 entered placed ann/", "order:1 exited placed ann/")
	if bytes.Contains(r.stored["order:1"], []byte("ann")) {
		t.Error("a deleted entity keeps its owner")
	}
	r.send(`"type":"identify","userId":"account:acme","traits":{"plan":"pro"}`)
	r.change("account:acme", entityRules+users)
	r.want("account:acme entered free account:acme/", "account:acme exited free account:acme/", "account:acme entered pro")
}
