package session_test

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func (p *userSet) signIn(user, device membership.UserKey) session.Output {
	p.t.Helper()
	return p.event(user, fmt.Sprintf(`{"type":"identify","userId":%q,"anonymousId":%q}`, user, device))
}

// timeOut lets a key's wait pass.
func (p *userSet) timeOut(key membership.UserKey) {
	p.t.Helper()
	p.late += mergeTimeoutMillis
	p.step(key, rules.Input{Kind: rules.TickInput})
}

// overdueSince reads a key's flag from its snapshot.
func (p *userSet) overdueSince(key membership.UserKey) int64 {
	p.t.Helper()
	p.restore(key)
	contact, _ := p.keys[key].Contact(p.ev, 0, session.ContactQuery{})
	return contact.OverdueSince
}

func (p *userSet) demandOverdue(when string, key membership.UserKey, want bool) {
	p.t.Helper()
	if got := p.overdueSince(key) > 0; got != want {
		p.t.Errorf("%s has an overdue merge %s: got %t, want %t", key, when, got, want)
	}
}

func TestMergeIsOverdueUntilItsLastResponse(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, couponYAML))
	p.event("a", guestOrder)
	withHistory := p.event("u", signUp)
	empty := p.signIn("u", "b")
	p.settle(p.signIn("u", "prompt"))
	p.demandOverdue("while it waits", "u", false)

	p.timeOut("u")
	if got, want := p.overdueSince("u"), withHistory.Next; got != want {
		t.Errorf("overdue since: got %d, want the deadline %d", got, want)
	}
	p.settle(p.signIn("u", "later"))
	p.demandOverdue("after another merge", "u", true)
	demandTransitions(t, p.settle(withHistory), "u exited coupon by merge")
	p.demandOverdue("after one of two responses", "u", true)
	p.settle(empty)
	p.demandOverdue("after both responses", "u", false)
}

// TestResponseToOldLinkLeavesNewerOneOverdue merges a into u twice. The partial history of the first link arrives
// after the second link was sent, so u awaits the two in the opposite order of their responses.
func TestResponseToOldLinkLeavesNewerOneOverdue(t *testing.T) {
	t.Parallel()
	for at, wantOverdue := range map[level.Level]bool{level.Previous: false, level.Newest: true} {
		p := newUserSet(t, compileAtLevel(t, at, 1, couponYAML))
		guestLink := p.event("a", `{"type":"identify","userId":"a","anonymousId":"g","traits":{"plan":"free"}}`)
		partial := p.give(p.event("u", signUp))
		response := p.give(p.give(guestLink))
		p.timeOut("u")

		p.event("a", guestOrder)
		secondLink := p.signIn("u", "a")
		p.give(partial)
		p.timeOut("u")
		p.give(response)
		p.demandOverdue(fmt.Sprintf("after the first link's response at level %d", at), "u", wantOverdue)
		demandTransitions(t, p.settle(secondLink), "u exited coupon by merge")
		p.demandOverdue(fmt.Sprintf("after both responses at level %d", at), "u", false)
	}
}

func TestManyLinksDisplaceNoOverdueMerge(t *testing.T) {
	t.Parallel()
	for name, pause := range map[string]int64{"in one wait": -999, "in many waits": mergeTimeoutMillis} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newUserSet(t, compileYAML(t, 1, couponYAML))
			first := p.signIn("u", "a")
			var repeated []session.Output
			for range 40 {
				p.late += pause
				repeated = append(repeated, p.signIn("u", "b"))
			}
			repeated = append(repeated, p.signIn("u", "c"))
			p.timeOut("u")
			for _, call := range repeated {
				p.settle(call)
			}
			p.demandOverdue("after the other ids' responses", "u", true)
			p.settle(first)
			p.demandOverdue("after all responses", "u", false)
		})
	}
}

// TestOverdueMergeFollowsARename renames a user whose two guests have not responded.
func TestOverdueMergeFollowsARename(t *testing.T) {
	t.Parallel()
	for name, timesOutFirst := range map[string]bool{"after the timeout": true, "before the timeout": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newUserSet(t, compileYAML(t, 1, couponYAML))
			p.event("a", guestOrder)
			p.event("b", `{"event":"Viewed","anonymousId":"b"}`)
			buyer := p.event("u", signUp)
			browser := p.signIn("u", "b")
			if timesOutFirst {
				p.timeOut("u")
			}
			p.settle(p.event("v", `{"type":"alias","userId":"v","previousId":"u"}`))
			p.timeOut("u")
			p.timeOut("v")
			p.demandOverdue("after the rename", "v", true)
			p.settle(browser)
			p.demandOverdue("after one of two histories", "v", true)
			demandTransitions(t, p.settle(buyer), "v exited coupon by merge")
			p.demandOverdue("after both histories", "u", false)
			p.demandOverdue("after both histories", "v", false)
		})
	}
}
