package session_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The retentions of a new installation, in milliseconds.
const (
	keepBlank  = 5 * oneDay
	keepOthers = 30 * oneDay
	keepUsers  = 365 * oneDay
)

const anonymousView = `{"event":"View","anonymousId":"a","properties":{"price":1}}`

// visitor is the key "a" under the retentions of a new installation.
type visitor struct {
	*session.Session
	t   testing.TB
	ev  *rules.Evaluator
	seq uint64
}

func withRetentions(t testing.TB, revision uint64, definitions string) *rules.RuleSet {
	t.Helper()
	return compileYAML(t, revision, definitions).WithForgetAnonymous(keepOthers).WithForgetBlank(keepBlank)
}

// newVisitor returns a visitor who has sent events at the start.
func newVisitor(t testing.TB, set *rules.RuleSet, events ...string) *visitor {
	t.Helper()
	v := &visitor{Session: session.New("a", set, session.Config{Forget: keepUsers}), t: t, ev: rules.NewEvaluator()}
	for _, body := range events {
		event, err := set.DecodeEvent([]byte(body), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		v.apply(rules.Input{At: start, Event: event})
	}
	return v
}

func (v *visitor) apply(in rules.Input) session.Output {
	v.t.Helper()
	v.seq++
	in.Seq = v.seq
	out, err := v.Step(v.ev, in)
	if err != nil {
		v.t.Fatal(err)
	}
	return out
}

func (v *visitor) tick(at int64) session.Output {
	v.t.Helper()
	return v.apply(rules.Input{Kind: rules.TickInput, At: at})
}

// expiry fires the stored deadlines, and returns how long after the start the visitor expires.
func (v *visitor) expiry() audience.Millis {
	v.t.Helper()
	next, silent := v.Schedule(v.ev)
	for ; next != membership.Never; next, silent = v.Schedule(v.ev) {
		if out := v.tick(next); out.Expired != 0 {
			return audience.Millis(out.Expired - start)
		}
	}
	purge := silent + keepUsers
	if out := v.tick(purge - 1); out.Expired != 0 {
		v.t.Errorf("got an expiry at %d, want none before the purge at %d", out.Expired, purge)
	}
	if out := v.tick(purge); !out.Anew {
		v.t.Errorf("at the purge: got %+v, want an expiry", out)
	}
	return audience.Millis(purge - start)
}

func TestWhenAVisitorIsBlank(t *testing.T) {
	t.Parallel()
	const thrice = "audience: b\nwhen: {event: View, count: 3, within: %s}"
	const member = "audience: b\nwhen: {event: View, within: 1d}\n"
	for _, c := range []struct {
		name, definitions, event string
		want                     audience.Millis
	}{
		{"a short window", fmt.Sprintf(thrice, "1d"), anonymousView, keepBlank},
		{"a session window", fmt.Sprintf(thrice, "session"), anonymousView, keepBlank},
		{"an ended membership", member, anonymousView, keepBlank},
		{"an ended sequence", "audience: b\nwhen: {sequence: [{event: View}, {event: Add}], within: 1d}", anonymousView, keepBlank},
		{"a lifetime without an event", "audience: b\nwhen: {event: Add, within: lifetime}", anonymousView, keepBlank},
		{"an entity's session number", "{entity: cart, id: cart_id, events: [View, Add]}\n---\n{audience: b, scope: cart, when: {session: number, gt: 1}}", anonymousView, keepBlank},

		{"a long window", fmt.Sprintf(thrice, "9d"), anonymousView, 9 * oneDay},
		{"an omitted deadline", "audience: b\nwhen: {all: [{event: View, within: 40d}, {event: Add}]}", anonymousView, 40 * oneDay},
		{"a calendar window", fmt.Sprintf(thrice, "{this: week}"), anonymousView, 8 * oneDay},
		{"a value's window", "attribute: b\nvalue: {max: price, of: View, within: 9d}", anonymousView, 9 * oneDay},
		{"a long membership", "audience: b\nwhen: {event: View, within: 9d}", anonymousView, 9*oneDay + 1},
		{"a linger", member + "linger: 8d", anonymousView, 9*oneDay + 1},
		{"a cooldown", member + "cooldown: 8d", anonymousView, 9 * oneDay},
		{"a session that a sequence could use", "audience: b\nwhen: {sequence: [{event: Add}, {event: Pay}], within: session, lasts: 9d}", anonymousView, 10 * oneDay},

		{"a lifetime event", fmt.Sprintf(thrice, "lifetime"), anonymousView, keepOthers},
		{"a lifetime value", "attribute: b\nvalue: {sum: price, of: View, within: lifetime}", anonymousView, keepOthers},
		{"a lifetime sequence", "audience: b\nwhen: {sequence: [{event: View}, {event: Add}], within: lifetime}", anonymousView, keepOthers},
		{"a since marker", "audience: b\nwhen: {event: Add, since: {event: View}, within: 1d}", anonymousView, keepOthers},
		{"a membership by absence", "audience: b\nwhen: {none: [{event: Add, within: 1d}]}", anonymousView, keepOthers},
		{"a shadow membership", "audience: b\nstatus: shadow\nwhen: {none: [{event: Add, within: 1d}]}", anonymousView, keepOthers},
		{"a held start", "audience: b\nwhen: {all: [{event: Add}, {held: {none: [{event: Pay, within: 1d}]}, for: 2d}]}", anonymousView, keepOthers},
		{"a counted entry", member + "max_entries: {count: 1, per: lifetime}", anonymousView, keepOthers},
		{"a cap's slot", member + "---\n{cap: c, audiences: [b], max_entries: {count: 1, per: lifetime}}", anonymousView, keepOthers},
		{"an enrollment", member + "holdout: {percent: 50}", anonymousView, keepOthers},
		{"a goal event", "audience: b\nwhen: {event: Add, within: 1d}\ngoal: {event: View, within: 1d}", anonymousView, keepOthers},
		{"the session number", "audience: b\nwhen: {session: number, gt: 1}", anonymousView, keepOthers},
		{"the context", "audience: b\nwhen: {context: locale, eq: de}", anonymousView, keepOthers},
		{"a public trait", never, `{"type":"identify","anonymousId":"a","traits":{"x":1},"origin":"public"}`, keepOthers},
		{"a withdrawal", "consent: ads", `{"type":"identify","anonymousId":"a","traits":{"ads":false},"origin":"public"}`, keepOthers},
		{"a dedupId", never, `{"event":"View","anonymousId":"a","dedupId":"o-1"}`, keepOthers},
		{"an owned entity", "{entity: cart, id: cart_id, events: [View, Add], owned: true}", `{"event":"View","anonymousId":"a","origin":"public","properties":{"cart_id":"c"}}`, keepOthers},
		{"a user id", never, `{"event":"View","userId":"a"}`, keepUsers},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if got := newVisitor(t, withRetentions(t, 1, c.definitions), c.event).expiry(); got != c.want {
				t.Errorf("got an expiry after %v, want %v", got, c.want)
			}
		})
	}
}

func TestBlankRetentionNeedsNoOther(t *testing.T) {
	t.Parallel()
	set := withRetentions(t, 1, "audience: b\nwhen: {event: Add, count: 2, within: lifetime}").WithForgetAnonymous(0)
	for event, want := range map[string]audience.Millis{anonymousView: keepBlank, `{"event":"Add","anonymousId":"a"}`: keepUsers} {
		if got := newVisitor(t, set, event).expiry(); got != want {
			t.Errorf("%s: got an expiry after %v, want %v", event, got, want)
		}
	}
}

func TestMergedIDIsNeverBlank(t *testing.T) {
	t.Parallel()
	v := newVisitor(t, withRetentions(t, 1, never), anonymousView)
	link := &rules.Transfer{Kind: rules.LinkTransfer, To: "a", From: "u", Link: rules.Link{User: "u", At: start}}
	v.apply(rules.Input{Kind: rules.TransferInput, At: start, Transfer: link})
	if got := v.expiry(); got != keepUsers {
		t.Errorf("got an expiry after %v, want that of a user", got)
	}
}

// A slot is no message. Whether an expired visitor keeps one must not depend on the purge.
func TestSlotOfABlankVisitor(t *testing.T) {
	t.Parallel()
	set := withRetentions(t, 1, never)
	reserve := func(v *visitor, at int64) int {
		slots := []rules.Slot{{Channel: "push", Message: "m", Until: at + 20*oneDay}}
		v.apply(rules.Input{Kind: rules.TransferInput, At: at, Transfer: &rules.Transfer{Kind: rules.SlotTransfer, To: "a", Slots: slots, Limit: 1}})
		v.tick(at + 10*oneDay)
		contact, _ := v.Contact(v.ev, at+10*oneDay, session.ContactQuery{Channel: "push"})
		return contact.Slots
	}
	if got := reserve(newVisitor(t, set, anonymousView), start+oneDay); got != 1 {
		t.Errorf("slots from before the expiry: got %d, want 1", got)
	}
	if stored, purged := reserve(newVisitor(t, set, anonymousView), start+6*oneDay), reserve(newVisitor(t, set), start+6*oneDay); stored != purged {
		t.Errorf("slots from after the expiry: got %d with the snapshot and %d without, want the same", stored, purged)
	}
}

// A sweep must rewrite each snapshot whose expiry an edit moves, and must not revive a visitor who has expired.
func TestEditsReachBlankVisitors(t *testing.T) {
	t.Parallel()
	const shop = "audience: b\nwhen: {all: [{event: View, within: 1d}, {event: View, within: 3d}, {trait: plan, eq: pro}]}\n---\n"
	const unrelated = shop + "audience: c\nwhen: {event: Other, within: 1d}"
	const meanwhile = shop + "audience: c\nwhen: {all: [{event: View, within: 3d}, {not: {event: View, within: 1d}}]}"
	const numbered = shop + "audience: c\nwhen: {all: [{event: Other, within: 1d}, {session: number, gt: 1}]}"
	from := withRetentions(t, 1, shop)
	for _, c := range []struct {
		name             string
		to               *rules.RuleSet
		day              int64
		dormant, skipped bool
		want             audience.Millis // the expiry, or 0 if it precedes the edit
	}{
		{"unrelated, after an omitted deadline", withRetentions(t, 2, unrelated), 2, true, true, keepBlank},
		{"unrelated, after the expiry", withRetentions(t, 2, unrelated), 6, true, true, 0},
		{"true only before the edit", withRetentions(t, 2, meanwhile), 4, false, false, keepBlank},
		{"a session number", withRetentions(t, 2, numbered), 2, false, false, keepOthers},
		{"a session number, after the expiry", withRetentions(t, 2, numbered), 6, false, false, 0},
		{"a longer retention", withRetentions(t, 2, unrelated).WithForgetBlank(7 * oneDay), 2, false, false, 7 * oneDay},
		{"a shorter retention", withRetentions(t, 2, unrelated).WithForgetBlank(3 * oneDay), 4, false, false, 4*oneDay + 1},
		{"no retention, after the expiry", withRetentions(t, 2, unrelated).WithForgetBlank(0), 6, false, false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			v := newVisitor(t, from, anonymousView)
			edit := rules.Input{Kind: rules.RulesInput, At: start + c.day*oneDay, Seq: 2, Rules: c.to}
			if got := rules.ScopeOf(from, c.to).Dormant; got != c.dormant {
				t.Errorf("the sweep needs no scan: got %t, want %t", got, c.dormant)
			}
			if got := session.NewProbe(session.Config{Forget: keepUsers}).Unaffected("a", v.Encode(nil), from, edit); got != c.skipped {
				t.Errorf("the sweep skips the visitor: got %t, want %t", got, c.skipped)
			}
			if expired := v.apply(edit).Expired != 0; expired != (c.want == 0) {
				t.Fatalf("expired before the edit: got %t, want %t", expired, c.want == 0)
			}
			if c.want == 0 {
				return
			}
			if got := v.expiry(); got != c.want {
				t.Errorf("got an expiry after %v, want %v", got, c.want)
			}
		})
	}
}

func TestWhichDeadlineIsStored(t *testing.T) {
	t.Parallel()
	const quiet = "audience: b\nwhen: {all: [{event: View, within: 1d}, {trait: plan, eq: pro}]}\n---\n"
	const later = quiet + "audience: c\nwhen: {event: View, within: 2d}\n"
	const attribute = quiet + "attribute: c\nvalue: {max: price, of: View, within: session}\n"
	many := ""
	for days := 1; days <= 12; days++ {
		many += fmt.Sprintf("---\naudience: b%d\nwhen: {all: [{event: View, within: %dd}, {trait: plan, eq: pro}]}\n", days, days)
	}
	for name, c := range map[string]struct {
		definitions string
		want        int64
	}{
		"none with an output": {quiet, membership.Never},
		"an exit":             {later, start + 2*oneDay},
		"a shadow's exit":     {later + "status: shadow", start + 2*oneDay},
		"a held-out exit":     {later + "holdout: {percent: 99.99}", start + 2*oneDay},
		"an entry by absence": {quiet + "audience: c\nwhen: {none: [{event: View, within: 3d}]}", start + 3*oneDay},
		"a private attribute": {attribute, membership.Never},
		"a public attribute":  {attribute + "public: true", start + 30*60*1000},
		"too many to try":     {many, start + 9*oneDay},
	} {
		v := newVisitor(t, withRetentions(t, 1, c.definitions), anonymousView)
		before, first := v.Encode(nil), v.Next()
		if got, _ := v.Schedule(v.ev); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
		if v.Next() != first || !bytes.Equal(v.Encode(nil), before) {
			t.Errorf("%s: got another state or the deadline %d afterwards, want neither changed", name, v.Next())
		}
	}
}

// BenchmarkSchedule measures what a save adds for a visitor with one deadline to omit, beside the snapshot's encoding.
func BenchmarkSchedule(b *testing.B) {
	v := newVisitor(b, withRetentions(b, 1, "audience: b\nwhen: {all: [{event: View, within: 1d}, {trait: plan, eq: pro}]}"), anonymousView)
	b.Run("schedule", func(b *testing.B) {
		for b.Loop() {
			v.Schedule(v.ev)
		}
	})
	b.Run("encode", func(b *testing.B) {
		var encoded []byte
		for b.Loop() {
			encoded = v.Encode(encoded[:0])
		}
	})
}

func TestEntityKeepsEveryDeadline(t *testing.T) {
	t.Parallel()
	set := withRetentions(t, 1, "{entity: cart, id: cart_id, events: [View, Add]}\n---\n{audience: b, scope: cart, when: {all: [{event: View, within: 1d}, {event: Add}]}}")
	v := newVisitor(t, set)
	event, err := set.DecodeEvent([]byte(`{"event":"View","anonymousId":"a","properties":{"cart_id":"c"}}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	copied, err := set.DecodeTransfer(v.apply(rules.Input{At: start, Event: event}).Transfers[0].Payload)
	if err != nil {
		t.Fatal(err)
	}
	v.Session = session.New(copied.To, set, session.Config{Forget: keepUsers})
	v.apply(rules.Input{Kind: rules.TransferInput, At: start, Transfer: copied})
	if got, _ := v.Schedule(v.ev); got != v.Next() || got > start+oneDay {
		t.Errorf("got the deadline %d, want the first one, %d", got, v.Next())
	}
}

// The edited definition stands in for an evaluation version that decides the same state differently.
func TestUpgradeDoesNotReviseOmittedDeadlines(t *testing.T) {
	t.Parallel()
	const conditions = ": [{event: View, within: 1d}, {event: View, within: 3d}]}"
	old, next := withRetentions(t, 1, "audience: b\nwhen: {any"+conditions), withRetentions(t, 1, "audience: b\nwhen: {all"+conditions)
	const upgradeAt = start + 2*oneDay
	v := newVisitor(t, old, anonymousView)
	stored, _ := v.Schedule(v.ev)
	for _, c := range []struct {
		name            string
		quietBefore, at int64
		cause           membership.Cause
	}{
		{"an omitted deadline", stored, upgradeAt, membership.CauseRuleChanged},
		{"a deadline that was still to fire", start + oneDay, start + oneDay, membership.CauseWindow},
	} {
		s, err := session.Decode("a", v.Encode(nil), next, session.Config{Forget: keepUsers})
		if err != nil {
			t.Fatal(err)
		}
		out, err := s.Step(v.ev, rules.Input{Kind: rules.RulesInput, Rules: next, Follows: true, At: upgradeAt, Seq: 2, QuietBefore: c.quietBefore})
		if err != nil || len(out.Transitions) != 1 {
			t.Fatalf("%s: got %+v and %v, want one exit", c.name, out.Transitions, err)
		}
		if got := &out.Transitions[0]; got.Position.At != c.at || got.Cause != c.cause || out.Next <= upgradeAt+1 {
			t.Errorf("%s: got an exit at %d by %s, then the deadline %d; want one at %d by %s", c.name, got.Position.At, got.Cause, out.Next, c.at, c.cause)
		}
	}
}

func TestViewMarksAnExpiredVisitor(t *testing.T) {
	t.Parallel()
	v := newVisitor(t, withRetentions(t, 1, "audience: b\nwhen: {event: View, within: 1d, count: 2}"), anonymousView)
	for after, want := range map[int64]bool{2 * oneDay: false, keepOthers - 1: true} {
		if got := v.ViewAt(start + after).Expired; got != want {
			t.Errorf("expired after %d ms: got %t, want %t", after, got, want)
		}
	}
}

// A look-up must not show whether a deadline without an output got a tick.
func TestLookUpsPassOmittedDeadlines(t *testing.T) {
	t.Parallel()
	set := withRetentions(t, 1, "audience: b\nwhen: {all: [{event: View, within: 1d}, {trait: plan, eq: pro}]}")
	const identify = `{"type":"identify","anonymousId":"a","traits":{"x":1},"origin":"public"}`
	idle, ticked := newVisitor(t, set, anonymousView, identify), newVisitor(t, set, anonymousView, identify)
	ticked.tick(start + oneDay)
	for _, now := range []int64{start + 2*oneDay, start + keepOthers} {
		show := func(v *visitor) string {
			view, profile := v.ViewAt(now), v.Profile(v.ev, now, false)
			view.At, view.Seq, profile.Position = 0, 0, ""
			explanation, _ := v.Explain(now, "b", nil)
			text, err := json.Marshal([]any{view, profile, explanation, v.UserTraits(now).Map(), v.Overdue(v.ev, now)})
			if err != nil {
				t.Fatal(err)
			}
			return string(text)
		}
		if got, want := show(idle), show(ticked); got != want {
			t.Errorf("after %d ms: got\n%s\nwant\n%s", now-start, got, want)
		}
	}
}
