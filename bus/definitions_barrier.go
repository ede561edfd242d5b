package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules"
)

// preparedKey is the prefix of the records, one per partition in the definitions bucket, of the revision that
// its owner is ready to append.
const preparedKey = "prepared."

const (
	// barrierPoll is how often a waiting partition checks the others.
	barrierPoll = 50 * time.Millisecond
	// barrierTimeout is how long a partition without an owner can delay a change that needs no backfill.
	barrierTimeout = 10 * time.Minute
)

// revisionBarrier caches the newest revision that all partitions are ready for.
type revisionBarrier struct {
	mu    sync.Mutex
	at    time.Time
	least uint64
}

// awaitBarrier records that p is ready for a revision, and waits until all partitions are.
func (b *Bus) awaitBarrier(p int, r partition.AppendRules) error {
	revision := r.Revision
	if err := b.sets.defs.overwrite(b.ctx, preparedKey+strconv.Itoa(p), []byte(strconv.FormatUint(revision, 10))); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < barrierTimeout; {
		all, err := b.barrier.allReady(b, revision)
		if all || err != nil {
			return err
		}
		if err := retry.Sleep(b.ctx, barrierPoll); err != nil {
			return err
		}
	}
	if backfills, err := b.backfills(r); backfills || err != nil {
		return cmp.Or(err, errStillReading)
	}
	b.log.Warn("activating a definition change although a partition is not ready", "partition", p, "revision", revision)
	return nil
}

// errStillReading renews the wait for a change with a backfill. A partition that got it early would have to read its
// log while live events wait.
var errStillReading = errors.New("another partition has no owner, or is still reading its log")

// backfills reports whether a revision needs a backfill, unless the logs skip it or one may have it already.
func (b *Bus) backfills(r partition.AppendRules) (bool, error) {
	before := r.Revision - r.Skips - 1
	if _, final, err := b.sets.defs.successor(b.ctx, before); err != nil || final {
		return false, err
	}
	_, from, err := b.sets.defs.RuleSet(b.ctx, before)
	if err != nil {
		return false, err
	}
	_, to, err := b.sets.defs.RuleSet(b.ctx, r.Revision)
	return err == nil && rules.NewReplay(from, to) != nil, err
}

// allReady reports whether all partitions are ready for a revision. Waiting partitions share one read.
func (t *revisionBarrier) allReady(b *Bus, revision uint64) (bool, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.least < revision && time.Since(t.at) >= barrierPoll/2 {
		least, err := b.lowestPrepared(b.ctx)
		if err != nil {
			return false, err
		}
		t.at, t.least = time.Now(), least
	}
	return t.least >= revision, nil
}

func (b *Bus) lowestPrepared(ctx context.Context) (least uint64, err error) {
	n := 0
	err = b.eachRecord(ctx, subject.BucketDefinitions, preparedKey+"*", func(m *jsclient.Message) error {
		revision, err := strconv.ParseUint(string(m.Data), 10, 64)
		if err != nil {
			return fmt.Errorf("%s: %w", m.Subject, err)
		}
		if n == 0 || revision < least {
			least = revision
		}
		n++
		return nil
	})
	if n < b.inst.Partitions {
		return 0, err
	}
	return least, err
}

// appendTogether appends a revision once the owners of all partitions have requested it.
func (b *Bus) appendTogether(p int, r partition.AppendRules, done func(partition.RulesAppended)) {
	b.start(func() {
		if err := b.awaitBarrier(p, r); err != nil {
			if b.awaitRetry(1, err, "wait for the other partitions", "partition", p, "revision", r.Revision) {
				done(partition.RulesAppended{Revision: r.Revision, Outcome: partition.Doubt})
			}
			return
		}
		r.Together = false
		b.AppendRules(p, r, done)
	})
}

// ResetBarrier makes every partition report again that it is ready for a pending change. A backup copies those
// reports later than the backfills that they stand for.
func (r *Restoration) ResetBarrier(ctx context.Context) error {
	return r.retry(ctx, "reset the partitions' readiness for a change", func() error {
		_, err := r.conn.client.Purge(ctx, bucketStream(subject.BucketDefinitions), bucketSubject(subject.BucketDefinitions, preparedKey+"*"), 0)
		return err
	})
}
