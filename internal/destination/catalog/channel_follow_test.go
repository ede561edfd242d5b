package catalog

import (
	"testing"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestChannelCannotExcludeASuspendedFollower(t *testing.T) {
	t.Parallel()
	follower := &audience.Definition{Audience: "blocked", Follow: true, When: &audience.Membership{Audience: "angry"}}
	for status, want := range map[audience.Status]bool{audience.Active: true, audience.Paused: false, audience.Shadow: false} {
		all := control.Definitions{"angry": {Audience: "angry", Status: status}, "blocked": follower}
		if got := canExclude(follower, all); got != want {
			t.Errorf("the original has status %v: got %v, want %v", status, got, want)
		}
	}
}
