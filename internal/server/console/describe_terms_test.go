package console

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/rules"
)

func TestDescribeTerms(t *testing.T) {
	t.Parallel()
	all, err := rules.Parse("a.yaml", []byte(`
audience: a
when: {event: Viewed, within: 1d}
hold_for: 15m
max_entries: {count: 1, per: day}
carry: {email: {trait: email}}
holdout: {percent: 12.5}
goal: {event: Bought, where: {total: {gt: 5}}, within: 7d}
---
audience: b
when: {event: Viewed, within: 1d}
---
cap: mail
audiences: [a, b]
max_entries: {count: 2, within: 7d}
`))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"They enter once that has been true for 15 minutes.", "Each enters at most once per day.",
		"Each enters the audiences of the cap mail at most 2 times within 7 days.",
		"Entries carry email.", "12.5% are held out.", "The goal is Bought where total is greater than 5 within 7 days.",
	}
	if got := describeTerms(all[0], all); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestDatesAndEntryHoursNameTheirZone(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ keys, want string }{
		{
			"schedule: {start: 2027-11-26T10:00, end: 2027-11-30, tz: Europe/Paris}",
			"The audience has members only from 26 Nov 2027, 10:00 until the end of 30 Nov 2027 (Europe/Paris time).",
		},
		{
			"schedule: {end: 2027-11-30T20:00:30Z, tz: Asia/Tokyo}",
			"The audience has members only until 1 Dec 2027, 05:00:30 (Asia/Tokyo time).",
		},
		{
			"scope: account\nenter_during: {hour: {lt: 6}, tz: {trait: timezone}}",
			"They enter only from 00:00 to 06:00 (each account’s time zone, or else UTC), and wait at other times.",
		},
	} {
		if got := describeTerms(defined(t, "{event: Viewed}\n"+c.keys), nil); !slices.Equal(got, []string{c.want}) {
			t.Errorf("%s: got %q, want %q", c.keys, got, c.want)
		}
	}
}
