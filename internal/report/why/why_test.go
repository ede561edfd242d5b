package why

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	afterVisit = "{not: {session: events, gte: 1}}, {trait: email, exists: true}"
	weekly     = ", max_entries: {count: 1, within: 7d}"
	holdout    = ", holdout: {percent: 10}, goal: {event: Ordered, within: 7d}"

	reminder = "when: {sequence: [{event: Checkout}, {absent: [Ordered, Checkout], for: 15m}], lasts: 1h}"
	filtered = "when: {sequence: [{event: Checkout, where: {total: {gte: 50}}}, {absent: Ordered, where: {paid: true}, for: 15m}], lasts: 1h}"
	steps    = "when: {sequence: [{event: Viewed}, {event: Added, within: 5m}, {absent: Ordered, for: 15m}], lasts: 1h}"
	pro      = "when: {all: [{sequence: [{event: Checkout}, {absent: Ordered, for: 15m}], lasts: 1h}, {trait: plan, eq: pro}]}"
	checkout = "when: {all: [{event: Checkout, since: Ordered, within: 3h}, " + afterVisit + "]}, hold_for: 30m"
	browsing = "when: {all: [{event: Viewed, count: 2, within: 1d}, {event: [Added, Ordered], count: 0, within: 7d}, " + afterVisit + "]}, hold_for: 2h"
	cart     = `when: {all: [{sum: {formula: 'event == "Removed" ? -1.0 : 1.0'}, of: [Added, Removed], per: id, since: Ordered, within: 1d, gt: 0}, ` + afterVisit + "]}, hold_for: 1h"
	either   = "when: {any: [{event: Viewed, within: 1h}, {sequence: [{event: Checkout}, {absent: Ordered, for: 15m}], lasts: 1h}]}"
	review   = "when: {all: [{sequence: [{event: Shipped}, {absent: Refunded, for: 1h}], within: lifetime, lasts: 1d}, {none: [{event: Refunded, within: 90d}]}]}"

	email = `09:00 traits {"email":"ann@example.com"}; `
)

// clock returns a time of the tests' day.
func clock(hhmm string) time.Time {
	at, _ := time.Parse(time.DateTime, "2026-03-02 "+hhmm+":00") // a mistake fails the comparison of sentences
	return at
}

// play has the evaluator apply a story, such as `10:00 Checkout {"total":5}; 10:12 Ordered`, up to an instant. Every
// entry is delivered at once, and with a holdout everybody is held out.
func play(t *testing.T, rule, story string, until int64) *facts {
	t.Helper()
	return playAudience(t, "a", rule, story, until)
}

// playFollower is play for a campaign that was launched from the rule's audience.
func playFollower(t *testing.T, key membership.AudienceKey, rule, story string, until int64) *facts {
	t.Helper()
	f := playAudience(t, key, rule, story, until)
	f.original = play(t, rule, story, until)
	return f
}

// playAudience returns the facts about "a", which has the rule, or about its followers "plain", "measured" and "by-day".
func playAudience(t *testing.T, key membership.AudienceKey, rule, story string, until int64) *facts {
	t.Helper()
	const follows = "follow: true, when: {audience: a}"
	const format = "[{audience: a, %s}, {audience: plain, %s}, {audience: measured, %s}, {audience: by-day, %s}, {model: product, id: id}]"
	const hours = ", enter_during: {hour: {gte: 9, lt: 21}, tz: Europe/Paris}"
	parsed, err := rules.Parse("", fmt.Appendf(nil, format, rule, follows, follows+holdout, follows+hours))
	testutil.Must(t, err)
	all := make(map[membership.AudienceKey]*audience.Definition)
	var versioned []audience.Versioned
	for _, d := range parsed {
		all[d.Audience] = d
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	testutil.Must(t, err)
	products := []model.Change{{ID: "boot", Row: `{"brand":"Acme","in_stock":false}`}, {ID: "hat", Row: `{"in_stock":true}`}}
	set = set.WithRows(model.Tables{"product": new(model.Table).With(products)})
	f := &facts{campaign: &campaign{Status: destination.Status{Channel: "email"}}, person: &person{Inspection: new(actors.Inspection)}, rule: all[key], all: all}
	f.level = set.Level()
	f.refusal = func() destination.Refusal { return destination.Refusal{} }
	heldOut := key
	if all[key].Holdout == nil {
		heldOut = "a"
	}
	var ahead []membership.Ahead
	run := dryrun.New(set.HoldingOut(heldOut), session.Config{}, func(p *membership.Published) {
		switch at := time.UnixMilli(p.Position.At); {
		case p.Audience != key:
		case p.Position.At > until:
			ahead = append(ahead, membership.Ahead{Audience: p.Audience, Type: p.Kind.String(), At: p.Position.At, Cause: p.Cause, Imported: p.Imported})
		case p.Kind == membership.Entered:
			f.entries = append([]destination.Delivery{{Key: "ann", At: at, SettledAt: at, Outcome: destination.OutcomeDelivered}}, f.entries...)
		}
	})
	for i, line := range strings.Split(story, "; ") {
		words := append(strings.SplitN(line, " ", 3), "{}")
		ev := &journal.Event{Sequence: uint64(i + 1), At: clock(words[0]).UnixMilli(), Type: "track", Name: words[1]}
		if ev.At > until {
			break
		}
		ev.Occurred = ev.At
		ev.Body = fmt.Appendf(nil, `{"userId":"ann","event":%q,"properties":%s}`, words[1], words[2])
		if words[1] == "Old" { // it arrives two days late
			ev.Occurred -= 48 * time.Hour.Milliseconds()
			ev.Body = fmt.Appendf(nil, `{"userId":"ann","event":"Old","timestamp":%q}`, membership.FormatTime(ev.Occurred))
		}
		m := dryrun.Message{Kind: rules.EventInput, At: ev.At, Seq: ev.Sequence, Body: ev.Body}
		if words[1] == "traits" {
			m.Kind, m.Body = rules.TraitsInput, fmt.Appendf(nil, `{"userId":"ann","traits":%s}`, words[2])
		}
		testutil.Must(t, run.Apply(m))
		f.events = append(f.events, ev)
	}
	testutil.Must(t, run.Advance(until))
	x, _ := run.Explain("ann", until, key)
	testutil.Must(t, x.EachEvent(func(ev *membership.ExplainedEvent) error {
		ev.Name = f.events[ev.Sequence-1].Name
		return nil
	}))
	f.View = run.Session("ann").View()
	testutil.Must(t, run.Ahead("ann", func() bool { return false }))
	x.Ahead, f.now = ahead, &x
	f.explainAt = func(at int64) *membership.Explanation { return playAudience(t, key, rule, story, at).now }
	return f
}

// sentence returns a verdict's code and its sentence with short times.
func sentence(f *facts) string {
	a := f.judge().answer(f.campaign, "ann")
	return string(a.Code) + ": " + strings.NewReplacer("2026-03-02 ", "", ":00 UTC", "").Replace(a.Sentence)
}

func TestSentenceFollowsTheLatestActivity(t *testing.T) {
	t.Parallel()
	const checked = ", when the address and consent are checked."
	const once = "; still a member since then, so later events and changes send nothing."
	const numbers = `09:00 traits {"tracking":"A"}; 10:00 traits {"tracking":"B"}; 10:30 traits {"tracking":"C"}`
	for _, c := range []struct{ rule, story, now, want string }{
		{reminder, "10:00 Viewed", "11:00", "not_started: No Checkout is recorded, and the rule needs one."},
		{reminder, "10:00 Checkout", "10:05", "waiting: Still waiting: the message is due at 10:15" + checked},
		{reminder, "10:00 Checkout; 10:12 Ordered", "10:13", "cancelled: Ordered at 10:12, before the message was due."},
		{reminder, "10:00 Checkout; 10:00 Ordered", "18:00", "cancelled: Ordered at 10:00, before the message was due."},
		{reminder, "10:00 Checkout; 10:20 Ordered", "18:00", "sent: Sent at 10:15."},
		{reminder, "10:00 Checkout; 14:00 Checkout; 14:01 Ordered", "18:00", "cancelled: Ordered at 14:01, before the message was due; an earlier message was sent at 10:15."},
		{reminder + weekly, "10:00 Checkout; 14:00 Checkout", "14:05", "capped: Checkout at 14:00, but has entered too often or too recently for a message at 14:15; an earlier message was sent at 10:15."},
		{reminder + weekly, "10:00 Checkout; 14:00 Checkout", "14:30", "capped: Has already entered this campaign as often as it allows; an earlier message was sent at 10:15."},
		{reminder + weekly, "10:00 Checkout; 14:00 Checkout", "18:00", "capped: Checkout at 14:00, but had entered too often or too recently when the message was due at 14:15; an earlier message was sent at 10:15."},
		{reminder + ", cooldown: 30m", "10:00 Checkout; 11:16 Checkout", "11:40", "capped: Left this campaign too recently to enter again, so the next message is due at 11:45; an earlier message was sent at 10:15."},
		{reminder + holdout, "10:00 Checkout", "10:05", "held_out: Checkout at 10:00, but will be held out for comparison at 10:15, and gets no message."},
		{reminder + holdout, "10:00 Checkout", "10:20", "held_out: Held out since 10:15 for comparison, and gets none of this campaign's messages."},
		{reminder + ", status: paused", "10:00 Checkout", "10:20", "inactive: The campaign's rule is paused, so nobody enters."},

		{"when: {changed: tracking, within: 1h}", numbers, "11:00", "sent: Sent at 10:00" + once},
		{"when: {changed: tracking, within: 1h}", numbers, "12:00", "sent: Sent at 10:00."},
		{"when: {event: Story, within: 1d}", "10:00 Story; 10:30 Story", "11:00", "sent: Sent at 10:00" + once},
		{"when: {event: Story, within: 1d}", "10:00 Story", "11:00", "sent: Sent at 10:00."},

		{filtered, `10:00 Checkout {"total":5}`, "11:00", "condition: Checkout at 10:00 does not pass the rule's filter."},
		{filtered, `10:00 Checkout {"total":70}; 10:02 Ordered; 10:09 Ordered {"paid":true}`, "11:00", "cancelled: Ordered at 10:09, before the message was due."},
		{steps, "10:00 Viewed", "10:02", "condition: Viewed at 10:00, but no Added that the rule counts has followed yet."},
		{steps, "10:00 Viewed; 10:09 Added", "10:10", "too_late: Viewed at 10:00, but no Added that the rule counts followed in time."},
		{pro, `09:00 traits {"plan":"free"}; 10:00 Checkout`, "10:05", "condition: The trait plan is “free”, which the rule does not accept."},
		{pro, `10:00 Checkout; 12:00 traits {"plan":"pro"}`, "13:00", "condition: Checkout at 10:00, but the whole rule was not met at 10:15."},

		{checkout, email + "10:00 Checkout", "10:05", "waiting: Still waiting: the message is due at 11:00" + checked},
		{checkout, "10:00 Checkout", "10:05", "condition: The trait email is not set, and the rule needs it."},
		{checkout, "10:00 Viewed", "10:05", "not_started: No Checkout is recorded, and the rule needs one."},
		{checkout, email + "10:00 Checkout; 10:12 Ordered", "10:13", "cancelled: Ordered at 10:12, before the message was due."},
		{checkout, email + "10:00 Checkout; 10:50 Ordered", "12:00", "cancelled: Ordered at 10:50, and no Checkout since."},
		{checkout, `10:00 Checkout; 15:00 traits {"email":"ann@example.com"}`, "16:00", "too_late: Checkout at 10:00 is too long ago for the rule."},
		{checkout + holdout, email + "10:00 Checkout", "10:05", "held_out: Still waiting, but will be held out for comparison at 11:00, and gets no message."},
		{checkout + holdout, email + "10:00 Checkout", "10:45", "held_out: Still waiting, but will be held out for comparison at 11:00, and gets no message."},
		{browsing, email + "10:00 Viewed", "11:00", "condition: Has 1 Viewed that the rule counts, and needs 1 more."},
		{browsing, email + "10:00 Viewed; 10:01 Viewed; 10:02 Added", "11:00", "cancelled: The Added at 10:02 rules out the message."},
		{cart, email + `10:00 Added {"id":1}; 10:03 Removed {"id":1}`, "11:00", "cancelled: Removed at 10:03 left nothing that the rule counts."},
		{cart, email + `10:00 Added {"id":1}; 10:12 Ordered`, "11:00", "cancelled: Ordered at 10:12, before the message was due."},
		{cart, email + "10:00 Viewed", "11:00", "not_started: No Added is recorded, and the rule needs one."},
		{review, "10:00 Shipped; 10:30 Refunded", "12:00", "cancelled: Refunded at 10:30, before the message was due."},
		{review, "09:30 Refunded; 10:00 Shipped", "10:30", "cancelled: The Refunded at 09:30 rules out the message."},
		{"when: {sum: price, of: Added, gte: 100}", `10:00 Added {"price":40}`, "10:05", "condition: The price of Added comes to 40, which the rule does not accept."},
		{"when: {event: Viewed, count: 2}", "10:00 Viewed", "12:00", "too_late: Viewed at 10:00 counted only during that visit."},

		{"when: {event: Old, within: 7d}, hold_for: 1h", "10:00 Old", "10:05", "before_launch: The wait that ends at 11:00 began with an imported or old event, so it brings no message."},
		{"when: {sequence: [{event: Old}, {absent: Ordered, for: 49h}], within: lifetime, lasts: 1h}", "10:00 Old", "10:05", "waiting: Still waiting: the message is due at 11:00" + checked},
		{either, "10:00 Added", "10:05", "not_started: No Viewed is recorded, and the rule needs one; no alternative in the rule makes up for that."},
		{either, "10:00 Checkout; 10:12 Ordered", "10:20", "cancelled: Ordered at 10:12, before the message was due; no alternative in the rule makes up for that."},
		{either + holdout, "10:00 Checkout", "10:05", "held_out: Checkout at 10:00, but will be held out for comparison at 10:15, and gets no message."},
	} {
		if got := sentence(play(t, c.rule, c.story, clock(c.now).UnixMilli())); got != c.want {
			t.Errorf("%s\nafter %s, at %s:\n got %s\nwant %s", c.rule, c.story, c.now, got, c.want)
		}
		want := strings.Replace(c.want, "rule is paused", "audience a is not active", 1)
		if got := sentence(playFollower(t, "plain", c.rule, c.story, clock(c.now).UnixMilli())); got != want {
			t.Errorf("a follower of %s\nafter %s, at %s:\n got %s\nwant %s", c.rule, c.story, c.now, got, want)
		}
	}
}

func TestFollowerHasItsOwnHoldout(t *testing.T) {
	t.Parallel()
	for _, now := range []string{"10:05", "10:20"} {
		f := playFollower(t, "measured", reminder, "10:00 Checkout", clock(now).UnixMilli())
		if f.judge().code != HeldOut {
			t.Errorf("at %s: got %s, want %s", now, sentence(f), HeldOut)
		}
	}
}

func TestSentenceStatesOnlyWhatIsStored(t *testing.T) {
	t.Parallel()
	const entered, cancelled = "10:00 Checkout", "10:00 Checkout; 10:12 Ordered"
	ends := func(outcome destination.Outcome, reason string) func(*facts) {
		return func(f *facts) { f.entries[0].Outcome, f.entries[0].Reason = outcome, reason }
	}
	skips := func(skip destination.Skip) func(*facts) { return ends(destination.OutcomeSkipped, string(skip)) }
	order := func(f *facts) { f.Entity, f.scope, f.UserID = "order", "order", "" }
	launched := func(f *facts) { f.launched = clock("10:18").UnixMilli() }
	type edits = []func(*facts)
	for _, c := range []struct {
		story string
		edits edits
		want  string
	}{
		{entered, edits{skips(destination.SkipLimitReached)}, "skipped: Not sent at 10:15: the person had already had as many messages as the channel allows."},
		{entered, edits{skips(destination.SkipNoConsent)}, "skipped: Not sent at 10:15: the person had not agreed to these messages, or had opted out."},
		{entered, edits{skips(destination.SkipSuppressed)}, "skipped: Not sent at 10:15: the address was blocked, as after a bounce or a complaint."},
		{entered, edits{skips(destination.SkipNoAddress), func(f *facts) { f.entries[0].OpenUntil = clock("11:15") }}, "skipped: Not sent at 10:15: there was no verified address; it is tried again until 11:15."},
		{entered, edits{skips(destination.SkipNoAddress), order}, "no_owner: This order has no owner to send to, as happens if it dates from before the launch."},
		{entered, edits{skips(destination.SkipNoAddress), order, func(f *facts) { f.UserID, f.entries[0].Ownerless = "ann", true }}, "skipped: Not sent at 10:15: this order had no owner when the message was due, and no address has been found since."},
		{entered, edits{skips(destination.SkipRuleChanged)}, "before_launch: Qualified before the launch or a change of the rule, so the entry at 10:15 brought no message."},
		{entered, edits{skips(destination.SkipLeft), func(f *facts) {
			f.entries[0].Exit = &destination.Exit{At: clock("10:16"), Cause: usher.CauseEvent, Event: "Paid {}"}
		}}, "cancelled: Paid {} at 10:16, before the message could be sent."},
		{entered, edits{ends(destination.OutcomePending, ""), func(f *facts) { f.State = destination.StatePaused }}, "pending: Due since 10:15, but sending is paused."},
		{entered, edits{ends(destination.OutcomeFailed, "the destination responded 400 Bad Request")}, "failed: The vendor refused the message at 10:15."},
		{entered, edits{ends(destination.OutcomeFailed, "map: no such key")}, "failed: Sending failed at 10:15, and is not tried again by itself."},
		{entered, edits{ends(destination.OutcomeEarlier, ""), launched}, "before_launch: Entered at 10:15, before the campaign was launched at 10:18."},
		{entered, edits{ends(destination.OutcomeUnrecorded, "")}, "unknown: Entered at 10:15, but whether a message was sent is not recorded."},
		{entered, edits{func(f *facts) {
			merged := destination.Delivery{Key: "u7", At: clock("10:17"), Outcome: destination.OutcomeSkipped, Reason: string(destination.SkipMerged)}
			f.entries = append([]destination.Delivery{merged}, f.entries...)
		}}, "sent: Sent at 10:15."},
		{"10:19 Checkout", edits{func(f *facts) { f.now.Ahead[0].Cause = membership.CauseRuleChanged }}, "before_launch: The wait that ends at 10:34 began before the launch or a change of the rule, so it brings no message."},
		{"10:19 Checkout", edits{func(f *facts) { f.State = destination.StatePaused }}, "waiting: Still waiting: the message is due at 10:34, but sending is paused."},
		{"10:19 Checkout", edits{order}, "no_owner: This order has no owner to send to, as happens if it dates from before the launch."},
		{cancelled, edits{func(f *facts) { f.View, f.events = session.View{}, nil }}, "no_record: Nothing is stored under this ID: it has had no activity, or was erased, or has expired."},
		{cancelled, edits{func(f *facts) { f.now.SignedInAs, f.events = "u7", nil }}, "signed_in: Signed in as u7, and the campaign continues under that ID."},
		{cancelled, edits{func(f *facts) { f.since, f.events = clock("10:05").UnixMilli(), f.events[1:] }}, "unknown: No Checkout since 10:05, and what happened before that is not known."},
		{cancelled, edits{func(f *facts) { f.imported, f.events = true, nil }}, "unknown: No Checkout was found, but imported events were not searched."},
		{cancelled, edits{func(f *facts) { f.events = f.events[:1] }}, "unknown: Checkout at 10:00, but no message is recorded for it, and the cause is not known."},
		{cancelled, edits{func(f *facts) { f.events = f.events[:1] }, launched}, "before_launch: Checkout at 10:00, before the campaign was launched at 10:18."},
	} {
		f := play(t, reminder, c.story, clock("10:20").UnixMilli())
		f.explainAt = func(int64) *membership.Explanation { return nil }
		for _, edit := range c.edits {
			edit(f)
		}
		if got := sentence(f); got != c.want {
			t.Errorf("after %s:\n got %s\nwant %s", c.story, got, c.want)
		}
	}
}

func TestSentenceDoesNotGuessAPurgedEventsName(t *testing.T) {
	t.Parallel()
	for excluded, want := range map[string]string{
		"Added":                      "cancelled: The Added at 10:02 rules out the message.",
		"[Added, Checkout, Ordered]": "cancelled: An event at 10:02 rules out the message: it was Added, Checkout or Ordered.",
	} {
		rule := "when: {all: [{event: Viewed, within: 1d}, {event: " + excluded + ", count: 0, within: 7d}]}"
		f := play(t, rule, "10:02 Added; 10:03 Viewed", clock("11:00").UnixMilli())
		f.since, f.events = clock("10:03").UnixMilli(), f.events[1:]
		testutil.Must(t, f.now.EachEvent(func(ev *membership.ExplainedEvent) error {
			ev.Name = ""
			return nil
		}))
		if got := sentence(f); got != want {
			t.Errorf("without %s:\n got %s\nwant %s", excluded, got, want)
		}
	}
}

func TestEverySkipReasonHasWords(t *testing.T) {
	t.Parallel()
	for _, skip := range destination.Skips() {
		f := play(t, reminder, "10:00 Checkout", clock("10:20").UnixMilli())
		f.entries[0].Outcome, f.entries[0].Reason = destination.OutcomeSkipped, string(skip)
		if got := sentence(f); strings.Contains(got, "skipped as") {
			t.Errorf("%s: got %q, want a cause in words", skip, got)
		}
	}
}

func TestSharedDeviceCountsOnlyForItsHolder(t *testing.T) {
	t.Parallel()
	device := &actors.Inspection{View: session.View{Links: []rules.Link{{User: "bob", At: 100, Rank: 1}, {User: "ann", At: 200, Rank: 2}}}}
	ann := &person{Inspection: &actors.Inspection{View: session.View{Key: "ann"}}, ids: map[membership.UserKey]*actors.Inspection{"device": device}}
	for at, want := range map[int64]bool{50: false, 150: true, 250: false} {
		if got := ann.holds("device", at); got != want {
			t.Errorf("the device's activity at %d is ann's: got %t, want %t", at, got, want)
		}
	}
}

func TestRepeatedMessageIsNoNewAttempt(t *testing.T) {
	t.Parallel()
	f := play(t, reminder, "10:00 Checkout; 10:01 Viewed; 10:02 Viewed", clock("18:00").UnixMilli())
	f.events[0].MessageID = "m1"
	retry := *f.events[0]
	retry.At = clock("14:00").UnixMilli()
	f.events = withoutRetries(append([]*journal.Event{&retry}, f.events...))
	const want = "sent: Sent at 10:15."
	if got := sentence(f); got != want || len(f.events) != 3 {
		t.Errorf("got %q from %d events, want %q from 3", got, len(f.events), want)
	}
}

func TestRepeatedRequestReplaysOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	const due = 500
	replays := 0
	r := &Reader{Replays: new(Replays), Explain: func(_ context.Context, q past.Question) (*membership.Explanation, error) {
		replays++
		if q.Key != "ann" || q.Audience != "a" || q.At != due {
			return nil, errors.New("no response")
		}
		return &membership.Explanation{Member: true}, nil
	}}
	for _, c := range []struct {
		name     string
		state    session.View
		erased   int64
		revision uint64
		want     int
	}{
		{"the first request", session.View{Key: "ann", Seq: 1, LastMessage: 100}, 0, 1, 1},
		{"a message during the wait", session.View{Key: "ann", Seq: 2, LastMessage: 200}, 0, 1, 1},
		{"a message after the wait", session.View{Key: "ann", Seq: 3, LastMessage: 600}, 0, 1, 1},
		{"another one after the wait", session.View{Key: "ann", Seq: 4, LastMessage: 700}, 0, 1, 0},
		{"an edit", session.View{Key: "ann", Seq: 4, LastMessage: 700}, 0, 2, 1},
		{"an erasure", session.View{Key: "ann", Seq: 6, LastMessage: 900}, 800, 2, 1},
		{"a replay that fails", session.View{Key: "bob", Seq: 1, LastMessage: 100}, 0, 1, 1},
	} {
		replays = 0
		for range 3 {
			x := r.replay(t.Context(), &actors.Inspection{View: c.state, Erased: c.erased}, &membership.Explanation{Audience: "a", Revision: c.revision}, due)
			if got, want := x != nil && x.Member, c.state.Key == "ann"; got != want {
				t.Errorf("%s: a member: got %t, want %t", c.name, got, want)
			}
		}
		if replays != c.want {
			t.Errorf("%s: got %d replays for three requests, want %d", c.name, replays, c.want)
		}
	}
}

// In December 2026, noon in Vancouver is 20:00 UTC at level 22, and 19:00 UTC at level 23.
func TestFilterUsesTheZonesOfTheInstallationsLevel(t *testing.T) {
	t.Parallel()
	const rule = "{audience: a, when: {event: Booked, where: {starts: {within_next: 1h, tz: America/Vancouver}}}}"
	parsed, err := rules.Parse("", []byte(rule))
	testutil.Must(t, err)
	booked := &journal.Event{
		At: time.Date(2026, 12, 15, 19, 30, 0, 0, time.UTC).UnixMilli(), Type: "track", Name: "Booked",
		Body: []byte(`{"userId":"ann","event":"Booked","properties":{"starts":"2026-12-15T12:00:00"}}`),
	}
	for at, want := range map[level.Level]int{22: 1, 23: 0} {
		ann := &facts{person: &person{events: []*journal.Event{booked}, level: at}}
		if found, decided := ann.matching(&parsed[0].When.(*audience.Count).Match); !decided || len(found) != want {
			t.Errorf("level %d: got %d matching events and decided %t, want %d and true", at, len(found), decided, want)
		}
	}
}
