package bus

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Expired membership records are deleted message by message, in stream order. A purge by subject
// would visit every file between a record's first and last message, and make the server recount
// the backlog of every consumer.

const (
	// exitsMax is how many records are deleted in one pass. Each takes about 60 bytes of memory.
	exitsMax = 1_000_000
	// removalsMax is how many deletions or purges are in flight.
	removalsMax = 8
)

// exitCutoffs are the instants before which a stored exit has expired. Each is at or after the one before.
type exitCutoffs struct {
	all       time.Time
	anonymous time.Time // for exits without a user id
	blank     time.Time // for those of them that nothing holds
	holds     *exitHolds
}

// expired reports whether a transition that was stored before c.blank is an expired exit.
func (c exitCutoffs) expired(m *nats.Msg, record recordID, meta jsclient.Metadata) bool {
	if kind, ok := leadingType(m.Data); ok && string(kind) != membership.Exited.String() {
		return false // without decoding it
	}
	var t struct{ Type, Key, UserID, AnonymousID string }
	if json.Unmarshal(m.Data, &t) != nil || t.Type != membership.Exited.String() {
		return false
	}
	stored := time.Unix(0, meta.Time)
	if stored.Before(c.all) {
		return true
	}
	anonymous := t.UserID == "" && t.AnonymousID == t.Key
	return anonymous && (stored.Before(c.anonymous) || !c.holds.holds(record, m.Subject, meta.Seq))
}

// recordID is a hash of a record's subject, long enough to rule out collisions.
type recordID [16]byte

func recordIDOf(subj string) recordID {
	sum := sha256.Sum256([]byte(subj))
	return recordID(sum[:len(recordID{})])
}

// ForgetExits deletes the membership records whose last transition is an exit stored
// before an instant, up to and including that exit, and returns how many. A
// record found empty is continued with its n.
func (b *Bus) ForgetExits(ctx context.Context, before time.Time) (int, error) {
	return b.forgetExits(ctx, exitCutoffs{all: before, anonymous: before, blank: before})
}

// forgetExpiredExits applies the retention of exits, and those of anonymous visitors.
//
// An exit stays until its step is saved and every shard is cleaned past it. Until then, a replay or a snapshot that a
// crash has restored could publish its entry again.
func (b *Bus) forgetExpiredExits(ctx context.Context, r *Retention) (int, error) {
	manifest, err := b.sets.defs.Manifest(ctx)
	if err != nil {
		return 0, err
	}
	cleaned, err := b.cleanedUntil(ctx)
	if err != nil || cleaned.IsZero() {
		return 0, err
	}
	limit, err := b.SavedUntil(ctx, cleaned)
	if err != nil {
		return 0, err
	}
	now := time.Now()
	cutoff := func(retention time.Duration) time.Time {
		if at := now.Add(-retention); at.Before(limit) {
			return at
		}
		return limit
	}
	anonymous := r.shorter(r.ForgetExits, manifest.ForgetAnonymous)
	cutoffs := exitCutoffs{all: cutoff(r.ForgetExits), anonymous: cutoff(anonymous), blank: cutoff(r.shorter(anonymous, manifest.ForgetBlank))}
	if cutoffs.blank.After(cutoffs.anonymous) {
		if cutoffs.holds, err = b.readExitHolds(ctx); err != nil {
			return 0, fmt.Errorf("look for the readers of exits: %w", err)
		}
	}
	return b.forgetExits(ctx, cutoffs)
}

// shorter applies a revision's retention, if it has one, to that of some exits. The node that stored it may keep its
// logs for a shorter time than this one.
func (r *Retention) shorter(exits time.Duration, stored audience.Millis) time.Duration {
	if stored == 0 {
		return exits
	}
	return min(exits, max(durationOf(stored), r.Keep+r.OwnerPause))
}

func (b *Bus) forgetExits(ctx context.Context, cutoffs exitCutoffs) (forgotten int, err error) {
	for from := uint64(1); from > 0; {
		var exits map[recordID]uint64
		if exits, from, err = b.findExits(ctx, cutoffs, from); err != nil {
			return forgotten, fmt.Errorf("look for exits: %w", err)
		}
		if err := b.deleteRecords(ctx, exits); err != nil {
			return forgotten, fmt.Errorf("delete exits: %w", err)
		}
		forgotten += len(exits)
	}
	return forgotten, nil
}

// findExits returns the sequences of the oldest expired exits that end their records, from a sequence on. If there
// are too many, next is where to continue.
//
// It reads every transition. To find each subject's last one itself, the server would store nothing for seconds.
func (b *Bus) findExits(ctx context.Context, cutoffs exitCutoffs, from uint64) (exits map[recordID]uint64, next uint64, err error) {
	state, err := b.client.StreamState(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, 0, err
	}
	exits = make(map[recordID]uint64)
	removals := strings.TrimSuffix(subject.RemovalsAll, ">")
	cfg := jsclient.ConsumerConfig{StartSeq: from}
	err = b.client.Read(ctx, subject.StreamTransitions, cfg, state.Last, func(m *nats.Msg, meta jsclient.Metadata) error {
		record := recordIDOf(m.Subject)
		delete(exits, record)
		cutoffs.holds.note(record, meta.Seq)
		collecting := next == 0 && time.Unix(0, meta.Time).Before(cutoffs.blank)
		finished := !collecting && len(exits) == 0
		if meta.Seq > state.Last || finished {
			return jsclient.ErrEnough
		}
		if collecting && !strings.HasPrefix(m.Subject, removals) && cutoffs.expired(m, record, meta) {
			exits[record] = meta.Seq
			if len(exits) == exitsMax {
				next = meta.Seq + 1
			}
		}
		return nil
	})
	return exits, next, err
}

// deleteRecords deletes exits and the earlier messages of their records. The exits go last,
// so that an interruption leaves no entry at the end of a record.
func (b *Bus) deleteRecords(ctx context.Context, exits map[recordID]uint64) error {
	if len(exits) == 0 {
		return nil
	}
	last := slices.Sorted(maps.Values(exits))
	earlier, err := b.client.Find(ctx, subject.StreamTransitions, jsclient.ConsumerConfig{Headers: true}, last[len(last)-1],
		func(m *nats.Msg, meta jsclient.Metadata) bool { return meta.Seq < exits[recordIDOf(m.Subject)] })
	if err != nil {
		return err
	}
	for _, seqs := range [][]uint64{earlier, last} {
		err := removeEach(ctx, seqs, func(ctx context.Context, seq uint64) error {
			return b.retry(ctx, b.cfg.Patience, "delete an expired transition", func() error {
				return b.client.DeleteMessage(ctx, subject.StreamTransitions, seq, false)
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// removeEach calls remove for the items in their order, a few at a time, until one fails.
func removeEach[T any](ctx context.Context, items []T, remove func(context.Context, T) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(removalsMax)
	for i := 0; i < len(items) && running.Err() == nil; i++ {
		group.Go(func() error { return remove(running, items[i]) })
	}
	return cmp.Or(group.Wait(), context.Cause(ctx))
}
