package session_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	buyerYAML = "audience: buyer\nwhen: {event: Order, within: lifetime}\n"
	bothIDs   = `{"event":"Viewed","userId":"u","anonymousId":"a"}`
	// sessionTimeoutMillis is the default session timeout.
	sessionTimeoutMillis = 30 * 60_000
)

// newLinkingUsers returns keys on an installation that merges on every call.
func newLinkingUsers(t *testing.T, rs *rules.RuleSet, keys ...membership.UserKey) *userSet {
	p := newUserSet(t, rs)
	for _, key := range keys {
		p.keys[key] = session.New(key, rs, session.Config{LinkCalls: true})
	}
	return p
}

// newLinkedUser returns a user u who was linked to a, and has repeated the link.
func newLinkedUser(t *testing.T) *userSet {
	t.Helper()
	p := newLinkingUsers(t, compileYAML(t, 1, buyerYAML), "u", "v", "a")
	p.settle(p.event("u", bothIDs))
	for range 3 {
		p.restore("u")
		if out := p.event("u", bothIDs); len(out.Transfers) > 0 || p.keys["u"].Waiting() {
			t.Fatalf("a repeated link sends %d transfers, or waits", len(out.Transfers))
		}
	}
	p.restore("a")
	return p
}

// now returns the ingestion time of the last step.
func (p *userSet) now() int64 { return start + int64(p.seq)*1000 + p.late }

func orderAt(at int64) string {
	return fmt.Sprintf(`{"event":"Order","anonymousId":"a","timestamp":%q}`, membership.FormatTime(at))
}

// TestRepeatedLink checks that anonymous activity merges as if no link had been withheld.
func TestRepeatedLink(t *testing.T) {
	t.Parallel()
	merged := []string{"a entered buyer by session_start", "a exited buyer by merge", "u entered buyer by merge"}
	for name, c := range map[string]struct {
		happen func(p *userSet) []string
		want   []string
	}{
		"a later event stays": {func(p *userSet) []string { return p.settle(p.event("a", guestOrder)) }, merged[:1]},
		"the next call merges it": {func(p *userSet) []string {
			return append(p.settle(p.event("a", guestOrder)), p.settle(p.event("u", bothIDs))...)
		}, merged},
		"a call overtakes the end of the standing link": {func(p *userSet) []string {
			return p.settle(p.event("a", guestOrder), p.event("u", bothIDs))
		}, merged[2:]},
		"a late event": {func(p *userSet) []string { return p.settle(p.event("a", orderAt(p.now()-1))) }, merged[2:]},
		"a late event, hours later": {func(p *userSet) []string {
			at := p.now() - 1
			p.late += 10 * sessionTimeoutMillis
			return p.settle(p.event("a", orderAt(at)))
		}, merged[2:]},
		"a late event, after another user's login": {func(p *userSet) []string {
			at := p.now() - 1
			p.settle(p.event("v", `{"type":"identify","userId":"v","anonymousId":"a"}`))
			return p.settle(p.event("a", orderAt(at)))
		}, []string{"u entered buyer by event"}},
		"the user has too many ids": {func(p *userSet) []string {
			at := p.now() - 1
			for i := range 8 {
				p.settle(p.event("u", fmt.Sprintf(`{"event":"Viewed","userId":"u","anonymousId":"b%d"}`, i)))
			}
			return p.settle(p.event("a", orderAt(at)))
		}, []string{"u entered buyer by event"}},
		"the id was erased": {func(p *userSet) []string {
			delete(p.keys, "a")
			entered := p.settle(p.event("a", guestOrder))
			p.late += sessionTimeoutMillis
			return append(entered, p.settle(p.event("u", bothIDs))...)
		}, merged},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newLinkedUser(t)
			demandTransitions(t, c.happen(p), c.want...)
			for key, s := range p.keys {
				if s.Waiting() {
					t.Errorf("%s still waits", key)
				}
			}
		})
	}
}

// TestCallWithRepeatedIDMergesWithoutLinkCalls checks that such calls merge, and that their repetitions are withheld.
func TestCallWithRepeatedIDMergesWithoutLinkCalls(t *testing.T) {
	t.Parallel()
	const linking = `{"event":"Viewed","userId":"u","anonymousId":"a","previousId":"a"}`
	p := newUserSet(t, compileYAML(t, 1, buyerYAML))
	p.settle(p.event("a", guestOrder))
	demandTransitions(t, p.settle(p.event("u", bothIDs)))
	demandTransitions(t, p.settle(p.event("u", `{"event":"Viewed","userId":"u","previousId":"a"}`)))
	demandTransitions(t, p.settle(p.event("u", linking)), "a exited buyer by merge", "u entered buyer by merge")
	p.restore("u")
	if out := p.event("u", linking); len(out.Transfers) > 0 {
		t.Errorf("transfers of a repeated link: got %d, want 0", len(out.Transfers))
	}
}

// TestStandingLinkEndDoesNotEndTheWaitForHistory has an id merge the user who has a standing link to it.
func TestStandingLinkEndDoesNotEndTheWaitForHistory(t *testing.T) {
	t.Parallel()
	const browsing = "audience: browsing\nwhen: {all: [{event: Looked}, {not: {event: Order, within: lifetime}}]}\n"
	p := newLinkingUsers(t, compileYAML(t, 1, buyerYAML+"---\n"+browsing), "u", "a")
	p.settle(p.event("u", `{"event":"Order","userId":"u","anonymousId":"a"}`))
	got := p.settle(p.event("a", `{"event":"Looked","userId":"a","anonymousId":"u"}`))
	demandTransitions(t, got, "u exited buyer by merge", "a entered buyer by merge")
}

// TestAnyDataEndsStandingLink checks that the user's next call links again after each kind of message.
func TestAnyDataEndsStandingLink(t *testing.T) {
	t.Parallel()
	for name, in := range map[string]rules.Input{
		"a trait update": {Kind: rules.TraitsInput, Traits: &rules.TraitUpdate{Key: "a", Timestamp: membership.Never, Traits: map[string]any{"plan": "pro"}}},
		"an import":      {Event: &rules.Event{Key: "a", Import: &rules.Import{}}},
	} {
		p := newLinkedUser(t)
		p.settle(p.step("a", in))
		if out := p.event("u", bothIDs); len(out.Transfers) != 1 {
			t.Errorf("after %s: got %d transfers, want the link", name, len(out.Transfers))
		}
	}
}

// TestPropertyRepeatedLinks draws calls and late anonymous orders. Each order must end with the user of the first
// call that is not before it, or with the device if there is none. With two users, transfers arrive at once.
// With one, they are delayed at random.
func TestPropertyRepeatedLinks(t *testing.T) {
	t.Parallel()
	const steps = 28 // fewer than the links that a key remembers
	var text string
	for i := range steps {
		text += fmt.Sprintf("---\naudience: o%d\nwhen: {event: O%d, within: lifetime}\n", i, i)
	}
	rs := compileYAML(t, 1, text)
	for seed := range uint64(300) {
		draw := rand.New(rand.NewPCG(seed, 0))
		p := newLinkingUsers(t, rs, "u", "v", "a")
		var calls []rules.Link
		orders := map[string]int64{}
		inTransit := map[membership.UserKey][]rules.EncodedTransfer{}
		post := func(out session.Output) {
			for _, x := range out.Transfers {
				inTransit[x.To] = append(inTransit[x.To], x)
			}
		}
		for i, user := 0, membership.UserKey("u"); i < steps; i++ {
			if draw.IntN(12) == 0 {
				p.late += draw.Int64N(sessionTimeoutMillis * 3 / 2)
			}
			if seed%2 == 0 && draw.IntN(5) == 0 {
				user = []membership.UserKey{"u", "v"}[draw.IntN(2)]
			}
			if draw.IntN(4) > 0 {
				post(p.event(user, fmt.Sprintf(`{"event":"Viewed","userId":%q,"anonymousId":"a"}`, user)))
				calls = append(calls, rules.Link{User: user, At: p.now()})
			} else {
				at := p.now() + 500 - 1000*draw.Int64N(10)
				orders[fmt.Sprint("o", i)] = at
				post(p.event("a", fmt.Sprintf(`{"event":"O%d","anonymousId":"a","timestamp":%q}`, i, membership.FormatTime(at))))
			}
			for len(inTransit["a"])+len(inTransit["u"])+len(inTransit["v"]) > 0 && (seed%2 == 0 || i == steps-1 || draw.IntN(4) > 0) {
				if to := []membership.UserKey{"a", "u", "v"}[draw.IntN(3)]; len(inTransit[to]) > 0 {
					next := inTransit[to][:1]
					inTransit[to] = inTransit[to][1:]
					p.restore(to)
					post(p.give(session.Output{Transfers: next}))
				}
			}
		}
		p.demandHolders(seed, orders, calls)
	}
}

// demandHolders checks that each order's audience has one member: the user of the first call that covers it.
func (p *userSet) demandHolders(seed uint64, orders map[string]int64, calls []rules.Link) {
	p.t.Helper()
	holders := map[string][]membership.UserKey{}
	for key, s := range p.keys {
		for _, m := range s.Memberships() {
			holders[string(m.Audience)] = append(holders[string(m.Audience)], key)
		}
	}
	for order, at := range orders {
		want := membership.UserKey("a")
		if i := slices.IndexFunc(calls, func(l rules.Link) bool { return l.At >= at }); i >= 0 {
			want = calls[i].User
		}
		if got := holders[order]; !slices.Equal(got, []membership.UserKey{want}) {
			p.t.Fatalf("seed %d: %s is with %v, want %s", seed, order, got, want)
		}
	}
}
