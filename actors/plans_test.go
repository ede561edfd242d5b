package actors

import "testing"

// TestPlansAreMadeOnce checks that partitions share the plan for the same pair of rule sets.
func TestPlansAreMadeOnce(t *testing.T) {
	var p plans
	none, first := compiled(t, 0, ""), compiled(t, 1, seen)
	plan := p.plan(none, first)
	if plan == nil || plan.Set != first {
		t.Fatalf("the plan of a first audience is %+v, want one that reads the log for it", plan)
	}
	if again := p.plan(none, first); again != plan {
		t.Error("another partition was made another plan")
	}
	if other := p.plan(first, compiled(t, 2, seen)); other != nil {
		t.Errorf("audiences that stay as they are have a plan: %+v", other)
	}
	if again := p.plan(none, first); again == nil || again.Set != first {
		t.Errorf("after another change the plan is %+v", again)
	}
}
