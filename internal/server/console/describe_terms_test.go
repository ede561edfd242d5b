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
schedule: {end: 2027-11-30}
enter_during: {hour: {gte: 9}}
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
