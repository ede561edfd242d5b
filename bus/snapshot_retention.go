package bus

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/audience"
)

// ForgetKeys deletes the snapshots of p's expired users, who had been inactive for the given time at the
// checkpoint ([partition.Forgettable]). It returns their number.
//
// It may first wait about a minute for the local copies. It announces the purge to them even if it finds nobody,
// because the previous one may have been interrupted.
func (b *Bus) ForgetKeys(ctx context.Context, p int, inactive audience.Millis) (forgotten int, err error) {
	for n := expiryBatchMax; n == expiryBatchMax && err == nil; {
		err = b.retry(ctx, b.cfg.Patience, "purge expired users", func() (err error) {
			n, err = b.forgetKeys(ctx, p, inactive)
			forgotten += n
			return err
		})
	}
	return forgotten, err
}

// forgetKeys purges one batch, and announces the purge after the last.
func (b *Bus) forgetKeys(ctx context.Context, p int, inactive audience.Millis) (int, error) {
	c, err := b.Checkpoint(ctx, p)
	if err != nil || c == nil {
		return 0, err
	}
	stream := b.inst.Snapshots().Stream(p)
	state, err := b.streamState(ctx, stream)
	if err != nil {
		return 0, fmt.Errorf("look for expired users: %w", err)
	}
	var found, inParts []messageRef
	var newest metadata // of those
	cfg := consumerConfig{Deliver: deliverAll, Filters: []string{b.inst.Snapshots().Prefix(p) + "*"}}
	cfg.limiter = &b.limiters.records // a snapshot may be megabytes, too large for the timeout of small requests
	err = b.sweep(ctx, stream, cfg, state.Last, func(m *nats.Msg, meta metadata) error {
		if partition.Forgettable(m.Data, c, inactive) {
			at := messageRef{strings.Clone(m.Subject), meta.seq}
			found, newest = append(found, at), meta
			if m.Header.Get(headerParts) != "" {
				inParts = append(inParts, at)
			}
		}
		if len(found) == expiryBatchMax {
			return errEnough
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("look for expired users: %w", err)
	}
	if err := b.awaitCopies(ctx, p, newest.seq, time.Unix(0, newest.time)); err != nil {
		return 0, fmt.Errorf("wait for the local copies: %w", err)
	}
	forgotten, err := b.purgeUpTo(ctx, stream, found)
	for _, at := range inParts {
		b.purgeParts(p, at.subject, at.seq)
	}
	if err == nil && forgotten < expiryBatchMax {
		err = b.announceExpiry(ctx, expiry{p: p, seq: state.Last, silent: c.LogTime - int64(inactive)})
	}
	return forgotten, err
}

// messageRef identifies a message in a stream.
type messageRef struct {
	subject string
	seq     uint64
}

// purgeUpTo removes each message and the older ones on its subject, but no later one. It returns how many
// subjects it purged.
func (b *Bus) purgeUpTo(ctx context.Context, stream string, places []messageRef) (int, error) {
	var purged atomic.Int64
	err := removeEach(ctx, places, func(ctx context.Context, at messageRef) error {
		if _, err := b.purge(ctx, stream, at.subject, at.seq+1); err != nil {
			return fmt.Errorf("purge %s at %d: %w", at.subject, at.seq, err)
		}
		purged.Add(1)
		return nil
	})
	return int(purged.Load()), err
}
