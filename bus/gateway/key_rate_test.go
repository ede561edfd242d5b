package gateway

import (
	"testing"
	"time"
)

func TestSlowUploadIsNotRateLimited(t *testing.T) {
	t.Parallel()
	limiter, key, now := rateLimiter{byName: make(map[string]*tokenBucket)}, &Key{Rate: 100}, time.Now()
	limiter.take(key, 1, now)
	if wait := limiter.take(key, 1, now.Add(-2*time.Second)); wait != 0 {
		t.Errorf("a request that began earlier: got a wait of %v, want none", wait)
	}
}
