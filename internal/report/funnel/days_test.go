package funnel

import (
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/destination"
)

func deliveredAt(millis int64) destination.EntryOutcome {
	return destination.EntryOutcome{Outcome: destination.OutcomeDelivered, Settled: millis}
}

func TestDaysCountDeliveriesAndEachConversionOnce(t *testing.T) {
	t.Parallel()
	p := replay("+a -a/buyer +buyer/a -buyer +buyer +other +skipped +failed +lost +held")
	for i := range p.users {
		p.users[i].converted = true
	}
	p.users[p.byKey["other"]].converted = false
	p.users[p.byKey["held"]].heldOut = true
	daily := newDailyCounts()
	for entry, outcome := range []destination.EntryOutcome{
		deliveredAt(3 * dayMillis), // redriven after the buyer's next message
		deliveredAt(2*dayMillis - 1),
		deliveredAt(3*dayMillis + 1),
		deliveredAt(dayMillis),
		{Outcome: destination.OutcomeSkipped},
		{Outcome: destination.OutcomeFailed, Settled: dayMillis},
		{Outcome: destination.OutcomeUnrecorded},
		deliveredAt(3 * dayMillis),
	} {
		daily.add(p, entry, outcome)
	}
	want := []Day{
		{Date: "1970-01-01", Unrecorded: 1},
		{Date: "1970-01-02", Deliveries: 2, Converted: 1},
		{Date: "1970-01-03"},
		{Date: "1970-01-04", Deliveries: 3},
		{Date: "1970-01-05"},
	}
	if got := daily.until(time.UnixMilli(4 * dayMillis)); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDaysAreBoundedAndIncludeTheLatestDelivery(t *testing.T) {
	t.Parallel()
	p := replay("+u +v")
	daily := newDailyCounts()
	daily.add(p, 0, deliveredAt(0))
	daily.add(p, 1, deliveredAt(365*dayMillis))
	got := daily.until(time.UnixMilli(365*dayMillis - 1))
	want := Day{Date: "1971-01-01", Deliveries: 1}
	if len(got) != daysMax || got[daysMax-1] != want {
		t.Errorf("got %+v, want %d days that end with %+v", got, daysMax, want)
	}
}
