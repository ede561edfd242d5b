package session_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	offerRule    = "audience: offer\nwhen: {event: Viewed, within: 1h}\n"
	offerMeasure = "holdout: {percent: 50}\ngoal: {event: Bought, within: 1d, sum: total}\n"
	offerExpiry  = 100 * 60 * 60 * 1000
)

// trialRun steps user states directly, and reloads each from its snapshot before every step.
type trialRun struct {
	t        *testing.T
	level    level.Level
	set      *rules.RuleSet
	sessions map[membership.UserKey]*session.Session
	now      int64
	seq      uint64
	pending  []rules.EncodedTransfer
	log      []string // transitions
}

func newTrialRun(t *testing.T, source string) *trialRun {
	return newTrialRunAt(t, level.Newest, source)
}

func newTrialRunAt(t *testing.T, l level.Level, source string) *trialRun {
	r := &trialRun{t: t, level: l, sessions: make(map[membership.UserKey]*session.Session), now: audience.TestStart}
	r.define(source)
	return r
}

func (r *trialRun) define(source string) {
	r.t.Helper()
	defs, err := rules.Parse("", []byte(source))
	if err == nil {
		r.set, err = rules.CompileAt(rules.EvaluationVersion, r.level, r.seq+1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.seq++
	for key := range r.sessions {
		r.step(key, rules.Input{Kind: rules.RulesInput, Rules: r.set})
	}
}

func (r *trialRun) step(key membership.UserKey, in rules.Input) {
	r.t.Helper()
	cfg := session.Config{Forget: offerExpiry}
	s := session.New(key, r.set, cfg)
	if old := r.sessions[key]; old != nil {
		var err error
		if s, err = session.Decode(key, old.Encode(nil), old.Rules(), cfg); err != nil || s.Next() != old.Next() {
			r.t.Fatalf("%s does not read back: %v", key, err)
		}
	}
	r.seq++
	r.now++
	in.At, in.Seq, r.sessions[key] = r.now, r.seq, s
	out, err := s.Step(rules.NewEvaluator(), in)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, t := range out.Transitions {
		if !t.Shadow {
			r.log = append(r.log, fmt.Sprint(t.Key, " ", t.Kind))
		}
	}
	r.pending = append(r.pending, out.Transfers...)
}

func (r *trialRun) send(format string, args ...any) {
	r.t.Helper()
	e, err := r.set.DecodeEvent(fmt.Appendf(nil, format, args...), membership.JSON)
	if err != nil {
		r.t.Fatal(err)
	}
	r.step(e.Key, rules.Input{Kind: rules.EventInput, Event: e})
}

func (r *trialRun) deliver() {
	for ; len(r.pending) > 0; r.pending = r.pending[1:] {
		t, err := r.set.DecodeTransfer(r.pending[0].Payload)
		if err != nil {
			r.t.Fatal(err)
		}
		r.step(t.To, rules.Input{Kind: rules.TransferInput, Transfer: t})
	}
}

// expect checks the transitions since the last call.
func (r *trialRun) expect(want ...string) {
	r.t.Helper()
	if !slices.Equal(r.log, want) {
		r.t.Errorf("got transitions %q, want %q", r.log, want)
	}
	r.log = nil
}

func (r *trialRun) enrollment(key membership.UserKey) rules.Enrollment {
	return r.sessions[key].Enrollments()["offer"]
}

// TestSplitIsPinned fixes the groups of the keys that the other tests use.
func TestSplitIsPinned(t *testing.T) {
	t.Parallel()
	r := newTrialRun(t, offerRule+offerMeasure)
	for _, key := range []string{"held4", "held5", "treated4", "treated5"} {
		r.send(`{"userId":%q,"event":"Viewed"}`, key)
	}
	r.expect("treated4 entered", "treated5 entered")
}

func TestEarlierEnrollmentWinsAMerge(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		visitor, user  membership.UserKey
		viewers        []membership.UserKey
		want           []string // from the merge
		heldOut, mixed bool
	}{
		{"held4", "treated4", []membership.UserKey{"held4"}, nil, true, false},
		{"treated4", "held4", []membership.UserKey{"treated4"}, []string{"treated4 exited", "held4 entered"}, false, false},
		{"held4", "treated4", []membership.UserKey{"held4", "treated4"}, []string{"treated4 exited"}, true, true},
		{"held4", "treated4", []membership.UserKey{"treated4", "held4"}, nil, false, true},
		{"treated4", "held4", []membership.UserKey{"treated4", "held4"}, []string{"treated4 exited", "held4 entered"}, false, true},
		{"held4", "held5", []membership.UserKey{"held5", "held4"}, nil, true, false},
	} {
		r := newTrialRun(t, offerRule+offerMeasure)
		for _, key := range c.viewers {
			r.send(`{"anonymousId":%q,"event":"Viewed"}`, key)
		}
		want := rules.Enrollment{At: r.enrollment(c.viewers[0]).At, HeldOut: c.heldOut, Mixed: c.mixed, Reached: !c.heldOut}
		r.log = nil
		r.send(`{"type":"identify","anonymousId":%q,"userId":%q}`, c.visitor, c.user)
		r.deliver()
		r.expect(c.want...)
		if got := r.enrollment(c.user); got != want || r.sessions[c.visitor].Enrollments() != nil {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

// A kiosk divides a phone's history: the view is ann's, the goal event is cai's, and nothing is bob's. An empty history
// would give bob the phone's messageIds, so that his own event would be dropped.
func TestUserWithoutAPartOfAHistoryGetsNoMerge(t *testing.T) {
	t.Parallel()
	const hour = 60 * 60 * 1000
	for l, wantCounted := range map[level.Level]bool{level.Previous: false, level.Newest: true} {
		r := newTrialRunAt(t, l, offerRule+offerMeasure)
		r.send(`{"userId":"phone","event":"Viewed","context":{"active":false},"messageId":"m1"}`)
		viewed := r.now
		r.now += 48 * hour // too late for a session
		r.send(`{"userId":"phone","event":"Bought","properties":{"total":5},"timestamp":%d}`, viewed+3*hour)
		r.send(`{"userId":"phone","event":"Left"}`) // now only the goal retains the order
		want := r.enrollment("phone")
		signIn := func(id, user string, at int64) {
			r.send(`{"type":"identify","anonymousId":%q,"userId":%q,"timestamp":%d}`, id, user, at)
			r.deliver()
		}
		signIn("kiosk", "cai", viewed+5*hour)
		signIn("kiosk", "ann", viewed+hour)
		signIn("kiosk", "bob", viewed+2*hour)
		signIn("phone", "kiosk", viewed+4*hour)
		if got := r.enrollment("cai"); got != want || !got.Converted {
			t.Errorf("level %d: cai got %+v, want the converted %+v", l, got, want)
		}
		r.send(`{"userId":"bob","event":"Viewed","messageId":"m1"}`)
		if counted := r.enrollment("bob").At == r.now; counted != wantCounted {
			t.Errorf("level %d: bob's event counted: got %t, want %t", l, counted, wantCounted)
		}
	}
}

// expiredSnapshot has an enrollment and a conversion. Later versions must go on reading it.
const expiredSnapshot = "9b0501cf0000019b8c4fd2030700a0a09090909d9197cfcaf8bf060c97ae3acf0000019b76daa802cefbba624ec3c2cf0000019b76daa803cf4014000000000000c291009090909400000000909090909090"

func TestEnrollmentOutlivesExpiry(t *testing.T) {
	t.Parallel()
	r := newTrialRun(t, offerRule+offerMeasure)
	r.send(`{"anonymousId":"held4","type":"identify","traits":{"email":"ann@example.com"}}`)
	r.send(`{"anonymousId":"held4","event":"Viewed"}`)
	r.send(`{"anonymousId":"held4","event":"Bought","properties":{"total":5}}`)
	want, heard := r.enrollment("held4"), r.now
	r.step("held4", rules.Input{Kind: rules.TickInput}) // does not renew the retention
	for s := r.sessions["held4"]; s.Next() != membership.Never; s = r.sessions["held4"] {
		r.now = s.Next() - 1
		r.step("held4", rules.Input{Kind: rules.TickInput})
	}
	if s := r.sessions["held4"]; r.now != heard+offerExpiry || s.RetentionStart() != membership.Never || bytes.Contains(s.Encode(nil), []byte("example.com")) {
		t.Errorf("%d ms later: silent since %d, with %q", r.now-heard, s.RetentionStart(), s.Encode(nil))
	}
	if got := hex.EncodeToString(r.sessions["held4"].Encode(nil)); got != expiredSnapshot {
		t.Errorf("the stored format has changed: %s", got)
	}
	r.send(`{"type":"identify","anonymousId":"held4","userId":"treated4"}`)
	r.deliver()
	r.send(`{"userId":"treated4","event":"Viewed"}`)
	r.expect()
	if got := r.enrollment("treated4"); got != want || want.Revenue != 5 || r.sessions["held4"].RetentionStart() == membership.Never {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEditingMeasurements(t *testing.T) {
	t.Parallel()
	r := newTrialRun(t, offerRule)
	r.send(`{"userId":"held4","event":"Viewed"}`)
	r.define(offerRule + offerMeasure)
	r.expect("held4 entered", "held4 exited")
	first := r.enrollment("held4")
	for _, edit := range []string{"linger: 1m", "status: paused", "status: shadow", "status: active"} {
		if r.define(offerRule + offerMeasure + edit); r.enrollment("held4") != first {
			t.Errorf("%s: got %+v, want %+v", edit, r.enrollment("held4"), first)
		}
	}
	r.expect()
	r.define(offerRule)
	r.expect("held4 entered")
	if r.define(offerRule + offerMeasure + "status: shadow"); r.sessions["held4"].Enrollments() != nil {
		t.Error("a shadow enrolled its member")
	}
	r.expect("held4 exited")
	r.send(`{"type":"identify","anonymousId":"a","userId":"held4"}`) // the user waits while the audience becomes active
	r.define(offerRule + offerMeasure)
	r.deliver()
	r.expect()
	if got := r.enrollment("held4"); got.At <= first.At || !got.HeldOut {
		t.Errorf("got %+v", got)
	}
}

func TestManyGoalEventsKeepTheirTotal(t *testing.T) {
	t.Parallel()
	r := newTrialRun(t, offerRule+offerMeasure)
	size := 0
	for i := range 600 { // a third before the window, a third in it, and a third after it
		switch i {
		case 200:
			r.send(`{"userId":"u","event":"Viewed"}`)
		case 400:
			r.now += 24 * 60 * 60 * 1000
		}
		r.send(`{"userId":"u","event":"Bought","properties":{"total":2}}`)
		size = len(r.sessions["u"].Encode(nil))
	}
	if got := r.enrollment("u"); got.Revenue != 400 || size > 4096 {
		t.Errorf("got %+v in %d bytes", got, size)
	}
}

func TestGoalFormulaCountsItsFailures(t *testing.T) {
	t.Parallel()
	const goal = `goal: {event: Bought, within: 1d, sum: {formula: "properties.total * {'EUR': 1.0, 'USD': 0.07}[properties.currency]"}}`
	r := newTrialRun(t, offerRule+goal)
	r.send(`{"userId":"u","event":"Bought"}`) // before the window
	r.send(`{"userId":"u","event":"Viewed"}`)
	for range 20 { // more than a user retains one by one
		for _, properties := range []string{
			`"total":0.1,"currency":"EUR"`, `"total":100,"currency":"USD"`, `"total":0,"currency":"EUR"`,
			`"total":5,"currency":"JPY"`, `"total":5`, `"total":"free","currency":"EUR"`, `"total":1e300,"currency":"EUR"`,
		} {
			r.send(`{"userId":"u","event":"Bought","properties":{%s}}`, properties)
		}
	}
	if got := r.enrollment("u"); !got.Converted || got.Revenue != 142 || got.FormulaFailures != 80 {
		t.Errorf("got %+v, want the revenue 142 and 80 failures", got)
	}
}

func TestExistingMembersAndNewEntries(t *testing.T) {
	t.Parallel()
	const users, day = 40, 24 * 60 * 60 * 1000
	for _, only := range []bool{false, true} {
		holdout := fmt.Sprintf("holdout: {percent: 50, new_entries_only: %t}\n", only)
		r := newTrialRun(t, "audience: offer\nwhen: {event: Viewed, within: 3d}\n")
		for i := range users {
			r.send(`{"userId":"member%d","event":"Viewed"}`, i)
			r.send(`{"anonymousId":"guest%d","event":"Viewed"}`, i)
			r.send(`{"userId":"edited%d","event":"Read"}`, i)
		}
		r.log = nil
		r.define("audience: offer\nwhen: {any: [{event: Viewed, within: 3d}, {session: events, gte: 1}]}\nhold_for: 1m\n" + holdout)
		if only {
			r.expect() // no member is taken out
		}
		for i := range users {
			r.send(`{"userId":"new%d","event":"Viewed"}`, i)
			r.send(`{"userId":"old%d","event":"Viewed","timestamp":%q}`, i, membership.FormatTime(r.now-2*day))
			r.send(`{"userId":"merged%d","anonymousId":"guest%[1]d","type":"identify"}`, i)
		}
		r.deliver()
		tally := func(kind string) (enrolled, treated, reached int) {
			for i := range users {
				key := membership.UserKey(fmt.Sprint(kind, i))
				r.step(key, rules.Input{Kind: rules.TickInput})
				if e, is := r.sessions[key].Enrollments()["offer"]; is {
					enrolled, treated, reached = enrolled+1, treated+count(!e.HeldOut), reached+count(e.Reached)
				}
			}
			return enrolled, treated, reached
		}
		r.now += 2 * 60 * 1000
		for _, kind := range []string{"member", "edited", "old", "merged"} {
			if enrolled, _, reached := tally(kind); enrolled != users*count(!only) || reached > 0 {
				t.Errorf("new_entries_only %t: %d %s users enrolled, %d reached", only, enrolled, kind, reached)
			}
		}
		r.now += 3*day + 1
		for i := range users {
			r.send(`{"userId":"member%d","event":"Viewed"}`, i)
		}
		r.now += 2 * 60 * 1000
		for _, kind := range []string{"new", "member"} {
			if enrolled, treated, reached := tally(kind); enrolled != users || reached != treated || treated == 0 || treated == users {
				t.Errorf("new_entries_only %t: %d %s users enrolled, %d treated, %d reached", only, enrolled, kind, treated, reached)
			}
		}
	}
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}
