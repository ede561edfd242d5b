package main

import (
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/destination"
)

func TestDestinationsListShowsGaps(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	listDestinations(&terminal{out: &out}, []destination.Status{{Name: "crm", Counts: destination.Counts{Gaps: 2}}, {Name: "push"}})
	if got := out.String(); !strings.Contains(got, "crm: gaps: 2") || strings.Contains(got, "push: gaps") {
		t.Errorf("got %s", got)
	}
}

func TestDestinationWithoutConsumerHasUnknownBacklog(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	listDestinations(&terminal{out: &out}, []destination.Status{{Name: "crm", NoConsumer: true}, {Name: "push"}})
	got := strings.Join(strings.Fields(out.String()), " ")
	if want := "crm unknown unknown 0 0 0 0 push 0 0s"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func TestStatusSaysWhatHoldsADestination(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	hold := &intake.Hold{Reason: "it has stopped", Until: time.Date(2026, 11, 23, 10, 5, 0, 0, time.UTC), Open: true, Forwarder: "SHOP/a"}
	printDestinationStatus(&terminal{out: &out}, []destination.Status{{Name: "push", State: destination.StateRunning, Hold: hold}})
	wantParts(t, out.String(), "holding", "until 2026-11-23T10:05:00Z at the latest, because it has stopped", "retire-forwarder SHOP/a`")
}
