package catalog

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules/audience"
)

// These tests cover the control service's review of dates and hours, which needs real destinations and channels.

const (
	nineToNine = "{hour: {gte: 9, lt: 21}, tz: {trait: timezone}}"
	onlyOnce   = "max_entries: {count: 1, per: lifetime, new_entries_only: true}"
	vipRule    = "when: {trait: vip, eq: true}"
)

func channelWith(fields string) string {
	return "{channel: mail, url: 'https://mail.example', address: {trait: email}, consent: none, " + fields + "}"
}

func mailCampaign(name, fields string) string {
	return fmt.Sprintf("{audience: %s, %s}\n---\n{destination: %[1]s, audience: %[1]s, channel: mail}", name, fields)
}

func announcement(dates string) string {
	return "{audience: news, follow: true, when: {audience: sale}, schedule: {announce: true, " + dates + "}, " + onlyOnce + "}"
}

// timingRig is an installation without a node, so nothing is sent.
type timingRig struct {
	*control.Service
	t *testing.T
}

func newTimingRig(t *testing.T, stored ...string) *timingRig {
	t.Helper()
	conn := testserver.Start(t, embedded.Config{Partitions: 1}).Connect()
	_, err := conn.Install(t.Context(), bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	r := &timingRig{control.New(conn, control.Config{Kinds: control.Kinds{Resource(), ChannelResource()}}), t}
	r.store(stored...)
	return r
}

func (r *timingRig) dryRun(documents ...string) *control.Request {
	r.t.Helper()
	parsed, err := r.Kinds().Parse(map[string][]byte{"a.yaml": []byte(strings.Join(documents, "\n---\n"))})
	testutil.Must(r.t, err)
	return &control.Request{Documents: parsed, DryRun: true}
}

// store applies documents as a starting node does, which accepts any date.
func (r *timingRig) store(documents ...string) {
	r.t.Helper()
	_, err := r.Apply(r.t.Context(), control.Actor{Via: control.ViaServe}, &control.Request{Documents: r.dryRun(documents...).Documents})
	testutil.Must(r.t, err)
}

// review checks that a change gets exactly one warning with each of some texts.
func (r *timingRig) review(text string, want ...string) *control.Review {
	r.t.Helper()
	plan, err := r.Apply(r.t.Context(), control.Actor{}, r.dryRun(text))
	testutil.Must(r.t, err)
	review, err := r.Review(r.t.Context(), plan)
	testutil.Must(r.t, err)
	var got []string
	for _, w := range review.Warnings {
		if !w.Note {
			got = append(got, w.Message)
		}
	}
	if !slices.EqualFunc(got, want, strings.Contains) {
		r.t.Errorf("%s: got the warnings %q, want %q", text, got, want)
	}
	return review
}

func TestOnlyANewPastStartOfARunningAnnouncementIsRefused(t *testing.T) {
	t.Parallel()
	r := newTimingRig(t, "{audience: sale, "+vipRule+"}", announcement("start: 2020-01-01"))
	moved := announcement("start: 2020-01-02")
	for _, c := range []struct {
		text    string
		refused bool
	}{
		{moved, true},
		{strings.Replace(moved, "news", "other", 1), true},
		{strings.Replace(moved, "news", "other, status: shadow", 1), false},
		{strings.Replace(moved, "announce: true, ", "", 1), false},
		{moved + "\n---\n{audience: sale, " + vipRule + ", schedule: {end: 2020-02-01}}", false},
		{announcement("start: 2020-01-01"), false},
		{announcement("start: '2020-01-01T01:00', tz: Europe/Paris, end: 2090-01-01"), false},
		{announcement("start: 2020-01-02, end: 2020-01-03"), false},
		{announcement("start: 2090-01-01"), false},
	} {
		_, err := r.Apply(t.Context(), control.Actor{}, r.dryRun(c.text))
		if (err != nil) != c.refused || (c.refused && control.CodeOf(err) != control.CodeDefinition) {
			t.Errorf("%s: got %v, want a refusal: %t", c.text, err, c.refused)
		}
	}
}

func TestStartThatPassesDuringTheConfirmationIsRefused(t *testing.T) {
	t.Parallel()
	r := newTimingRig(t, "{audience: sale, "+vipRule+"}")
	start := time.Now().Add(300 * time.Millisecond)
	request := r.dryRun(announcement("start: '" + start.UTC().Format(time.RFC3339Nano) + "'"))
	request.DryRun = false
	request.Confirm = func(context.Context, *control.Plan) error {
		testutil.Eventually(t, func() error {
			if left := time.Until(start); left > 0 {
				return fmt.Errorf("the start is in %v", left)
			}
			return nil
		})
		return nil
	}
	if _, err := r.Apply(t.Context(), control.Actor{}, request); control.CodeOf(err) != control.CodeDefinition {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestReviewNamesTheSendersOfAnAnnouncement(t *testing.T) {
	t.Parallel()
	r := newTimingRig(t, channelWith("rate: 10/s"), mailCampaign("sale", vipRule), announcement("start: 2090-01-01"),
		"{audience: second, when: {audience: news}, follow: true}", "{destination: second, audience: second, channel: mail, max_age: 1h}",
		"{destination: all, to: workers, mode: trigger}", "{destination: archive, to: workers}")
	for _, c := range []struct{ text, want string }{
		{announcement("start: 2090-01-01"), ""},
		{announcement("start: 2090-01-02"), "all 0, second 36000"},
		{"{audience: sale, when: {trait: vip, exists: true}}", "all 0, second 36000"},
		{channelWith("rate: 1/s"), "all 0, second 3600"},
		{"{destination: news, audience: news, channel: mail, max_age: 2h}", "all 0, news 72000, second 36000"},
		{"{audience: sale, status: paused, " + vipRule + "}", ""},
	} {
		var got []string
		for _, a := range r.review(c.text).Announcements {
			for _, s := range a.Senders {
				got = append(got, fmt.Sprint(s.Destination, " ", s.Capacity))
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", c.text, got, c.want)
		}
	}
	r.review("{destination: crm, audience: news, to: workers}", "the mirror crm reads the announcement news")
	r.review("{destination: crm, audience: sale, to: workers}")
}

func TestReviewWarnsOfDatesThatLoseMessages(t *testing.T) {
	t.Parallel()
	sale := func(end string) string { return "{audience: sale, " + vipRule + ", schedule: {end: " + end + "}}" }
	r := newTimingRig(t, channelWith("rate: 10/s"), sale("2090-06-01"), announcement("start: 2020-01-01"),
		"{destination: push, audience: news, channel: mail, max_age: 3d}")
	r.review(sale("2090-07-01"))
	r.review(sale("2090-05-01"), "the end of news, 2090-05-02 00:00 UTC, cancels the messages that push")
	r.review(announcement("start: 2090-01-01"), "postponing the start of news")

	r.store("{audience: sale, status: paused, " + vipRule + "}")
	r.review(sale("2090-06-01"), "news becomes active after its start")

	r.store(channelWith("send_during: " + nineToNine))
	r.review(mailCampaign("flash", vipRule+", schedule: {start: 2090-01-01, end: '2090-01-01T03:00'}"), "the hours of channel mail stay closed")
	r.review(mailCampaign("flash", vipRule+", schedule: {start: 2090-01-01, end: 2090-01-01}"))
}

func TestAdviceOfALaterEndNamesTheOriginalThatHasIt(t *testing.T) {
	t.Parallel()
	r := newTimingRig(t, channelWith("rate: 1/s, send_during: "+nineToNine),
		"{audience: sale, "+vipRule+", schedule: {end: '2090-01-01T03:00'}}")
	for end, want := range map[string]bool{"02:00": false, "03:00": true, "04:00": true} {
		news := "{enter_during: {hour: {gte: 10}, tz: UTC}, " + announcement("start: 2090-01-01, end: '2090-01-01T" + end + "'")[1:]
		request := r.dryRun(news, "{destination: news, audience: news, channel: mail, max_age: 3d}")
		plan, err := r.Apply(t.Context(), control.Actor{}, request)
		testutil.Must(t, err)
		review, err := r.Review(t.Context(), plan)
		testutil.Must(t, err)
		remedies := []string{review.Announcements[0].Senders[0].Remedy}
		for _, w := range review.Warnings {
			if strings.Contains(w.Message, "closed for") {
				remedies = append(remedies, w.Remedy)
			}
		}
		if len(remedies) < 2 {
			t.Errorf("until %s: got %v, want a warning of closed hours", end, review.Warnings)
		}
		for _, remedy := range remedies {
			if got := strings.Contains(remedy, "news cannot outlast sale"); got != want {
				t.Errorf("until %s: got %q; want it to name sale: %t", end, remedy, want)
			}
		}
	}
}

func TestChangeOfAChannelsHoursAdvisesEachCampaign(t *testing.T) {
	t.Parallel()
	r := newTimingRig(t, channelWith("send_during: "+nineToNine),
		"{entity: order, id: order_id, events: [Ordered], owned: true}", "{audience: banner, when: {audience: read}}",
		mailCampaign("brief", "when: {event: Searched, within: 2h}, "+onlyOnce),
		mailCampaign("copied", vipRule+", enter_during: "+nineToNine),
		mailCampaign("limited", vipRule+", "+onlyOnce),
		mailCampaign("noon", vipRule+", enter_during: {hour: 12}"),
		mailCampaign("orders", "scope: order, "+vipRule+", "+onlyOnce),
		mailCampaign("over", vipRule+", schedule: {end: 2020-01-01}, "+onlyOnce),
		mailCampaign("read", vipRule))
	wantAdvice := func(review *control.Review, want string) {
		t.Helper()
		var got []string
		for _, c := range review.CampaignHours {
			got = append(got, c.Destination+" "+c.Advice)
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	review := r.review(channelWith("send_during: {hour: {gte: 8, lt: 20}}"),
		"brief can end before morning", "copied still has the former hours", "limited limits its entries")
	wantAdvice(review, "brief short, copied copy, limited copy, noon own, orders entity, read shared")
	if got := review.Warnings.Error(); !strings.Contains(got, "the campaigns brief, copied, limited, noon, orders, read") {
		t.Errorf("got %s, want a note with the campaigns", got)
	}
	wantAdvice(r.review(channelWith("rate: 1/s"), "copied still has"), "brief same, copied copy, limited same, noon own, orders entity, read same")
	wantAdvice(r.review(mailCampaign("limited", vipRule+", "+onlyOnce)), "limited copy")
	wantAdvice(r.review(mailCampaign("new", "follow: true, when: {audience: brief}, enter_during: "+nineToNine), "before morning"), "new short")
	r.review(mailCampaign("new", "when: {event: Searched, within: 2h}, linger: 12h"))
	r.review("{audience: new, when: {event: Searched}, enter_during: " + nineToNine + "}") // the file's own check has warned
}

func TestRepeatableTriggersReadTheUsersZoneWithoutALimit(t *testing.T) {
	t.Parallel()
	const birthday = "when: {trait: born, yearly: true, within_last: 1d, tz: {trait: timezone}}"
	r := newTimingRig(t, channelWith("rate: 1/s"), "{destination: mirror, audience: birthday, to: workers}",
		mailCampaign("birthday", birthday), mailCampaign("follower", "follow: true, when: {audience: birthday}"),
		mailCampaign("limited", birthday+", "+onlyOnce), mailCampaign("safe", "follow: true, when: {audience: limited}"),
		mailCampaign("fixed", "when: {trait: born, yearly: true, within_last: 1d}, enter_during: "+nineToNine))
	got, err := r.RepeatableTriggers(t.Context())
	testutil.Must(t, err)
	if want := []control.Trigger{{Destination: "birthday", Audience: "birthday"}, {Destination: "follower", Audience: "follower"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// wantStored checks that doctor gets exactly one warning with each of some texts.
func (r *timingRig) wantStored(want ...string) {
	r.t.Helper()
	_, definitions, err := r.Conn().Definitions().Current(r.t.Context())
	testutil.Must(r.t, err)
	resources, err := r.AllResources(r.t.Context())
	testutil.Must(r.t, err)
	got, err := r.StoredWarnings(r.t.Context(), definitions, resources, audience.SessionIdle)
	testutil.Must(r.t, err)
	wantLenient(r.t, got, want...)
}

func wantLenient(t *testing.T, got audience.Diagnostics, want ...string) {
	t.Helper()
	got = slices.DeleteFunc(got, func(w audience.Diagnostic) bool { return w.Note })
	matches := func(w audience.Diagnostic, text string) bool {
		return w.Lenient && w.Edit == nil && strings.Contains(w.String(), text)
	}
	if !slices.EqualFunc(got, want, matches) {
		t.Errorf("got %v, want lenient warnings with %q", got, want)
	}
}

func TestAnnouncementWithTheDefaultMaxAgeIsWarnedOf(t *testing.T) {
	t.Parallel()
	const (
		push    = "{destination: push, audience: news, channel: mail}"
		stated  = "{destination: push, audience: news, channel: mail, max_age: 1h}"
		warning = "has the default max_age of 1h"
	)
	sale := func(end string) string { return "{audience: sale, " + vipRule + ", schedule: {end: '" + end + "'}}" }
	r := newTimingRig(t, channelWith("rate: 10/s"), "{audience: sale, "+vipRule+"}", announcement("start: 2090-01-01"), push)
	r.wantStored("max_age: 3d")
	r.review(push, warning)
	r.review(stated)
	wantLenient(t, r.review(sale("2090-01-02T05:30"), warning).Warnings, "max_age: 1d6h")
	r.review(sale("2090-01-01T01:00"))
	r.review(mailCampaign("coupon", "follow: true, when: {audience: news}"), "coupon "+warning)
	r.review(mailCampaign("reminder", "follow: true, when: {audience: news}, hold_for: 1d"))
	r.review(mailCampaign("cart", "follow: true, when: {all: [{audience: news}, {event: Added}]}"))

	r.store(stated)
	r.wantStored()
	r.review(sale("2090-01-05"))
	r.store(push, announcement("start: 2020-01-01, end: 2020-01-05"))
	r.wantStored()
}

func TestStoppingARunningAnnouncementIsWarnedOf(t *testing.T) {
	t.Parallel()
	const sale, cancels = "{audience: sale, " + vipRule + "}", " interrupts an announcement, which cancels the unsent messages of push for"
	with := func(status, text string) string { return "{status: " + status + ", " + text[1:] }
	news := announcement("start: 2020-01-01")
	r := newTimingRig(t, channelWith("rate: 10/s"), mailCampaign("sale", vipRule), news,
		"{destination: push, audience: news, channel: mail, max_age: 3d}", "{destination: archive, to: workers}")
	wantLenient(t, r.review(with("paused", news), "pausing news"+cancels).Warnings, "usher destinations pause")
	r.review(with("shadow", news), "making news a shadow"+cancels)
	r.review(with("paused", sale), "pausing sale"+cancels)
	r.review(with("shadow", sale), "making sale a shadow"+cancels)

	r.store(strings.Replace(news, "follow: true, ", "", 1))
	r.review(with("paused", sale), cancels)
	r.review(with("shadow", sale))

	for _, idle := range []string{announcement("start: 2090-01-01"), announcement("start: 2020-01-01, end: 2020-02-01"), with("paused", news)} {
		r.store(idle)
		r.review(with("paused", sale))
	}
}

func TestRemindersThatOneNightJoinsAreWarnedOfOnce(t *testing.T) {
	t.Parallel()
	const cart, together = "when: {event: Added, within: 3d}, hold_for: ", "first and second can reach a person together"
	channel := channelWith("send_during: " + nineToNine)
	first, second := mailCampaign("first", cart+"1h, schedule: {end: 2090-01-01}"), mailCampaign("second", cart+"4h")
	r := newTimingRig(t, channel, strings.Replace(channel, "mail", "sms", 1), first, "{audience: vip, "+vipRule+"}")
	r.review(second, together)
	r.review(strings.Replace(second, "mail", "sms", 1))
	r.review(strings.Replace(second, "mail", "mail, require: vip", 1), "not declared as a consent")
	for _, fields := range []string{
		cart + "1h", cart + "13h", cart + "4h, status: paused", cart + "4h, schedule: {start: 2091-01-01}",
		"follow: true, when: {audience: first}, hold_for: 3h",
	} {
		r.review(mailCampaign("second", fields))
	}

	whole := strings.Join([]string{channel, first, second}, "\n---\n")
	wantLenient(t, r.dryRun(whole).Documents.Warnings(audience.SessionIdle), together)
	r.review(whole) // the file's own check has warned
	r.store(second)
	r.wantStored(together)
	r.review(mailCampaign("unrelated", vipRule))

	r.store(channelWith("rate: 1/s"))
	r.wantStored()
	r.review(channel, together)
	r.review(mailCampaign("first", cart+"1h, enter_during: "+nineToNine), together)
}

func TestImpossibleWaitIsFoundThroughStoredAudiences(t *testing.T) {
	t.Parallel()
	const cart, waits = "{audience: cart, when: {event: Added, within: 1d}}", "{audience: a, when: {audience: cart}, hold_for: 2d}"
	r := newTimingRig(t, cart, "{audience: day, when: {time: "+nineToNine+"}}")
	r.review("{audience: a, when: {held: {audience: day}, for: 1d}}", "at most 12h")
	r.review(waits, "at most 1d")
	r.review(cart + "\n---\n" + waits) // the linter has warned
}

func TestMistypedHoursOfAChannelAreWarnedOfAtTheirLine(t *testing.T) {
	t.Parallel()
	text := channelWith("\n  send_during: {hour: {between: [9, 21]}}")
	parsed, err := control.Kinds{ChannelResource()}.Parse(map[string][]byte{"a.yaml": []byte(text)})
	testutil.Must(t, err)
	wantLenient(t, parsed.Warnings(audience.SessionIdle), "for 09:00 to 21:00, write hour: {gte: 9, lt: 21}", "a.yaml:2:")
}
