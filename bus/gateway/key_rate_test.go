package gateway

import (
	"strconv"
	"testing"
	"time"
)

func TestSlowUploadIsNotRateLimited(t *testing.T) {
	t.Parallel()
	var limiter rateLimiter
	key, now := &Key{Rate: 100}, time.Now()
	limiter.take(key, "", 1, now)
	if wait := limiter.take(key, "", 1, now.Add(-2*time.Second)); wait != 0 {
		t.Errorf("a request that began earlier: got a wait of %v, want none", wait)
	}
}

// traffic is a client that tries a batch at an interval.
type traffic struct {
	sender func(request int) string
	events int
	every  time.Duration
}

func named(sender string) func(int) string { return func(int) string { return sender } }

// takenInAMinute returns how many events of each client a key with a rate of 100 takes.
func takenInAMinute(clients ...traffic) []int {
	var limiter rateLimiter
	key, start, taken := &Key{Name: "app", Rate: 100}, time.Now(), make([]int, len(clients))
	for at := time.Duration(0); at < time.Minute; at += 10 * time.Millisecond {
		for i, c := range clients {
			if at%c.every == 0 && limiter.take(key, c.sender(int(at/c.every)), c.events, start.Add(at)) == 0 {
				taken[i] += c.events
			}
		}
	}
	return taken
}

func TestLoopingDeviceLeavesTheRateToOthers(t *testing.T) {
	t.Parallel()
	visitors := traffic{strconv.Itoa, 10, 250 * time.Millisecond}
	for _, batch := range []int{1, 10, 500, 10_000} {
		taken := takenInAMinute(traffic{named("loop"), batch, 10 * time.Millisecond}, visitors)
		if taken[1] != 2400 {
			t.Errorf("beside a loop with batches of %d: got %d of the visitors' events, want all 2400", batch, taken[1])
		}
	}
}

func TestKeyTakesItsWholeRateAndNoMore(t *testing.T) {
	t.Parallel()
	for name, sender := range map[string]func(int) string{"many users in a batch": named(""), "one user": named("u"), "a new id in each batch": strconv.Itoa} {
		for _, batch := range []int{2, 100, 1000} {
			taken := takenInAMinute(traffic{sender, batch, 10 * time.Millisecond})[0]
			if most := 6100 + 2*batch; taken < 6000 || taken > most {
				t.Errorf("%s, batches of %d: got %d events, want 6000 to %d", name, batch, taken, most)
			}
		}
	}
}
