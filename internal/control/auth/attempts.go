package auth

import (
	"context"
	"hash/maphash"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// Each account name gets attemptBurst sign-in attempts, then one per attemptEvery.
	attemptBurst = 10
	attemptEvery = time.Second
	// trackedNamesMax bounds the limiters kept for names that are no account's.
	trackedNamesMax = 10_000
)

// attempts checks passwords, with a separate rate limit for each name, so that failed
// attempts on one name lock out no other. Unknown names get the same responses and
// delays as accounts. It is safe for concurrent use.
type attempts struct {
	seed maphash.Seed
	cost atomic.Int64 // nanoseconds that the latest password check took

	mu       sync.Mutex
	limiters map[uint64]*rate.Limiter // by hash of the name
	pruned   time.Time
}

func newAttempts() *attempts {
	return &attempts{seed: maphash.MakeSeed(), limiters: make(map[uint64]*rate.Limiter)}
}

// allow reports whether a name may be tried now. Account is nil for an unknown name.
func (a *attempts) allow(name string, account *bus.Account, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.pruned) >= attemptBurst*attemptEvery {
		a.pruned = now
		maps.DeleteFunc(a.limiters, func(_ uint64, l *rate.Limiter) bool { return l.TokensAt(now) >= attemptBurst })
	}
	key := maphash.String(a.seed, name)
	if a.limiters[key] == nil {
		if account == nil && len(a.limiters) >= trackedNamesMax {
			return true // the attempt fails anyway, and costs no CPU
		}
		a.limiters[key] = rate.NewLimiter(rate.Every(attemptEvery), attemptBurst)
	}
	return a.limiters[key].AllowN(now, 1)
}

// matches reports whether password is the account's. For a nil account it waits as
// long as a check takes instead of hashing, so that made-up names cannot exhaust the
// CPU. Only before the first check does it hash, to learn that time.
func (a *attempts) matches(ctx context.Context, account *bus.Account, password string) bool {
	if cost := a.cost.Load(); account == nil && cost > 0 {
		_ = retry.Sleep(ctx, time.Duration(cost)) // the result is false either way
		return false
	}
	began := time.Now()
	defer func() { a.cost.Store(int64(time.Since(began))) }()
	if account == nil {
		_, _ = bcrypt.GenerateFromPassword(nil, bcrypt.DefaultCost) // only its duration matters
		return false
	}
	return bcrypt.CompareHashAndPassword(account.Hash, []byte(password)) == nil
}
