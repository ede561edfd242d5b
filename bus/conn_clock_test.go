package bus

import (
	"testing"
	"time"
)

// TestClockOffset checks that a slow response corrects the offset only as far as it proves.
func TestClockOffset(t *testing.T) {
	t.Parallel()
	sent := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name            string
		known, at, took time.Duration // at since it was sent, by the servers' clock
		want            time.Duration
	}{
		{"the same clock", 0, time.Millisecond, 3 * time.Millisecond, 0},
		{"the same clock, found again", 20 * time.Second, time.Millisecond, 3 * time.Millisecond, time.Millisecond},
		{"ahead", 0, 20 * time.Second, 5 * time.Millisecond, 20*time.Second - 5*time.Millisecond},
		{"ahead, as known", 20*time.Second - time.Millisecond, 20 * time.Second, 5 * time.Millisecond, 20*time.Second - time.Millisecond},
		{"behind", 0, -time.Minute, 5 * time.Millisecond, -time.Minute},
		{"nothing is proven", 0, 2 * time.Second, 4 * time.Second, 0},
	} {
		if got := clockOffset(c.known, sent.Add(c.at), sent, sent.Add(c.took)); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
