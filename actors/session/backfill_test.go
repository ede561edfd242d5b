package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// backfill replays the lines before a definition change, as far back as the change requires.
func (sc *script) backfill(change *rules.Input) *rules.Backfill {
	plan := rules.NewReplay(sc.session.Rules(), change.Rules)
	if plan == nil {
		return nil
	}
	replay := session.NewReplay(plan, rules.Reach{Until: change.At}, sc.cfg)
	for _, in := range sc.log {
		if in.Kind == rules.EventInput || in.Kind == rules.TraitsInput {
			replay.Step("u", in)
		}
	}
	return replay.End(change.At, change.Seq).Of("u")
}

// TestRecalledTooOld backfills for a change that comes much later. History recalled earlier no longer counts,
// and introduces no user.
func TestRecalledTooOld(t *testing.T) {
	const minute = 60 * 1000
	set := compileYAML(t, 1, "audience: cart\nwhen: {event: Product Added, within: lifetime}\n")
	plan := rules.NewReplay(compileYAML(t, 0, ""), set)
	reach := func(until int64) rules.Reach { return rules.Reach{Until: until, Keep: 25 * minute} }
	e, err := set.DecodeEvent([]byte(`{"type":"track","event":"Product Added","anonymousId":"a"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	ahead := session.NewReplay(plan, reach(start), session.Config{})
	ahead.Step("a", rules.Input{At: start - 10*minute, Seq: 1, Event: e})
	given := ahead.Step("a", rules.Input{Kind: rules.TransferInput, At: start, Seq: 2, Transfer: &rules.Transfer{
		Kind: rules.LinkTransfer, To: "a", From: "u", Link: rules.Link{User: "u", At: start - 5*minute},
	}})
	if len(given) != 1 {
		t.Fatalf("%d pasts recalled, want 1", len(given))
	}
	for change, counts := range map[int64]bool{start + minute: true, start + 180*minute: false} {
		past, err := plan.Set.DecodeTransfer(given[0].Payload)
		if err != nil {
			t.Fatal(err)
		}
		replay := session.NewReplay(plan, reach(change), session.Config{})
		replay.Step("u", rules.Input{Kind: rules.TransferInput, At: change - 1, Seq: 1, Transfer: past})
		if got := replay.End(change, 2).Of("u") != nil; got != counts {
			t.Errorf("a change %d minutes later: begins with something: %t, want %t", (change-start)/minute, got, counts)
		}
	}
}

// TestUserInReplay merges a user into another with a public key. A backfill of a few minutes refuses that
// too, provided that it reads a message with the key as a user id.
func TestUserInReplay(t *testing.T) {
	const minute = 60 * 1000
	set := compileYAML(t, 1, "audience: cart\nwhen: {event: Product Added, within: lifetime}\nbackfill: {replay: 10m}\n")
	plan := rules.NewReplay(compileYAML(t, 0, ""), set)
	event := func(body string) *rules.Event {
		e, err := set.DecodeEvent([]byte(body), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	for named, recalled := range map[int64]int{start - 30*minute: 0, start - 90*minute: 1} {
		replay := session.NewReplay(plan, rules.Reach{Until: start}, session.Config{Forget: 365 * 24 * 60 * minute})
		replay.Step("a", rules.Input{At: named, Seq: 1, Event: event(`{"event":"Order Completed","userId":"a"}`)})
		replay.Step("a", rules.Input{At: start - 5*minute, Seq: 2, Event: event(`{"event":"Product Added","anonymousId":"a"}`)})
		given := replay.Step("a", rules.Input{Kind: rules.TransferInput, At: start - 3*minute, Seq: 3, Transfer: &rules.Transfer{
			Kind: rules.LinkTransfer, To: "a", From: "u", Link: rules.Link{User: "u", At: start - 3*minute, Public: true},
		}})
		if len(given) != recalled {
			t.Errorf("named %d minutes before the change: %d pasts recalled, want %d", (start-named)/minute, len(given), recalled)
		}
	}
}

// TestSpansOfReplay merges a key into a user who is then renamed back to it, so the key holds the user's
// events. The longest span sees both calls. A span of ten minutes, which sees neither, must not affect it.
func TestSpansOfReplay(t *testing.T) {
	const minute = 60 * 1000
	before := compileYAML(t, 0, "")
	set := compileYAML(t, 1, "audience: cart\nwhen: {event: Product Added, within: lifetime}\n---\n"+
		"audience: lately\nwhen: {event: Order Completed, within: lifetime}\nbackfill: {replay: 10m}\n")
	event := func(seq uint64, at int64, body string) rules.Input {
		e, err := set.DecodeEvent([]byte(body), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		return rules.Input{At: at, Seq: seq, Event: e}
	}
	link := func(seq uint64, at int64, key, user membership.UserKey) rules.Input {
		return rules.Input{Kind: rules.TransferInput, At: at, Seq: seq, Transfer: &rules.Transfer{
			Kind: rules.LinkTransfer, To: key, From: user, Link: rules.Link{User: user, At: at},
		}}
	}
	cart := event(1, start-64*minute, `{"event":"Product Added","userId":"u","messageId":"1"}`)
	own := []rules.Input{link(2, start-63*minute, "a", "u"), event(3, start-62*minute, `{"event":"Seen","userId":"a","messageId":"2"}`)}
	back := link(4, start-61*minute, "u", "a")

	replay := session.NewReplay(rules.NewReplay(before, set), rules.Reach{Until: start}, session.Config{})
	replay.Step("u", cart)
	s, ev := session.New("a", before, session.Config{}), rules.NewEvaluator()
	for _, in := range own {
		replay.Step("a", in)
		if _, err := s.Step(ev, in); err != nil {
			t.Fatal(err)
		}
	}
	replay.Hand(replay.Step("u", back), back)
	out, err := s.Step(ev, rules.Input{Kind: rules.RulesInput, At: start, Seq: 5, Rules: set, Backfill: replay.End(start, 5).Of("a")})
	if err != nil || len(out.Transitions) != 1 || out.Transitions[0].Audience != "cart" {
		t.Errorf("got %v, %v, want that a is in cart", out.Transitions, err)
	}
}

// TestRecalledForAnotherChange backfills over a log that holds a recall for an earlier change. The key's own
// links rank above the recall from that change on, as they did live, or from its position if it came later.
func TestRecalledForAnotherChange(t *testing.T) {
	const minute = 60 * 1000
	set := compileYAML(t, 3, "audience: cart\nwhen: {event: Product Added, within: lifetime}\n")
	e, err := set.DecodeEvent([]byte(`{"event":"Product Added","userId":"b"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	const called, recalled = start - 8*minute, start - 7*minute // when b became c, and d became b
	for order, want := range map[string]int64{"recalled linked changed": called, "recalled changed linked": recalled + 1, "changed recalled linked": recalled + 1} {
		replay := session.NewReplay(rules.NewReplay(compileYAML(t, 2, ""), set), rules.Reach{Until: start}, session.Config{})
		replay.Step("b", rules.Input{At: start - 9*minute, Seq: 1, Event: e})
		var given []session.Recalled
		for i, word := range strings.Fields(order) {
			in := rules.Input{Kind: rules.TransferInput, At: start - minute, Seq: uint64(i + 2)}
			switch word {
			case "changed":
				replay.Change(2, in.At, in.Seq)
				continue
			case "recalled":
				in.Transfer = &rules.Transfer{Kind: rules.HistoryTransfer, To: "b", From: "d", Link: rules.Link{User: "b", At: recalled, Rank: recalled}}
				if in.Transfer, err = set.DecodeRecorded(set.AppendTransfer(nil, in.Transfer), 2, 0); err != nil {
					t.Fatal(err)
				}
			case "linked":
				in.Transfer = &rules.Transfer{Kind: rules.LinkTransfer, To: "b", From: "c", Link: rules.Link{User: "c", At: called}}
			}
			given = append(given, replay.Step("b", in)...)
		}
		if len(given) != 1 {
			t.Fatalf("%s: %d pasts recalled, want 1", order, len(given))
		}
		if past, err := rules.DecodeHead(given[0].Payload); err != nil || past.Link.Rank != want {
			t.Errorf("%s: got %+v, %v, want the rank %d", order, past, err, want)
		}
	}
}

// TestBackfillWithAnEarlierLogTime edits a window after the message that had advanced log
// time was erased, so the backfill dates an event earlier than the live run did.
func TestBackfillWithAnEarlierLogTime(t *testing.T) {
	t.Parallel()
	const counts = "audience: once\nwhen: {event: Order, within: %[1]s}\n---\naudience: twice\nwhen: {event: Order, count: 2, within: %[1]s}\n"
	before, set := compileYAML(t, 1, fmt.Sprintf(counts, "1d")), compileYAML(t, 2, fmt.Sprintf(counts, "2d"))
	order, err := set.DecodeEvent([]byte(`{"event":"Order","userId":"u"}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	s, ev := session.New("u", before, session.Config{}), rules.NewEvaluator()
	if out, err := s.Step(ev, rules.Input{At: start + 900, Seq: 2, Event: order}); err != nil || len(out.Transitions) != 1 {
		t.Fatalf("got %v, %v; want one entry", out.Transitions, err)
	}
	replay := session.NewReplay(rules.NewReplay(before, set), rules.Reach{Until: start + 5000}, session.Config{})
	replay.Step("u", rules.Input{At: start, Seq: 2, Event: order})
	out, err := s.Step(ev, rules.Input{Kind: rules.RulesInput, At: start + 5000, Seq: 3, Rules: set, Backfill: replay.End(start+5000, 3).Of("u")})
	if err != nil || len(out.Transitions) != 0 {
		t.Errorf("got %v, %v; want the order to count once", out.Transitions, err)
	}
}

// A user refuses a public link. A backfill that begins after their last message takes it, and ranks later links
// higher than they were. A recall along such a link could end at another user than the live history did.
func TestNoRecallAfterPossiblyRefusedLink(t *testing.T) {
	t.Parallel()
	const minute = 60 * 1000
	set := compileYAML(t, 2, "audience: cart\nwhen: {event: Product Added, within: lifetime}\n")
	for field, want := range map[string]int{"anonymousId": 1, "userId": 0} {
		replay := session.NewReplay(rules.NewReplay(compileYAML(t, 1, ""), set), rules.Reach{Until: start}, session.Config{})
		for i, l := range []rules.Link{{User: "stranger", At: start - 2*minute, Public: true}, {User: "b", At: start - 3*minute}} {
			link := &rules.Transfer{Kind: rules.LinkTransfer, To: "a", From: l.User, Link: l}
			replay.Step("a", rules.Input{Kind: rules.TransferInput, At: start - minute, Seq: uint64(i + 1), Transfer: link})
		}
		late, err := set.DecodeEvent([]byte(`{"event":"Product Added","`+field+`":"a"}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		late.Timestamp = start - 4*minute
		if got := replay.Step("a", rules.Input{At: start - minute, Seq: 3, Event: late}); len(got) != want {
			t.Errorf("recalls of a late event with %s: got %d, want %d", field, len(got), want)
		}
	}
}
