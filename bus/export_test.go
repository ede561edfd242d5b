package bus

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// ForgetKeysAt purges one batch of expired users, as at another time.
func (b *Bus) ForgetKeysAt(ctx context.Context, p int, inactive audience.Millis, now time.Time) (int, error) {
	return b.forgetKeys(ctx, p, inactive, now)
}
