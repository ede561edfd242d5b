package session_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// userSet is a set of user states under one rule set, stepped at one message a second.
type userSet struct {
	t    *testing.T
	rs   *rules.RuleSet
	ev   *rules.Evaluator
	keys map[membership.UserKey]*session.Session
	seq  uint64
	late int64 // extra milliseconds that have passed
}

func newUserSet(t *testing.T, rs *rules.RuleSet) *userSet {
	return &userSet{t: t, rs: rs, ev: rules.NewEvaluator(), keys: make(map[membership.UserKey]*session.Session)}
}

func (p *userSet) step(key membership.UserKey, in rules.Input) session.Output {
	p.t.Helper()
	if p.keys[key] == nil {
		p.keys[key] = session.New(key, p.rs, session.Config{})
	}
	p.seq++
	in.At, in.Seq = start+int64(p.seq)*1000+p.late, p.seq
	out, err := p.keys[key].Step(p.ev, in)
	if err != nil {
		p.t.Fatalf("%s: %v", key, err)
	}
	return out
}

func (p *userSet) event(key membership.UserKey, body string) session.Output {
	p.t.Helper()
	e, err := p.rs.DecodeEvent([]byte(body), membership.JSON)
	if err != nil {
		p.t.Fatal(err)
	}
	return p.step(key, rules.Input{Event: e})
}

// give delivers a step's only transfer.
func (p *userSet) give(out session.Output) session.Output {
	p.t.Helper()
	if len(out.Transfers) != 1 {
		p.t.Fatalf("got %d transfers, want 1", len(out.Transfers))
	}
	given, err := p.rs.DecodeTransfer(out.Transfers[0].Payload)
	if err != nil {
		p.t.Fatal(err)
	}
	return p.step(given.To, rules.Input{Kind: rules.TransferInput, Transfer: given})
}

// signsIn gives a key a link to a user, up to an instant.
func (p *userSet) signsIn(key, user membership.UserKey, at int64) session.Output {
	p.t.Helper()
	return p.step(key, rules.Input{Kind: rules.TransferInput, Transfer: &rules.Transfer{
		Kind: rules.LinkTransfer, To: key, From: user, Link: rules.Link{User: user, At: at},
	}})
}

// TestMerge merges an anonymous key's cart into a user. The key exits, the user enters, and each
// transition names the other.
func TestMerge(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, "audience: cart\nwhen: {event: Product Added, since: {event: Order Completed}}\n"))
	p.event("a", `{"type":"track","event":"Product Added","anonymousId":"a"}`)
	link := p.event("u", `{"type":"identify","userId":"u","anonymousId":"a"}`)
	past := p.give(link)
	joined := p.give(past)
	for _, c := range []struct {
		of, with membership.UserKey
		out      session.Output
		kind     membership.TransitionKind
	}{{"a", "u", past, membership.Exited}, {"u", "a", joined, membership.Entered}} {
		if len(c.out.Transitions) != 1 {
			t.Fatalf("%s: got %d transitions, want 1", c.of, len(c.out.Transitions))
		}
		got := c.out.Transitions[0]
		if got.Key != c.of || got.MergedWith != c.with || got.Kind != c.kind || got.Cause != membership.CauseMerge {
			t.Errorf("got %s %s, cause %s, merged with %q", got.Key, got.Kind, got.Cause, got.MergedWith)
		}
	}
	if a, u := p.keys["a"].View(), p.keys["u"].View(); a.SignedInAs != "u" || len(u.Linked) != 1 || u.Linked[0] != "a" {
		t.Errorf("a became %q, u has the past of %v", a.SignedInAs, u.Linked)
	}
}

// TestMergeJoinsSessions uses a second device in each pause of the first. After the merge, all activity is
// one session.
func TestMergeJoinsSessions(t *testing.T) {
	const minute = 60 * 1000
	p := newUserSet(t, compileYAML(t, 1, `
audience: count
when: {event: A, count: {eq: 8}}
---
audience: sum
when: {sum: n, of: A, eq: 28}
---
audience: distinct
when: {distinct: n, of: A, eq: 8}
---
audience: sequence
when: {sequence: [{event: A, where: {n: 0}}, {event: A, where: {n: 1}}, {event: A, where: {n: 7}}]}
---
audience: entry
when: {session: entry.page, eq: /0}
---
audience: events
when: {session: events, eq: 9}
---
audience: one
when: {session: number, eq: 1}
`))
	for i := range 8 {
		who := []membership.UserKey{"u", "a"}[i%2]
		id := []string{"userId", "anonymousId"}[i%2]
		p.event(who, fmt.Sprintf(`{"type":"track","event":"A",%q:%q,"properties":{"n":%d},"context":{"page":{"path":"/%d"}}}`, id, who, i, i))
		p.late += 20 * minute
	}
	p.event("u", `{"type":"track","event":"B","userId":"u"}`)
	got := make(map[membership.AudienceKey]bool)
	joined := p.give(p.signsIn("a", "u", start+int64(p.seq)*1000+p.late))
	for _, m := range p.keys["u"].View().Memberships {
		got[m.Audience] = true
	}
	for _, name := range []membership.AudienceKey{"count", "sum", "distinct", "sequence", "entry", "events", "one"} {
		if !got[name] {
			t.Errorf("u is not in %q: %+v", name, joined.Transitions)
		}
	}
}

// TestNoActivityAfterMerge delivers a link late. The id's passive events since then are not the user's,
// and count in its own next session.
func TestNoActivityAfterMerge(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, "audience: two\nwhen: {session: events, eq: 2}\n"))
	p.keys["a"] = session.New("a", p.rs, session.Config{NoActivity: []string{"Heartbeat"}})
	p.event("a", `{"type":"track","event":"A","anonymousId":"a"}`)
	link := p.event("u", `{"type":"identify","userId":"u","anonymousId":"a"}`)
	p.event("a", `{"type":"track","event":"Heartbeat","anonymousId":"a"}`)
	p.give(p.give(link))
	p.event("a", fmt.Sprintf(`{"type":"track","event":"A","anonymousId":"a","timestamp":%d}`, start+2500))
	for key, s := range p.keys {
		if n := len(s.View().Memberships); n != 1 {
			t.Errorf("%s is in %d audiences, want the one of two events", key, n)
		}
	}
}

// TestHistoryDecodedUnderOtherRules merges a history that was decoded under another rule set than the user's,
// because a partition reads ahead of its users.
func TestHistoryDecodedUnderOtherRules(t *testing.T) {
	const cart = "audience: cart\nwhen: {event: Product Added, since: {event: Order Completed}}\n"
	more := compileYAML(t, 1, "audience: a\nwhen: {event: Aa}\n---\naudience: b\nwhen: {event: Bb}\n---\n"+cart)
	few := compileYAML(t, 2, cart)
	for name, c := range map[string]struct{ reader, has *rules.RuleSet }{"ahead": {more, few}, "behind": {few, more}} {
		t.Run(name, func(t *testing.T) {
			ev := rules.NewEvaluator()
			step := func(s *session.Session, seq uint64, in rules.Input) session.Output {
				t.Helper()
				in.At, in.Seq = start+int64(seq)*1000, seq
				out, err := s.Step(ev, in)
				if err != nil {
					t.Fatal(err)
				}
				return out
			}
			added, err := c.has.DecodeEvent([]byte(`{"type":"track","event":"Product Added","anonymousId":"a"}`), membership.JSON)
			if err != nil {
				t.Fatal(err)
			}
			a, u := session.New("a", c.has, session.Config{}), session.New("u", c.has, session.Config{})
			step(a, 1, rules.Input{Event: added})
			link := &rules.Transfer{Kind: rules.LinkTransfer, To: "a", From: "u", Link: rules.Link{User: "u", At: start + 2000}}
			past := step(a, 2, rules.Input{Kind: rules.TransferInput, Transfer: link})
			given, err := c.reader.DecodeTransfer(past.Transfers[0].Payload)
			if err != nil {
				t.Fatal(err)
			}
			out := step(u, 3, rules.Input{Kind: rules.TransferInput, Transfer: given})
			if len(out.Transitions) != 1 || out.Transitions[0].Audience != "cart" {
				t.Errorf("got %+v, want an entry to cart", out.Transitions)
			}
		})
	}
}

// TestMergeExitUpdatesReferences checks that an exit by a merge re-evaluates the audiences that refer to that
// audience.
func TestMergeExitUpdatesReferences(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, "audience: cart\nwhen: {event: Product Added}\n---\naudience: none\nwhen: {audience: cart, is: not_member}\n"))
	p.event("a", `{"type":"track","event":"Product Added","anonymousId":"a"}`)
	p.event("a", `{"type":"track","event":"Product Viewed","anonymousId":"a"}`)
	var got []string
	for _, c := range p.signsIn("a", "u", start+1000).Transitions {
		got = append(got, c.Kind.String()+" "+string(c.Audience))
	}
	if want := []string{"exited cart", "entered none"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestRetryAfterForwarding retries a visitor's event under the user whom its history reached through a guest
// id that was merged earlier.
func TestRetryAfterForwarding(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, "audience: cart\nwhen: {event: Product Added}\n"))
	p.event("browser", `{"type":"track","event":"Product Added","messageId":"m","anonymousId":"browser"}`)
	p.signsIn("visitor", "u", start+10_000)
	p.give(p.give(p.signsIn("browser", "visitor", start+5_000)))
	if out := p.event("u", `{"type":"track","event":"Product Added","messageId":"m","userId":"u"}`); !out.Duplicate {
		t.Error("the event counted twice")
	}
}

// TestRetryOfLateEvent retries a visitor's late, forwarded event under the user's id.
func TestRetryOfLateEvent(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, "audience: twice\nwhen: {event: Product Added, count: 2}\n"))
	p.signsIn("browser", "u", start+10_000)
	p.give(p.event("browser", `{"type":"track","event":"Product Added","messageId":"m","anonymousId":"browser"}`))
	if out := p.event("u", `{"type":"track","event":"Product Added","messageId":"m","userId":"u"}`); !out.Duplicate || len(out.Transitions) > 0 {
		t.Errorf("the event counted twice: %v", out.Transitions)
	}
}

// TestTooManyTraits merges traits that do not fit beside the user's. The latest are kept, and the rejection
// names the others.
func TestTooManyTraits(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, "audience: new\nwhen: {trait: new, exists: true}\n"))
	set := func(key, name string, size int) {
		p.event(membership.UserKey(key), fmt.Sprintf(`{"type":"identify","userId":%q,"traits":{%q:%q}}`, key, name, strings.Repeat("x", size)))
	}
	set("a", "about", 20_000)
	set("a", "new", 10_000)
	set("u", "own", 10_000)
	joined := p.give(p.signsIn("a", "u", start+10_000))
	if len(joined.Transitions) != 1 {
		t.Errorf("got %v, want an entry by what was set last", joined.Transitions)
	}
	if joined.Left == nil || joined.Left.Reason != membership.ReasonTooLarge || !strings.Contains(joined.Left.Detail, `1 were dropped, "about"`) {
		t.Errorf("got %v, want that one trait is left out", joined.Left)
	}
}

// TestHistoryTooLarge merges a history that does not fit into one message. The newest part is sent, and the
// reasons are marked inexact.
func TestHistoryTooLarge(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, `audience: again
when: {sequence: [{as: v, event: Viewed}, {event: Added, where: {id: {ref: v.id}}}]}
`))
	id := func(n int) string { return strings.Repeat(strconv.Itoa(n%10), 30_000) + strconv.Itoa(n) }
	for n := range 40 {
		p.event("a", `{"type":"track","event":"Viewed","properties":{"id":"`+id(n)+`"},"anonymousId":"a"}`)
	}
	past := p.signsIn("a", "u", start+100_000)
	if size := len(past.Transfers[0].Payload); size > rules.TransferMax {
		t.Errorf("the past has %d bytes, want at most %d", size, rules.TransferMax)
	}
	p.give(past)
	got := p.event("u", `{"type":"track","event":"Added","properties":{"id":"`+id(39)+`"},"userId":"u"}`).Transitions
	if len(got) != 1 || !got[0].Because[0].Inexact {
		t.Errorf("got %v, want an entry with an inexact reason", got)
	}
}

// TestLateTraitsTooLarge sends oversized late traits after a merge. The receiving key rejects them.
func TestLateTraitsTooLarge(t *testing.T) {
	rs := compileYAML(t, 1, "audience: new\nwhen: {trait: new, exists: true}\n")
	p := newUserSet(t, rs)
	p.signsIn("a", "u", start+10_000)
	numbers := strings.Repeat("1,", 5_000) + "1" // 8 bytes each
	e, err := rs.DecodeEvent([]byte(`{"type":"identify","userId":"a","traits":{"new":[`+numbers+`]}}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	_, err = p.keys["a"].Step(p.ev, rules.Input{At: start + 5_000, Seq: 5, Event: e})
	var r *membership.Rejection
	if !errors.As(err, &r) || r.Reason != membership.ReasonTooLarge {
		t.Errorf("got %v, want a rejection", err)
	}
}

// TestMergedMemberWithoutEvents merges a member who has completed a wait, but whose conditions hold no
// event. The user enters at once.
func TestMergedMemberWithoutEvents(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, "audience: quiet\nwhen: {event: Order Completed, count: 0, within: lifetime}\nhold_for: 3s\neveryone: true\n"))
	p.event("a", `{"type":"page","anonymousId":"a","timestamp":"2025-12-31T20:00:00Z"}`)
	for range 4 {
		p.event("a", `{"type":"page","anonymousId":"a"}`)
	}
	p.event("u", `{"type":"page","userId":"u"}`)
	joined := p.give(p.signsIn("a", "u", start))
	if len(joined.Transitions) != 1 || joined.Transitions[0].Cause != membership.CauseMerge {
		t.Errorf("got %v, want an entry by merge", joined.Transitions)
	}
}

// TestLinkFromBeforeItsTime delivers a link that predates all of a key's many sessions. Nothing is
// transferred, and no membership ends.
func TestLinkFromBeforeItsTime(t *testing.T) {
	rs := compileYAML(t, 1, "audience: cart\nwhen: {sum: price, of: Product Added, within: lifetime, gt: 1}\n")
	ev, s := rules.NewEvaluator(), session.New("a", rs, session.Config{Idle: 500})
	for i := range int64(12) {
		e, err := rs.DecodeEvent([]byte(`{"type":"track","event":"Product Added","properties":{"price":1},"anonymousId":"a"}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Step(ev, rules.Input{At: start + i*1000, Seq: uint64(i + 1), Event: e}); err != nil {
			t.Fatal(err)
		}
	}
	link := &rules.Transfer{Kind: rules.LinkTransfer, To: "a", From: "u", Link: rules.Link{User: "u", At: start - 1}}
	out, err := s.Step(ev, rules.Input{Kind: rules.TransferInput, At: start + 60_000, Seq: 13, Transfer: link})
	if err != nil || pasts(t, out)+len(out.Transitions) != 0 {
		t.Errorf("got %d pasts and %v, %v, want nothing", pasts(t, out), out.Transitions, err)
	}
}

// TestHistoryIsSplit merges x's history into u, which forwards a part to w. x's progress in an audience stays
// with u's part, so u need not wait again, and w must.
func TestHistoryIsSplit(t *testing.T) {
	const hour = 3_600_000
	rs := compileYAML(t, 1, "audience: cart\nwhen: {event: Product Added, within: lifetime}\nhold_for: 1h\n")
	ev, keys, seq := rules.NewEvaluator(), make(map[membership.UserKey]*session.Session), uint64(0)
	step := func(key membership.UserKey, at int64, in rules.Input) session.Output {
		t.Helper()
		if keys[key] == nil {
			keys[key] = session.New(key, rs, session.Config{})
		}
		seq++
		in.At, in.Seq = start+at, seq
		out, err := keys[key].Step(ev, in)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	does := func(key membership.UserKey, name string, at int64) {
		t.Helper()
		e, err := rs.DecodeEvent([]byte(`{"type":"track","event":"`+name+`","anonymousId":"`+string(key)+`"}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		step(key, at, rules.Input{Event: e})
	}
	becomes := func(key, user membership.UserKey, until, at int64) session.Output {
		t.Helper()
		return step(key, at, rules.Input{Kind: rules.TransferInput, Transfer: &rules.Transfer{
			Kind: rules.LinkTransfer, To: key, From: user, Link: rules.Link{User: user, At: start + until},
		}})
	}
	take := func(given session.Output, at int64) session.Output {
		t.Helper()
		if len(given.Transfers) != 1 {
			t.Fatalf("got %d transfers, want 1", len(given.Transfers))
		}
		past, err := rs.DecodeTransfer(given.Transfers[0].Payload)
		if err != nil {
			t.Fatal(err)
		}
		return step(past.To, at, rules.Input{Kind: rules.TransferInput, Transfer: past})
	}
	does("x", "Product Added", 0)
	does("x", "Product Added", 2*hour)
	does("y", "Product Viewed", 3*hour)
	take(becomes("y", "u", 4*hour, 4*hour), 4*hour) // so that the next link ranks above x's history
	becomes("u", "w", hour, 4*hour)
	stays := take(becomes("x", "u", 3*hour, 5*hour), 5*hour)
	passed := take(stays, 5*hour)
	if len(stays.Transitions) != 1 || stays.Transitions[0].Kind != membership.Entered {
		t.Errorf("u: got %v, want an entry", stays.Transitions)
	}
	if len(passed.Transitions) != 0 {
		t.Errorf("w: got %v, want none yet", passed.Transitions)
	}
}

// TestPublicKeyCannotMergeUsers merges a user into another with a public key, before and after the user is known. The
// user and their late events stay separate. The same call merges a visitor, and a server key may merge any
// id.
func TestPublicKeyCannotMergeUsers(t *testing.T) {
	const takes = `{"type":"alias","userId":"thief","anonymousId":"%s","origin":"%s"}`
	for name, c := range map[string]struct {
		id, key, origin string
		gives           int
	}{
		"user, by a page": {"userId", "ada", "public", 0}, "user, by a server": {"userId", "ada", "server", 1},
		"visitor, by a page": {"anonymousId", "a", "public", 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := newUserSet(t, compileYAML(t, 1, "audience: pro\nwhen: {trait: plan, eq: pro}\n"))
			key, call := membership.UserKey(c.key), fmt.Sprintf(takes, c.key, c.origin)
			p.give(p.event("thief", call))
			late := p.event(key, fmt.Sprintf(`{"type":"identify",%q:%q,"traits":{"plan":"pro"},"timestamp":"2025-12-31T20:00:00Z"}`, c.id, c.key))
			if len(late.Transfers) != c.gives {
				t.Errorf("got %d transfers of what came late, want %d", len(late.Transfers), c.gives)
			}
			p.event(key, fmt.Sprintf(`{"type":"identify",%q:%q,"traits":{"plan":"pro"}}`, c.id, c.key))
			before := p.keys[key].View()
			given := p.give(p.event("thief", call))
			after := p.keys[key].View()
			if pasts(t, given) != c.gives || len(given.Transitions) != c.gives {
				t.Errorf("got %d pasts and %v, want %d", pasts(t, given), given.Transitions, c.gives)
			}
			if refused := given.Left != nil && given.Left.Reason == membership.ReasonSignIn; refused != (c.gives == 0) {
				t.Errorf("got %v, want a word of what is refused", given.Left)
			}
			if c.gives == 0 && (len(after.Links) > 0 || len(after.Memberships) != 1 || after.Traits["plan"] != before.Traits["plan"]) {
				t.Errorf("got %+v, want it as it was, %+v", after, before)
			}
		})
	}
}

// TestInvalidIDIsNotMerged names an invalid id beside a valid one. The valid one is merged, the other is rejected,
// and the call counts.
func TestInvalidIDIsNotMerged(t *testing.T) {
	p := newUserSet(t, compileYAML(t, 1, "audience: pro\nwhen: {trait: plan, eq: pro}\n"))
	for i, wrong := range []string{`{"id":"a"}`, `["a"]`, `true`, `"` + strings.Repeat("a", 257) + `"`} {
		user := strconv.Itoa(i)
		out := p.event(membership.UserKey(user), `{"type":"identify","userId":`+user+`,"anonymousId":"a","previousId":`+wrong+`,"traits":{"plan":"pro"}}`)
		if len(p.give(p.give(out)).Transitions) != 1 || out.Left == nil || out.Left.Reason != membership.ReasonSignIn {
			t.Errorf("%s: got %v, %d transfers and %v", wrong, out.Transitions, len(out.Transfers), out.Left)
		}
	}
	if out := p.event("u", `{"type":"identify","userId":"u","anonymousId":null,"previousId":""}`); out.Left != nil {
		t.Errorf("got %v, want nothing said where no other id is named", out.Left)
	}
}
