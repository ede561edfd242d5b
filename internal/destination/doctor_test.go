package destination

import (
	"fmt"
	"strings"
	"testing"
)

func TestFindingsSayWhetherEntriesExpire(t *testing.T) {
	t.Parallel()
	for _, state := range []State{StateBlocked, StateOutage, StateDisabled, StatePaused} {
		for _, c := range []struct {
			status Status
			want   string
		}{
			{Status{Kind: KindStored}, "nothing is lost"},
			{Status{Kind: KindStored, MaxAgeSeconds: 3600}, "max_age of 1h expire unsent"},
			{Status{Kind: KindWebhook}, "up to the max_age in its file"},
		} {
			c.status.State = state
			if got := c.status.findings(); len(got) != 1 || !strings.Contains(got[0].Remedy, c.want) {
				t.Errorf("%s: got %+v, want one finding that says %q", state, got, c.want)
			}
		}
	}
	for lag, want := range map[float64]bool{3599: false, 3601: true} {
		s := Status{State: StateThrottled, LagSeconds: lag, MaxAgeSeconds: 3600}
		if got := s.findings(); strings.Contains(fmt.Sprint(got), "entries are expiring") != want {
			t.Errorf("a lag of %v s: got %+v, want a warning of expiry: %t", lag, got, want)
		}
	}
}
