package bus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/audience"
)

// The first partition's owner gives each shard a boundary once a day, and cleans up to the boundaries that are one
// cycle old. Most visitors have expired by then, and are never copied. Everything else is copied once per cycle. The
// same loop compacts after erasures, so the two never overlap. All due times follow from stored records, and
// survive restarts.

const (
	// cleanerEvery is how often the cleaner looks for new erasures.
	cleanerEvery = 2 * time.Second
	// cycleMax bounds the cycle, and so the time for which an expired snapshot stays.
	cycleMax = 10 * 24 * time.Hour
	// boundariesMax bounds the boundaries of a cycle if [Retention.OwnerPause] is short.
	boundariesMax = 16
	// cleanerRest is the pause after a compaction or a failure, as a multiple of its duration, so that many
	// of them do not keep the servers busy. It lasts at most cleanerRestMax.
	cleanerRest    = 20
	cleanerRestMax = 10 * time.Minute
	// searchWaitMax bounds the wait for erasures in progress, which one compaction can then cover too.
	searchWaitMax = 10 * time.Minute
)

// cleaner is the state of the loop.
type cleaner struct {
	bus       *Bus
	retention Retention
	finished  finishedErasures

	cleaningRest    restPeriod
	compactionRest  restPeriod
	compactionError bool // the last compaction failed

	pending   Compaction
	pendingAt uint64 // the last sequence of the installation's bucket when pending was read
}

// restPeriod is a time in which a job does not run. It follows the wall clock, like the due times, and ends if that
// is set back.
type restPeriod struct {
	from   time.Time
	length time.Duration
}

func restFor(length time.Duration) restPeriod { return restPeriod{time.Now().Round(0), length} }

// restAfter returns the pause after a job that has just ended.
func restAfter(begun time.Time) restPeriod {
	return restFor(min(cleanerRest*time.Since(begun), cleanerRestMax))
}

func (p restPeriod) over() bool { return time.Since(p.from).Abs() >= p.length }

// runCleaner cleans and compacts while this node owns the first partition, until ctx ends.
func (b *Bus) runCleaner(ctx context.Context, r Retention) {
	c := cleaner{bus: b, retention: r, cleaningRest: restFor(r.Every)} // a starting node has more urgent reads
	for retry.Sleep(ctx, cleanerEvery) == nil {
		if !r.Owns(0) {
			c.finished = finishedErasures{}
			continue
		}
		c.report(ctx, "finish erasures", b.finishErasuresIfDue(ctx, r.StoppedServer, &c.finished))
		c.report(ctx, "remove old copies of erased data", c.compactIfDue(ctx))
		c.report(ctx, "remove expired users", c.cleanIfDue(ctx))
	}
}

func (c *cleaner) report(ctx context.Context, what string, err error) {
	if err != nil && ctx.Err() == nil {
		c.bus.logRetry(1, err, what)
	}
}

// cleanIfDue looks at the shards as often as the logs are purged, and sooner after a failure.
func (c *cleaner) cleanIfDue(ctx context.Context) error {
	if !c.cleaningRest.over() {
		return nil
	}
	begun := time.Now()
	if err := c.bus.cleanShards(ctx, c.retention); err != nil {
		c.cleaningRest = restAfter(begun)
		return err
	}
	c.cleaningRest = restFor(c.retention.Every)
	return nil
}

// cleanShards runs the cleanings that are due, and then adds the boundaries that are.
func (b *Bus) cleanShards(ctx context.Context, r Retention) error {
	cycle, err := b.cycle(ctx, r)
	if err != nil {
		return err
	}
	var cleanings []*cleaning
	var unbounded []int // the shards that need a boundary
	for shard := range b.inst.Snapshots().Streams() {
		c := b.newCleaning(shard)
		record, _, err := b.readCleaningRecord(ctx, shard)
		if err != nil {
			return err
		}
		var due bool
		c.upTo, due = record.lastBefore(b.Now().Add(-cycle))
		if due {
			cleanings = append(cleanings, c)
		}
		if b.Now().Sub(record.newest()).Abs() >= max(r.OwnerPause, cycle/boundariesMax) {
			unbounded = append(unbounded, shard)
		}
	}
	failures := b.clean(ctx, cleanings)
	for _, shard := range unbounded {
		if err := b.addBoundary(ctx, shard); err != nil {
			failures = errors.Join(failures, fmt.Errorf("begin a file in %s: %w", b.inst.Snapshots().Stream(shard), err))
		}
	}
	return failures
}

// cycle returns the age at which a boundary is cleaned.
func (b *Bus) cycle(ctx context.Context, r Retention) (time.Duration, error) {
	manifest, err := b.sets.defs.Manifest(ctx)
	if err != nil {
		return 0, err
	}
	return cycleOf(&b.inst, &manifest, r.ForgetExits), nil
}

func cycleOf(inst *Installation, m *Manifest, forgetExits time.Duration) time.Duration {
	return cleaningCycle(durationOf(m.ForgetBlank), durationOf(m.ForgetAnonymous), forgetExits, inst.forgetKeys())
}

// cleaningCycle returns the longest cycle that divides the shortest retention, so that the users who have that
// retention expire just before a cleaning reaches them. A retention of 0 is none.
func cleaningCycle(retentions ...time.Duration) time.Duration {
	var shortest time.Duration
	for _, r := range retentions {
		if r > 0 && (shortest == 0 || r < shortest) {
			shortest = r
		}
	}
	cycles := (shortest-1)/cycleMax + 1
	return shortest / cycles
}

func durationOf(d audience.Millis) time.Duration { return time.Duration(d) * time.Millisecond }

// compactIfDue compacts if that is requested, or the oldest erasure has waited long enough.
func (c *cleaner) compactIfDue(ctx context.Context) error {
	if c.compactionError && !c.compactionRest.over() {
		return nil
	}
	request, err := c.bus.compactionRequest(ctx)
	if err != nil {
		return err
	}
	if request.Data == nil {
		if due, err := c.compactionDue(ctx); err != nil || !due {
			return err
		}
		if err := c.awaitSearches(ctx); err != nil {
			return err
		}
	}
	begun := time.Now()
	err = c.bus.compactAfterErasure(ctx, c.finished)
	c.compactionRest = restAfter(begun)
	c.compactionError = err != nil
	c.pendingAt = 0
	if err != nil || request.Data == nil {
		return err
	}
	return c.bus.Records(compactionKind).PurgeRevision(ctx, requestKey, request.Revision)
}

// compactionDue reads the marks only after their bucket has changed, because they may wait for a day.
func (c *cleaner) compactionDue(ctx context.Context) (bool, error) {
	if !c.compactionRest.over() {
		return false, nil
	}
	bucket, err := c.bus.client.StreamState(ctx, erasuresStream())
	if err != nil {
		return false, err
	}
	if bucket.Last != c.pendingAt {
		if c.pending, err = c.bus.scheduledCompaction(ctx); err != nil {
			return false, err
		}
		c.pendingAt = bucket.Last
	}
	if c.pending.Due.IsZero() {
		return false, nil
	}
	left := c.pending.Due.Sub(c.bus.Now())
	return left <= 0 || left > compactionWithin, nil // the clock may have been set back
}

func (c *cleaner) awaitSearches(ctx context.Context) error {
	for waited := time.Duration(0); c.bus.searches.Load() > 0 && waited < searchWaitMax; waited += cleanerEvery {
		if err := retry.Sleep(ctx, cleanerEvery); err != nil {
			return err
		}
	}
	return nil
}
