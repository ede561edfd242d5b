package main

import (
	"testing"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
)

func TestEstimatedEditNeedsConfirmation(t *testing.T) {
	t.Parallel()
	for change, risky := range map[string]bool{control.Added: false, control.Changed: true, control.Removed: true} {
		plan := &admin.Plan{Result: admin.Result{Items: []control.Item{{Kind: control.KindAudience, Name: "few", Change: change}}}}
		if got := exitConcerns(plan, &recorded.Forecast{Rough: true}, nil); len(got) > 0 != risky {
			t.Errorf("%s, estimated: got concerns %q, want any: %v", change, got, risky)
		}
		if got := exitConcerns(plan, &recorded.Forecast{}, nil); len(got) > 0 {
			t.Errorf("%s, counted: got concerns %q, want none", change, got)
		}
		script := &applyReview{term: &terminal{}, flags: &applyFlags{estimate: true}}
		if got := script.mayEstimate(plan); got == risky {
			t.Errorf("%s without a terminal: got estimate %v, want %v", change, got, !risky)
		}
	}
}
