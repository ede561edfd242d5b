package session_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	couponYAML = "audience: coupon\nwhen: {all: [{trait: plan, eq: free}, {none: [{event: Order, within: lifetime}]}]}\nmax_entries: {count: 1, per: lifetime}\n"
	signUp     = `{"type":"identify","userId":"u","anonymousId":"a","messageId":"m1","traits":{"plan":"free"}}`
	guestOrder = `{"event":"Order","anonymousId":"a"}`
	// mergeTimeoutMillis is the documented deadline.
	mergeTimeoutMillis = 10_000
)

// pasts counts the transfers of a step that carry history.
func pasts(t *testing.T, out session.Output) (n int) {
	t.Helper()
	for _, given := range out.Transfers {
		head, err := rules.DecodeHead(given.Payload)
		if err != nil {
			t.Fatal(err)
		}
		if head.Kind == rules.HistoryTransfer {
			n++
		}
	}
	return n
}

// settle delivers the transfers of some steps and all that follow from them, first in first
// out, and lists every transition. Each recipient is restored from its snapshot first.
func (p *userSet) settle(outs ...session.Output) (transitions []string) {
	p.t.Helper()
	for ; len(outs) > 0; outs = outs[1:] {
		for _, t := range outs[0].Transitions {
			transitions = append(transitions, fmt.Sprintf("%s %s %s by %s%s", t.Key, t.Kind, t.Audience, t.Cause, t.MessageID))
		}
		for _, given := range outs[0].Transfers {
			p.restore(given.To)
			outs = append(outs, p.give(session.Output{Transfers: []rules.EncodedTransfer{given}}))
			p.late -= 999 // a hop takes a millisecond
		}
	}
	return transitions
}

func (p *userSet) restore(key membership.UserKey) {
	p.t.Helper()
	s := p.keys[key]
	if s == nil {
		return
	}
	restored, err := s.Copy()
	if err != nil || restored.Next() != s.Next() || !bytes.Equal(restored.Encode(nil), s.Encode(nil)) {
		p.t.Fatalf("%s differs after a snapshot: %v", key, err)
	}
	p.keys[key] = restored
}

func demandTransitions(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestEveryLinkIsAnswered merges an id that has no history. The entry comes with the response, and names the
// call.
func TestEveryLinkIsAnswered(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, origin string }{
		"empty":    {"", "server"},
		"repeated": {`{"type":"identify","userId":"u","anonymousId":"a"}`, "server"},
		"refused":  {`{"event":"Order","userId":"a"}`, "public"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newUserSet(t, compileYAML(t, 1, couponYAML))
			p.event("u", `{"event":"Viewed","userId":"u"}`)
			if key, err := rules.KeyOf([]byte(c.before), membership.JSON); err == nil {
				p.settle(p.event(key, c.before))
			}
			call := p.event("u", fmt.Sprintf(`{"origin":%q,%s`, c.origin, signUp[1:]))
			if len(call.Transitions) > 0 {
				t.Errorf("got %v before the answer", call.Transitions)
			}
			demandTransitions(t, p.settle(call), "u entered coupon by eventm1")
		})
	}
}

// TestEvaluatedOnceOnTheJoinedHistory has a guest order and sign up. Whatever happens before
// the order arrives, the user does not enter.
func TestEvaluatedOnceOnTheJoinedHistory(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(p *userSet) []session.Output{
		"nothing": func(*userSet) []session.Output { return nil },
		"an event": func(p *userSet) []session.Output {
			return []session.Output{p.event("u", `{"event":"Viewed","userId":"u"}`)}
		},
		"another device is answered first": func(p *userSet) []session.Output {
			return []session.Output{p.give(p.give(p.event("u", `{"type":"identify","userId":"u","anonymousId":"b"}`)))}
		},
		"a rename": func(p *userSet) []session.Output {
			return []session.Output{p.give(p.event("v", `{"type":"alias","userId":"v","previousId":"u"}`))}
		},
		"a change of rules": func(p *userSet) []session.Output {
			p.rs = compileYAML(p.t, 2, couponYAML+"linger: 1m\n")
			return []session.Output{
				p.step("u", rules.Input{Kind: rules.RulesInput, Rules: p.rs}), p.step("a", rules.Input{Kind: rules.RulesInput, Rules: p.rs}),
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newUserSet(t, compileYAML(t, 1, couponYAML+"name: Coupon\n"))
			p.event("a", guestOrder)
			call := p.event("u", signUp)
			demandTransitions(t, p.settle(append(meanwhile(p), call)...))
			for key, s := range p.keys {
				if _, seq := s.Applied(); s.Next() <= start+int64(seq)*1000+mergeTimeoutMillis {
					t.Errorf("%s still waits", key)
				}
			}
		})
	}
}

// TestMergeTimeout withholds a link's response. The user is evaluated at the deadline, which later calls do
// not move, and the late response does not end the next wait.
func TestMergeTimeout(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, couponYAML))
	first := p.event("u", signUp)
	deadline := start + 1000 + mergeTimeoutMillis
	if again := p.event("u", `{"type":"identify","userId":"u","anonymousId":"b"}`); again.Next != deadline {
		t.Errorf("got the deadline %d, want %d", again.Next, deadline)
	}
	p.restore("u")
	p.late += mergeTimeoutMillis
	out := p.step("u", rules.Input{Kind: rules.TickInput})
	if len(out.Transitions) != 1 || out.Transitions[0].Position != (membership.Position{At: deadline}) {
		t.Fatalf("got %+v, want an entry at %d", out.Transitions, deadline)
	}
	second := p.event("u", `{"type":"identify","userId":"u","anonymousId":"a","messageId":"m2","traits":{"plan":"pro"}}`)
	demandTransitions(t, p.settle(first))
	demandTransitions(t, p.settle(second), "u exited coupon by eventm2")
}

// TestGrantOutlastsTheWait merges a member while a second link is outstanding. The user
// enters without hold_for when that is answered, and is no member until then.
func TestGrantOutlastsTheWait(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, "audience: buyer\nwhen: {event: Order, within: lifetime}\nhold_for: 1m\n"))
	p.event("a", guestOrder)
	p.late += 60_000
	first, second := p.event("u", signUp), p.event("u", `{"type":"identify","userId":"u","anonymousId":"b"}`)
	demandTransitions(t, p.settle(first), "a entered buyer by deadline", "a exited buyer by merge")
	if held := p.keys["u"].Memberships(); len(held) > 0 {
		t.Errorf("got %v before the entry is published", held)
	}
	demandTransitions(t, p.settle(second), "u entered buyer by merge")
}

// TestRenameTakesWhatOvertookTheLink has an order under the old id arrive before the link.
func TestRenameTakesWhatOvertookTheLink(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, "audience: buyer\nwhen: {event: Order, within: lifetime}\n"))
	call := p.event("new", `{"type":"alias","userId":"new","previousId":"old"}`)
	p.event("old", `{"event":"Order","userId":"old"}`)
	demandTransitions(t, p.settle(call), "old exited buyer by merge", "new entered buyer by merge")
}

// TestRenameNeedsAServerAlias sends an order under the old id after calls that rename nobody.
func TestRenameNeedsAServerAlias(t *testing.T) {
	t.Parallel()
	for _, call := range []string{
		`{"type":"alias","userId":"new","previousId":"old","origin":"public"}`,
		`{"type":"alias","userId":"new","anonymousId":"old"}`,
		`{"type":"identify","userId":"new","previousId":"old"}`,
	} {
		p := newUserSet(t, compileYAML(t, 1, "audience: buyer\nwhen: {event: Order, within: lifetime}\n"))
		p.settle(p.event("new", call))
		demandTransitions(t, p.settle(p.event("old", `{"event":"Order","userId":"old"}`)), "old entered buyer by session_start")
	}
}

// TestRenamesOfOneInstantInACycle checks that an event comes to rest with one of the ids.
func TestRenamesOfOneInstantInACycle(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, "audience: buyer\nwhen: {event: Order, within: lifetime}\n"))
	const call = `{"type":"alias","userId":%q,"previousId":%q,"timestamp":%d}`
	p.settle(p.event("a", fmt.Sprintf(call, "a", "b", start)), p.event("b", fmt.Sprintf(call, "b", "a", start)))
	p.late += 60_000
	demandTransitions(t, p.settle(p.event("b", `{"event":"Order","userId":"b"}`)), "a entered buyer by merge")
}

// TestBackfillFollowsAnOlderRename adds an audience whose backfill begins after a rename.
// An order under the old id is recalled for the new one.
func TestBackfillFollowsAnOlderRename(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, ""))
	p.settle(p.event("new", `{"type":"alias","userId":"new","previousId":"old"}`))
	p.late += 60_000
	const order = `{"event":"Order","userId":"old"}`
	forwarded := p.event("old", order)
	at, seq := p.keys["old"].Applied()
	i := slices.IndexFunc(forwarded.Transfers, func(t rules.EncodedTransfer) bool { return t.To == "old" })
	if i < 0 {
		t.Fatal("the link is not repeated in the old id's log")
	}
	link, err := rules.DecodeHead(forwarded.Transfers[i].Payload)
	if err != nil {
		t.Fatal(err)
	}
	set := compileYAML(t, 2, "audience: buyer\nwhen: {event: Order, within: lifetime}\n")
	event, err := set.DecodeEvent([]byte(order), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	replay := session.NewReplay(rules.NewReplay(p.rs, set), rules.Reach{Until: at + 1000}, session.Config{})
	replay.Step("old", rules.Input{At: at, Seq: seq, Event: event})
	recalled := replay.Step("old", rules.Input{Kind: rules.TransferInput, At: at + 1, Seq: seq + 1, Transfer: link})
	if len(recalled) != 1 || recalled[0].To != "new" {
		t.Errorf("got %+v, want the order for the new id", recalled)
	}
}

// TestBackfillAgreesOnAForwardedEvent logs a second link of a renamed id between an order and
// the link that forwards it. A backfill that begins after the rename must give the order
// to the user who has it live.
func TestBackfillAgreesOnAForwardedEvent(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, "audience: buyer\nwhen: {event: Order, within: lifetime}\n"))
	p.settle(p.event("new", `{"type":"alias","userId":"new","previousId":"old"}`))
	p.late += 60_000
	set := compileYAML(t, 2, "audience: buyer\nwhen: {event: Order, within: 1d}\n")
	replay := session.NewReplay(rules.NewReplay(p.rs, set), rules.Reach{Until: start + 120_000}, session.Config{})
	var recalledFor []membership.UserKey
	step := func(in rules.Input) session.Output {
		out := p.step("old", in)
		in.At, in.Seq = p.keys["old"].Applied()
		for _, recalled := range replay.Step("old", in) {
			recalledFor = append(recalledFor, recalled.To)
		}
		return out
	}
	order, err := set.DecodeEvent([]byte(`{"event":"Order","userId":"old"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	outs := []session.Output{step(rules.Input{Event: order})}
	at, _ := p.keys["old"].Applied()
	own, err := rules.DecodeHead(outs[0].Transfers[len(outs[0].Transfers)-1].Payload)
	if err != nil {
		t.Fatal(err)
	}
	other := &rules.Transfer{Kind: rules.LinkTransfer, To: "old", From: "other", Link: rules.Link{User: "other", At: at}}
	for _, link := range []*rules.Transfer{other, own} {
		outs = append(outs, step(rules.Input{Kind: rules.TransferInput, Transfer: link}))
	}
	if len(recalledFor) != 1 {
		t.Fatalf("the order was recalled for %q, want one user", recalledFor)
	}
	demandTransitions(t, p.settle(outs...), string(recalledFor[0])+" entered buyer by merge")
}

const (
	dayMillis = 24 * 60 * 60 * 1000
	customer  = "{any: [{event: Order, within: 90d}, {trait: plan, eq: pro}]}"
)

// waitBeginning makes customer true for the user u.
type waitBeginning struct {
	begin func(p *userSet)
	want  string // the cause, or * for that of the last evaluation, and whether the entry is imported
}

func waitBeginnings() map[string]waitBeginning {
	const signIn = `{"type":"identify","userId":"u","anonymousId":"a"}`
	order := fmt.Sprintf(`"event":"Order","timestamp":%q`, membership.FormatTime(start-2*dayMillis))
	imports := func(p *userSet) {
		cutoff := rules.ImportCutoff{Before: start, Live: start}
		for _, l := range p.rs.Lookbacks() {
			cutoff.Conditions = append(cutoff.Conditions, l.ID)
		}
		encoded, _ := json.Marshal(cutoff)
		p.event("u", fmt.Sprintf(`{"type":"import","userId":"u","import":{"revision":2,"cutoffs":[%s],"events":[{%s}]}}`, encoded, order))
	}
	// define has a key meet the condition before the audience exists.
	define := func(p *userSet, key membership.UserKey, body string) (out session.Output) {
		rs := p.rs
		p.rs = compileYAML(p.t, 1, "audience: other\nwhen: "+customer+"\nstatus: paused")
		out, p.rs = p.event(key, body), rs
		p.step(key, rules.Input{Kind: rules.RulesInput, Rules: rs})
		return out
	}
	return map[string]waitBeginning{
		"an own event": {func(p *userSet) { p.event("u", `{"userId":"u","event":"Order"}`) }, "* false"},
		"an old event": {func(p *userSet) { p.event("u", `{"userId":"u",`+order+`}`) }, "* true"},
		"an import":    {imports, "import true"},
		"imported traits": {func(p *userSet) {
			update, _ := rules.DecodeTraits([]byte(`{"userId":"u","imported":true,"traits":{"plan":"pro"}}`), membership.JSON)
			p.step("u", rules.Input{Kind: rules.TraitsInput, Traits: update})
		}, "import true"},
		"an import during an own wait": {func(p *userSet) {
			p.event("u", `{"userId":"u","event":"Order"}`)
			imports(p)
		}, "* false"},
		"an import, then a merge": {func(p *userSet) {
			imports(p)
			p.event("a", `{"anonymousId":"a","event":"Viewed"}`)
			p.settle(p.event("u", signIn))
		}, "import true"},
		"a merged id's own event": {func(p *userSet) {
			p.event("a", `{"anonymousId":"a","event":"Order"}`)
			p.settle(p.event("u", signIn))
		}, "* false"},
		"a change for a merged id": {func(p *userSet) {
			define(p, "a", `{"anonymousId":"a","event":"Order"}`)
			p.settle(p.event("u", signIn))
		}, "rule_changed false"},
		"a change during a merge": {func(p *userSet) {
			p.settle(define(p, "u", `{"type":"identify","userId":"u","anonymousId":"a","traits":{"plan":"pro"}}`))
		}, "rule_changed false"},
	}
}

func TestWaitKeepsItsCause(t *testing.T) {
	t.Parallel()
	const (
		hold    = "when: " + customer + "\nhold_for: 1h"
		held    = "when: {held: " + customer + ", for: 1h}"
		days    = "when: {all: [" + customer + ", {time: {weekday: [fri, sat, sun, mon]}}]}"
		reorder = "when: {all: [{event: Order, within: lifetime}, {none: [{event: Order, within: 3d}]}]}\nhold_for: 1h"
	)
	ways := waitBeginnings()
	check := func(t *testing.T, definition string, begin func(*userSet), want string) {
		t.Helper()
		p := newUserSet(t, compileYAML(t, 2, "audience: late\n"+definition))
		begin(p)
		p.restore("u")
		p.late += 2 * dayMillis
		var got []string
		for _, tr := range p.step("u", rules.Input{Kind: rules.TickInput}).Transitions {
			if tr.Cause.ByTime() {
				tr.Cause = "*"
			}
			got = append(got, fmt.Sprint(tr.Cause, " ", tr.Imported))
		}
		demandTransitions(t, got, want)
	}
	for name, way := range ways {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(t, hold, way.begin, way.want)
			check(t, held, way.begin, way.want)
			check(t, days, way.begin, way.want)
		})
	}
	check(t, reorder, ways["an import"].begin, "* false") // the deadline follows from the order's own time
}
