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
