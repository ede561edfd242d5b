package destination

import (
	"testing"
	"time"
)

func TestOfferIsTakenOnlyIfItEvensOutTheNodes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		node workload
		want string
	}{
		"two fewer":       {workload{active: 1, standby: []string{"b", "c"}}, "b"},
		"one fewer":       {workload{active: 2, standby: []string{"b", "c"}}, ""},
		"cannot run them": {workload{standby: []string{"c"}}, ""},
	} {
		if got := tt.node.choose(offer{Steady: 3, Movable: []string{"a", "b"}}); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestLeavingTermEndsOnlyWhenNothingIsLost(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, tt := range map[string]struct {
		scheduler        *scheduler
		drained, leaving bool
	}{
		"nothing in flight":   {&scheduler{}, true, true},
		"a request in flight": {&scheduler{requests: 1}, false, true},
		"a retry":             {&scheduler{retries: []*delivery{{}}}, false, false},
		"a learned rate":      {&scheduler{pacer: pacer{learned: 1, until: now}}, false, false},
		"a low rate":          {&scheduler{pacer: pacer{next: now.Add(time.Minute)}}, false, false},
	} {
		s := &subscription{term: &term{scheduler: tt.scheduler}}
		s.leave()
		if got := s.drained(now); got != tt.drained || s.term.leaving != tt.leaving {
			t.Errorf("%s: got drained %v and leaving %v, want %v and %v", name, got, s.term.leaving, tt.drained, tt.leaving)
		}
	}
}
