package history

import (
	"slices"
	"testing"
	"time"
)

func TestOneSentenceForEachDefinition(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		"{event: A, within: 14d}": "has seen A only since 8 January 1970; complete on 22 January 1970",
		"{all: [{event: A, within: 30d}, {not: {event: B, within: 14d}}]}": "has seen events only since 8 January 1970, " +
			"so some members may not qualify; complete on 7 February 1970",
		"{all: [{event: A, within: 30d}, {event: B, within: lifetime}]}": "has seen events only since 8 January 1970",
	} {
		gaps := apply(t, fresh(t), 10, "audience: a\nwhen: "+when).Gaps(time.UnixMilli(10*day), "a")
		got := Summarize(gaps)
		if len(got) != 1 || got[0].Problem != want || len(got[0].Details) != len(gaps) {
			t.Fatalf("%s: got %+v, want %q with %d details", when, got, want, len(gaps))
		}
		if want := []string{"load the earlier events with `usher import`"}; !slices.Equal(got[0].Remedies, want) {
			t.Errorf("%s: got %q, want %q", when, got[0].Remedies, want)
		}
	}
}

func TestAShortGapHasTimesOfDay(t *testing.T) {
	t.Parallel()
	since := time.Date(2026, 12, 31, 9, 30, 20, 0, time.UTC)
	end := since.Add(2 * time.Hour)
	got := Summarize([]Condition{{Key: "a", Events: []string{"*"}, Since: &since, CompleteAt: &end}})[0].Problem
	if want := "has seen events only since 31 December, 09:30 UTC; complete on 31 December, 11:31 UTC"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnOlderNodesRemedyIsShownWhole(t *testing.T) {
	t.Parallel()
	gaps := apply(t, fresh(t), 10, "audience: a\nwhen: {event: A, within: 14d}").Gaps(time.UnixMilli(10*day), "a")
	gaps[0].ImportRemedy = ""
	want := []string{"load the earlier events with `usher import`, or wait until 1970-01-22 00:00 UTC"}
	if got := Summarize(gaps)[0].Remedies; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
