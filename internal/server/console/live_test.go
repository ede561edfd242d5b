package console

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/cluster/node"
)

func TestActiveUsersSinceRestart(t *testing.T) {
	t.Parallel()
	const restarted = 1_767_225_600_000
	status := &node.ClusterStatus{LastHandOver: &node.ChangeOfHands{At: restarted}}
	for age, want := range map[time.Duration]int64{time.Second: restarted, 299 * time.Second: restarted, 5 * time.Minute: 0} {
		if got := figuresOf(status, time.UnixMilli(restarted).Add(age), time.Hour).PeopleSince; got != want {
			t.Errorf("%v after a restart: got %d, want %d", age, got, want)
		}
	}
}

func TestPagesLackTimingOnlyAtAKnownOlderLevel(t *testing.T) {
	t.Parallel()
	for at, want := range map[int]bool{0: false, 22: true, 23: false} {
		if got := figuresOf(&node.ClusterStatus{Level: at}, time.Now(), time.Hour).LacksTiming; got != want {
			t.Errorf("at level %d, LacksTiming = %v, want %v", at, got, want)
		}
	}
}

func TestPagesLackModelsOnlyAtAKnownOlderLevel(t *testing.T) {
	t.Parallel()
	for at, want := range map[int]bool{0: false, 23: true, 24: false} {
		if got := figuresOf(&node.ClusterStatus{Level: at}, time.Now(), time.Hour).LacksModels; got != want {
			t.Errorf("at level %d, LacksModels = %v, want %v", at, got, want)
		}
	}
}
