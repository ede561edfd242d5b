package destination

import (
	"testing"
	"time"
)

func TestBackoffDoublesUpToItsCap(t *testing.T) {
	t.Parallel()
	for failure, want := range map[int]time.Duration{1: time.Second, 2: 2 * time.Second, 5: 16 * time.Second, 6: 20 * time.Second, 1000: 20 * time.Second} {
		if got := backoff(time.Second, 20*time.Second, failure); got > want || got < want*3/4 {
			t.Errorf("after failure %d: got %v, want %v less at most a quarter", failure, got, want)
		}
	}
}
