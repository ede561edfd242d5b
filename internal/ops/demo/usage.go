package demo

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/usher-audiences/usher/internal/retry"
)

// unusedMin is how long both pages must have been closed before the demo ends. It covers a reload.
const unusedMin = 5 * time.Second

// usage tracks whether the shop or the console is open in a browser. Both pages hold an event stream.
type usage struct {
	mu       sync.Mutex
	requests int       // in progress
	last     time.Time // when the latest one ended
}

// track counts the requests to a handler as use.
func (u *usage) track(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u.add(1)
		defer u.add(-1)
		next.ServeHTTP(w, r)
	})
}

func (u *usage) add(requests int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.requests, u.last = u.requests+requests, time.Now()
}

func (u *usage) active() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.requests > 0 || time.Since(u.last) < unusedMin
}

// awaitUnused returns when length has passed and the pages are not in use, or when ctx ends.
func (u *usage) awaitUnused(ctx context.Context, length time.Duration) {
	for pause := length; retry.Sleep(ctx, pause) == nil && u.active(); {
		pause = time.Second
	}
}
