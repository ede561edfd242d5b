package why

import (
	"testing"

	"github.com/usher-audiences/usher/internal/destination"
)

func TestDatesAndHoursAreNamedWithTheirZone(t *testing.T) {
	t.Parallel()
	const (
		hours    = ", enter_during: {hour: {gte: 9, lt: 21}, tz: {trait: timezone, else: Europe/Paris}}"
		long     = "when: {event: Checkout, within: 2d}"
		short    = "when: {event: Checkout, within: 2h}"
		newYork  = `01:00 traits {"timezone":"America/New_York"}; `
		dates    = ", schedule: {start: 2026-03-02T12:00, end: 2026-03-02T18:00, tz: Europe/Paris"
		announce = dates + ", announce: true}, max_entries: {count: 1, per: lifetime, new_entries_only: true}"
		waits    = "waiting: Waiting for the sending hours: the message is due at "
		paris    = "08:00 (09:00 in Europe/Paris)."
		missed   = "too_late: Qualifies only outside the sending hours: the rule is no longer met when they begin at " + paris
	)
	for _, c := range []struct{ rule, story, now, want string }{
		{long + hours, "03:00 Checkout", "04:00", waits + paris},
		{long + hours, newYork + "03:00 Checkout", "04:00", waits + "14:00 (09:00 in America/New_York)."},
		{long + hours + ", hold_for: 2h", "03:00 Checkout", "04:00", waits + paris},
		{reminder + hours, "07:00 Checkout", "07:05", waits + paris},
		{short + hours, "03:00 Checkout", "04:00", missed},
		{short + hours, "03:00 Checkout", "06:00", missed},
		{short + hours, "03:00 Checkout", "12:00", missed},
		{short + hours + ", hold_for: 1h", "03:00 Checkout", "03:30", missed},
		{short + hours + ", hold_for: 3h", "03:00 Checkout", "12:00", "too_late: Checkout at 03:00 is too long ago for the rule."},
		{"when: {event: Checkout, count: 2, within: 2h}" + hours, "03:00 Checkout; 04:00 Checkout", "12:00", missed},
		{checkout + hours, `01:00 traits {"email":"a@b.c"}; 03:00 Checkout`, "12:00", missed},
		{reminder + hours, "03:00 Checkout", "03:05", missed},
		{reminder + hours, "03:00 Checkout", "12:00", missed},
		{reminder + hours, "03:00 Checkout; 03:10 Ordered", "12:00", "cancelled: Ordered at 03:10, before the message was due."},
		{long + hours + holdout, "03:00 Checkout", "04:00", "held_out: Still waiting, but will be held out for comparison at 08:00, and gets no message."},
		{long + announce, "03:00 Checkout", "04:00", "waiting: Waiting for the campaign's start: the message is due at 11:00 (12:00 in Europe/Paris)."},
		{short + announce, "03:00 Checkout", "04:00", "condition: Still waiting, but the rule will not be met when the wait ends at 11:00."},
		{long + dates + "}", "03:00 Checkout", "04:00", "before_launch: Qualified before a schedule's start or end at 11:00 (12:00 in Europe/Paris), which sends no message without announce."},
		{long + dates + "}, hold_for: 2h", "16:00 Checkout", "16:30", "too_late: The campaign ends at 17:00 (18:00 in Europe/Paris), before the message would be due."},
		{long + dates + "}", "18:00 Checkout", "19:00", "inactive: The campaign ended at 17:00 (18:00 in Europe/Paris), so nobody enters."},
	} {
		now := clock(c.now).UnixMilli()
		for _, f := range []*facts{play(t, c.rule, c.story, now), playFollower(t, "plain", c.rule, c.story, now)} {
			if got := sentence(f); got != c.want {
				t.Errorf("%s: %s\n%s, at %s:\n got %s\nwant %s", f.rule.Audience, c.rule, c.story, c.now, got, c.want)
			}
		}
	}
	for _, rule := range []string{short, reminder} {
		for _, now := range []string{"03:05", "04:00", "12:00"} {
			if got := sentence(playFollower(t, "by-day", rule, "03:00 Checkout", clock(now).UnixMilli())); got != missed {
				t.Errorf("a follower with hours of %s, at %s:\n got %s\nwant %s", rule, now, got, missed)
			}
		}
	}
}

func TestDeferredMessageNamesItsMorning(t *testing.T) {
	t.Parallel()
	const morning = "14:00 (09:00 in America/New_York)"
	for _, c := range []struct {
		state     destination.State
		now, want string
	}{
		{destination.StateRunning, "13:30", "pending: Entered at 13:15; the message waits until the channel's sending hours begin at " + morning + "."},
		{destination.StatePaused, "13:30", "pending: Entered at 13:15; the channel's sending hours begin at " + morning + ", but sending is paused."},
		{destination.StateOutage, "14:05", "pending: Due since the sending hours began at " + morning + ", but the vendor is failing."},
		{destination.StateRunning, "14:30", "cancelled: Entered at 13:15, but stopped meeting the rule before the channel's sending hours began."},
	} {
		f := play(t, reminder, "13:00 Checkout", clock(c.now).UnixMilli())
		f.State, f.entries[0].Outcome = c.state, destination.OutcomePending
		f.entries[0].DueAt, f.entries[0].Zone = clock("14:00"), "America/New_York"
		if got := sentence(f); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestDeferredMessageIsNotPromisedAfterTheSchedulesEnd(t *testing.T) {
	t.Parallel()
	for end, want := range map[string]string{
		"14:00": "pending: Entered at 13:15, but the campaign ends at 14:00, before the channel's sending hours begin.",
		"14:01": "pending: Entered at 13:15; the message waits until the channel's sending hours begin at 14:00 (09:00 in America/New_York).",
	} {
		f := play(t, reminder+", schedule: {end: 2026-03-02T"+end+"}", "13:00 Checkout", clock("13:30").UnixMilli())
		f.entries[0].Outcome = destination.OutcomePending
		f.entries[0].DueAt, f.entries[0].Zone = clock("14:00"), "America/New_York"
		if got := sentence(f); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
