package syncs

import (
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
)

func TestDoctorNoticesStaleSyncs(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC) // a Monday
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	running := &lease{Expires: now.Add(time.Second)}
	for name, c := range map[string]struct {
		every string
		r     record
		want  bus.Severity
	}{
		"on time":              {"10s", record{LastSuccess: ago(time.Minute)}, bus.Fine},
		"on request":           {"", record{LastSuccess: ago(1000 * time.Hour)}, bus.Fine},
		"after a weekend":      {"0 3 * * 1-5", record{LastSuccess: ago(71 * time.Hour)}, bus.Fine},
		"a missed weekday":     {"0 3 * * 1-5", record{LastSuccess: ago(95 * time.Hour)}, bus.Failure},
		"never started":        {"1d", record{}, bus.Failure},
		"starved":              {"10s", record{LastSuccess: ago(time.Hour)}, bus.Failure},
		"stuck":                {"10s", record{LastSuccess: ago(time.Hour), Lease: running}, bus.Warning},
		"in a slow full run":   {"10s", record{LastSuccess: ago(time.Hour), Lease: running, FullRun: time.Hour}, bus.Fine},
		"retrying":             {"10s", record{LastSuccess: ago(time.Minute), Lease: running, Failures: 1, LastRun: &Run{}}, bus.Failure},
		"with rows to correct": {"10s", record{LastSuccess: ago(time.Minute), LastRun: &Run{Bad: 1}}, bus.Warning},
	} {
		sync := newStored(&control.Resource{Spec: []byte(`{"every":"` + c.every + `"}`), Created: ago(time.Hour)})
		status := sync.status(&c.r, now)
		if got := status.finding(now); got.Severity != c.want {
			t.Errorf("%s: got %+v, want %s", name, got, c.want)
		}
	}
}

func TestDoctorSaysWhyAModelsRunIsOverdue(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
	status := Status{Name: "products", Model: "product", State: StateRunning, StaleAt: now.Add(-time.Hour)}
	if got := status.finding(now); !strings.Contains(got.Remedy, "backfill") {
		t.Errorf("got %+v, want the wait for a backfill", got)
	}
	status.State = StateQueued
	if got := status.finding(now); got.Remedy != "start a node" {
		t.Errorf("got %+v, want no word of other syncs", got)
	}
}
