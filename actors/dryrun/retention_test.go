package dryrun_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	retentionStart int64 = 1767225600000
	oneDay         int64 = 24 * 60 * 60 * 1000
	everybody            = "audience: all\nwhen: {none: [{event: Order, within: lifetime}]}\n---\n"
)

// retentionRun is a run with an anonymous retention of two days.
type retentionRun struct {
	*dryrun.Run
	t   *testing.T
	seq uint64
	out []membership.Published
}

func newRetentionRun(t *testing.T, definitions string) *retentionRun {
	t.Helper()
	defs, err := rules.Parse("rules.yaml", []byte(definitions))
	if err != nil {
		t.Fatal(err)
	}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	if err != nil {
		t.Fatal(err)
	}
	r := &retentionRun{t: t}
	r.Run = dryrun.New(set.WithForgetAnonymous(audience.Millis(2*oneDay)), session.Config{Forget: audience.Millis(365 * oneDay)},
		func(p *membership.Published) { r.out = append(r.out, p.Clone()) })
	return r
}

func (r *retentionRun) send(day int64, kind rules.InputKind, body string) {
	r.t.Helper()
	r.seq++
	if err := r.Apply(dryrun.Message{Kind: kind, At: retentionStart + day*oneDay, Seq: r.seq, Body: []byte(body)}); err != nil {
		r.t.Fatal(err)
	}
}

// expired lets 200 days pass and returns the exits by expiry.
func (r *retentionRun) expired() []membership.Published {
	r.t.Helper()
	if err := r.Advance(retentionStart + 200*oneDay); err != nil {
		r.t.Fatal(err)
	}
	return slices.DeleteFunc(slices.Clone(r.out), func(p membership.Published) bool { return p.Cause != membership.CauseExpired })
}

func TestWhoExpires(t *testing.T) {
	t.Parallel()
	r := newRetentionRun(t, everybody+"audience: other\nwhen: {event: X}")
	r.send(0, rules.EventInput, `{"event":"View","anonymousId":"passer-by"}`)
	r.send(0, rules.EventInput, `{"event":"View","userId":"user"}`)
	r.send(0, rules.EventInput, `{"type":"identify","anonymousId":"page-traits","traits":{"a":1},"origin":"public"}`)
	r.send(0, rules.TraitsInput, `{"anonymousId":"synced","traits":{"a":1}}`)
	r.send(0, rules.TraitsInput, `{"anonymousId":"unset","traits":{"a":1}}`)
	r.send(1, rules.TraitsInput, `{"anonymousId":"unset","traits":{"a":null}}`)
	var got []membership.UserKey
	for _, p := range r.expired() {
		got = append(got, p.Key)
	}
	if want := []membership.UserKey{"page-traits", "passer-by", "unset"}; !slices.Equal(got, want) {
		t.Errorf("%q expired, want %q", got, want)
	}
}

func TestMergedIDOutlivesTheRetention(t *testing.T) {
	t.Parallel()
	r := newRetentionRun(t, "audience: two\nwhen: {event: View, count: {eq: 2}, within: lifetime}")
	view := func(id string) string {
		return fmt.Sprintf(`{"event":"View","anonymousId":"a","messageId":%q,"timestamp":"2026-01-01T00:00:00Z"}`, id)
	}
	r.send(0, rules.EventInput, view("m1"))
	r.send(1, rules.EventInput, `{"type":"identify","userId":"u","anonymousId":"a"}`)
	r.send(50, rules.EventInput, view("m1")) // a retry
	r.send(100, rules.EventInput, view("m2"))
	r.send(150, rules.EventInput, view("m2"))
	if len(r.expired()) > 0 || len(r.out) != 1 || r.out[0].Key != "u" || r.out[0].Position.At != retentionStart+100*oneDay {
		t.Errorf("got %+v, want the user's entry at the late event", r.out)
	}
}

func TestWindowsPostponeExpiry(t *testing.T) {
	t.Parallel()
	const idle = 30 * 60 * 1000
	for other, want := range map[string]int64{
		"audience: b\nwhen: {event: View, within: 1d}":                                          2 * oneDay,
		"audience: b\nwhen: {event: View, count: 3, within: 9d}":                                9 * oneDay,
		"audience: b\nwhen: {event: Other, within: 9d}":                                         2 * oneDay,
		"audience: b\nwhen: {none: [{event: View, within: 9d}]}":                                9 * oneDay,
		"audience: b\nwhen: {event: View, count: 3, within: {session: true, last: 9d}}":         2 * oneDay,
		"audience: b\nwhen: {event: View, count: 3, within: {this: month}}":                     32 * oneDay,
		"audience: b\nwhen: {event: View, count: 3, per: price, within: 9d}":                    9 * oneDay,
		"audience: b\nwhen: {sum: price, of: View, gte: 100, within: 9d}":                       9 * oneDay,
		"attribute: b\nvalue: {max: price, of: View, within: 9d}":                               9 * oneDay,
		"audience: b\nwhen: {sequence: [{event: View}, {event: Add}], within: 9d}":              9 * oneDay,
		"audience: b\nwhen: {sequence: [{event: View}, {event: Add, within: 9d}], within: 20d}": 20 * oneDay,
		"audience: b\nwhen: {event: View, within: 9d}\nlinger: 3d":                              12 * oneDay,
		"audience: b\nwhen: {event: View}\nlinger: 9d":                                          9*oneDay + idle,
		"audience: b\nwhen: {event: View}\ncooldown: 9d":                                        9*oneDay + idle,
		"audience: b\nwhen: {time: {hour: {lt: 12}}}":                                           2 * oneDay,

		"audience: b\nwhen: {sequence: [{event: View}, {absent: Add, for: 5d}], within: lifetime, lasts: 4d}": 9 * oneDay,
	} {
		r := newRetentionRun(t, everybody+other)
		r.send(0, rules.EventInput, `{"event":"View","anonymousId":"a","properties":{"price":1}}`)
		got := r.expired()
		if len(got) == 0 || got[0].Position.At-retentionStart != want || r.out[len(r.out)-1].Cause != membership.CauseExpired {
			t.Errorf("%s: got %+v, want the expiry last, after %v", other, got, audience.Millis(want))
		}
		if next := r.Session("a").Next(); next != membership.Never {
			t.Errorf("%s: the expired visitor has the deadline %d", other, next)
		}
	}
}

func TestExpiryExits(t *testing.T) {
	t.Parallel()
	r := newRetentionRun(t, everybody+`
audience: a-later
status: shadow
when: {audience: all}
carry:
  views: {event: View, within: lifetime, on_exit: true}
`)
	r.send(0, rules.EventInput, `{"event":"View","anonymousId":"a"}`)
	var got []string
	for _, p := range r.expired() {
		got = append(got, fmt.Sprint(p.Kind, " ", p.Audience, " ", p.Shadow, " ", p.N, " ", p.Position.Order, " ", p.AnonymousID, " ", p.Data, len(p.Because)))
	}
	if want := []string{"exited all false 2 0 a map[] 0", "exited a-later true 2 1 a map[views:1] 0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExpiryKeepsEnrollments(t *testing.T) {
	t.Parallel()
	r := newRetentionRun(t, "audience: offer\nwhen: {event: View}\ngoal: {event: Order, within: 30d, sum: total}")
	r.send(0, rules.EventInput, `{"type":"identify","anonymousId":"a","traits":{"a":1},"origin":"public"}`)
	r.send(0, rules.EventInput, `{"event":"View","anonymousId":"a"}`)
	r.send(10, rules.EventInput, `{"event":"Order","anonymousId":"a","properties":{"total":5}}`)
	r.expired()
	s := r.Session("a")
	if e := s.Enrollments()["offer"]; e.Revenue != 5 || s.RetentionStart() != membership.Never || len(s.View().Traits) > 0 {
		t.Errorf("enrollment %+v, silent since %d, traits %v; want the conversion alone, kept from the purge", e, s.RetentionStart(), s.View().Traits)
	}
}

func TestExpiredVisitorIsShownEmpty(t *testing.T) {
	t.Parallel()
	r := newRetentionRun(t, "attribute: views\nvalue: {event: View, within: lifetime}\n---\naudience: two\nwhen: {attribute: views, gte: 2}")
	r.send(0, rules.EventInput, `{"event":"View","anonymousId":"a"}`)
	r.expired()
	s, expiry := r.Session("a"), retentionStart+2*oneDay
	if s.Next() != membership.Never || s.RetentionStart() != expiry-365*oneDay {
		t.Errorf("deadline %d, silent since %d; want no timer, and the purge at the expiry", s.Next(), s.RetentionStart())
	}
	blank := session.New("a", r.Rules(), session.Config{})
	for at, empty := range map[int64]bool{expiry - 1: false, expiry: true} {
		got, _ := s.Explain(at, "two", nil)
		want, _ := blank.Explain(at, "two", nil)
		views := s.Profile(rules.NewEvaluator(), at, false).Values["views"]
		if reflect.DeepEqual(got, want) != empty || (fmt.Sprint(views) == "0") != empty {
			t.Errorf("at %d: %v views, explained as %+v", at, views, got)
		}
	}
}
