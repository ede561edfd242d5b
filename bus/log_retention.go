package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Retention configures how long data is kept.
type Retention struct {
	// Keep is the minimum time that messages stay in the logs. Default [KeepDefault]. Messages from a
	// partition's checkpoint on are always kept.
	Keep time.Duration
	// ForgetExits is how long after an exit its membership record is deleted. Default 90 days.
	ForgetExits time.Duration
	// Every is how often the logs are purged, and the snapshot shards checked for a due cleaning. Default one hour.
	Every time.Duration
	// Owns reports which partitions this node owns. It purges their logs, and the expired users and
	// exits if it owns partition 0. Default: all.
	Owns func(partition int) bool
	// OwnerPause is the longest pause that an owner is assumed to survive, and the shortest interval at
	// which exits and keys are purged. Default 24 hours, which only tests may shorten.
	OwnerPause time.Duration
	// StoppedServer is the ID of a server whose files the connected one has opened as a clean stop left them.
	// Erased data cannot have returned in between.
	StoppedServer string
}

// KeepDefault is the default retention of the logs.
const KeepDefault = 72 * time.Hour

// ForgetExitsUnknown is the retention of exits after an upgrade that stated none. Older releases did not record
// theirs, so any real duration could delete what they kept.
const ForgetExitsUnknown = 100 * 365 * 24 * time.Hour

const (
	forgetExitsDefault = 90 * 24 * time.Hour
	// ownerPauseMax is the longest pause after which a partition's owner may continue with its state.
	ownerPauseMax = 24 * time.Hour
)

func (r *Retention) validate(inst *Installation) error {
	r.Keep, r.ForgetExits = cmp.Or(r.Keep, KeepDefault), cmp.Or(r.ForgetExits, forgetExitsDefault)
	r.Every, r.OwnerPause = cmp.Or(r.Every, time.Hour), cmp.Or(r.OwnerPause, ownerPauseMax)
	if r.Owns == nil {
		r.Owns = func(int) bool { return true }
	}
	if r.Keep < 0 || r.Every < 0 {
		return fmt.Errorf("retention %v and purge interval %v: must be positive", r.Keep, r.Every)
	}
	if r.ForgetExits <= r.Keep+r.OwnerPause {
		// A replay or a paused owner would republish the exit's entry into the empty membership record.
		return fmt.Errorf("exit retention of %v: must exceed the log retention (%v) plus the longest owner pause (%v)",
			r.ForgetExits, r.Keep, r.OwnerPause)
	}
	if forget := inst.forgetKeys(); forget <= r.Keep+r.OwnerPause {
		// A backfill would count an expired user's events, and a paused owner would restore their snapshot.
		return fmt.Errorf("retention of %v: must be shorter than %v, a day less than the user expiry, which was %w",
			r.Keep, forget-r.OwnerPause, ErrFixed)
	}
	return nil
}

// Inherit fills in a missing Keep and ForgetExits from stored, or with the defaults. An inherited ForgetExits
// grows with Keep.
func (r Retention) Inherit(stored Retention) Retention {
	r.Keep = cmp.Or(r.Keep, stored.Keep, KeepDefault)
	exits := cmp.Or(stored.ForgetExits, forgetExitsDefault)
	r.ForgetExits = cmp.Or(r.ForgetExits, max(exits, r.Keep+2*cmp.Or(r.OwnerPause, ownerPauseMax)))
	return r
}

// Check returns an error if the settings conflict with each other or with the installation.
func (r Retention) Check(inst Installation) error { return r.validate(&inst) }

// ErrAnonymousRetention says that anonymous visitors would expire while a replay can still need them.
var ErrAnonymousRetention = errors.New("the retention of anonymous visitors is too short")

// CheckAnonymous refuses a retention of anonymous visitors that rule 11 forbids. 0 is none.
func (r Retention) CheckAnonymous(retention audience.Millis) error {
	keep, pause := cmp.Or(r.Keep, KeepDefault), cmp.Or(r.OwnerPause, ownerPauseMax)
	if d := time.Duration(retention) * time.Millisecond; d != 0 && d <= keep+pause {
		return fmt.Errorf("%w: %v must exceed the log retention (%v) plus the longest owner pause (%v)", ErrAnonymousRetention, d, keep, pause)
	}
	return nil
}

// Retain enforces the retention until ctx or the bus ends. Each node runs it for its own partitions; an
// overlap is harmless. It also removes the old copies of erased data from disk.
//
// A longer stored retention overrides r. A shorter one does not, because the node promises r to its backfills.
func (b *Bus) Retain(ctx context.Context, r Retention) error {
	if err := r.validate(&b.inst); err != nil {
		return fmt.Errorf("retention: %w", err)
	}
	ctx, cancel := context.WithCancel(jsclient.InBackground(ctx))
	defer cancel()
	defer context.AfterFunc(b.ctx, cancel)()
	var cleaner sync.WaitGroup
	cleaner.Go(func() { b.runCleaner(ctx, r) })
	defer cleaner.Wait()
	t := time.NewTicker(r.Every)
	defer t.Stop()
	var exitsRest restPeriod
	for first := true; ; first = false {
		stored, _, err := b.Retention(ctx)
		if err == nil {
			longest := r
			longest.Keep, longest.ForgetExits = max(r.Keep, stored.Keep), max(r.ForgetExits, stored.ForgetExits)
			b.purgeLogs(ctx, longest)
			b.purgeVersions(ctx, longest)
			if !first && r.Owns(0) && exitsRest.over() { // not at startup, when a node has more urgent reads
				exitsRest = restFor(b.purgeExits(ctx, longest))
			}
		} else if ctx.Err() == nil {
			b.log.Error("could not read the retention; will retry", "err", err)
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// purgeExits purges the expired exits, and returns the time until the next purge. Its two reads of all transitions
// cost more than its deletions, so it runs only twice in a cleaning cycle.
func (b *Bus) purgeExits(ctx context.Context, r Retention) time.Duration {
	cycle, err := b.cycle(ctx, r)
	forgotten := 0
	if err == nil {
		forgotten, err = b.forgetExpiredExits(ctx, &r)
	}
	if err == nil {
		return max(r.OwnerPause, cycle/2)
	}
	if ctx.Err() == nil {
		b.log.Error("could not purge expired exits; retrying tomorrow", "forgotten", forgotten, "err", err)
	}
	return r.OwnerPause
}

// purgeVersions deletes the models' old rows, if the node owns the first partition.
func (b *Bus) purgeVersions(ctx context.Context, r Retention) {
	if !r.Owns(0) {
		return
	}
	if err := b.cleanRows(ctx, b.Now(), r.OwnerPause); err != nil && ctx.Err() == nil {
		b.log.Error("could not delete old versions of models; will retry", "err", err)
	}
}

func (b *Bus) purgeLogs(ctx context.Context, r Retention) {
	for p := range b.inst.Partitions {
		if ctx.Err() != nil {
			return
		}
		if !r.Owns(p) {
			continue
		}
		margin := 2 * time.Duration(rules.Margin(audience.Millis(r.Keep.Milliseconds()))) * time.Millisecond
		if _, err := b.PurgeLog(ctx, p, time.Now().Add(-r.Keep-margin-clockStepMax)); err != nil && ctx.Err() == nil {
			b.log.Error("could not purge a log; will retry", "partition", p, "err", err)
		}
	}
}

// PurgeLog removes the messages of p's log that were stored before an instant and precede the stored
// checkpoint, and returns their number. It keeps the checkpoint's own message, which a new owner verifies,
// and the messages that a rule change after the checkpoint may replay. While a stored revision has not reached
// the checkpoint, the instant is moved back by that revision's age.
func (b *Bus) PurgeLog(ctx context.Context, p int, before time.Time) (uint64, error) {
	c, err := b.Checkpoint(ctx, p)
	if err != nil || c == nil || c.Seq == 0 {
		return 0, err
	}
	b.purgeBackfills(ctx, p, c.Revision) // those that a crash or a former owner has left
	stream := subject.LogStream(p)
	state, err := b.client.StreamState(ctx, stream)
	if err != nil {
		return 0, err
	}
	pending, err := b.rulesAfter(ctx, p, c.Seq, state.Last)
	if err != nil {
		return 0, err
	}
	next, err := b.sets.defs.get(ctx, revisionKey+strconv.FormatUint(c.Revision+1, 10))
	if err != nil {
		return 0, err
	}
	if next != nil {
		before = before.Add(-max(time.Since(next.Time), 0))
	}
	unwanted := partition.PurgeBefore(before.UnixNano(), pending)
	if unwanted <= 0 {
		return 0, nil
	}
	if err := b.purgeFilters(ctx, p, unwanted); err != nil && ctx.Err() == nil {
		b.log.Warn("could not purge the filters of a log; will retry", "partition", p, "err", err)
	}
	first, err := b.firstSince(ctx, stream, time.Unix(0, unwanted))
	if err != nil {
		return 0, err
	}
	below := min(first, c.Seq)
	if below <= state.First {
		return 0, nil
	}
	return b.client.Purge(ctx, stream, "", below)
}

// rulesAfter reads the rule changes in p's log after seq and up to last.
func (b *Bus) rulesAfter(ctx context.Context, p int, seq, last uint64) ([]partition.Message, error) {
	cfg := jsclient.ConsumerConfig{StartSeq: seq + 1, Filters: []string{subject.Log(p, subject.KindRules)}}
	var found []partition.Message
	err := b.client.Read(ctx, subject.LogStream(p), cfg, last, func(m *nats.Msg, meta jsclient.Metadata) error {
		found = append(found, logMessage(m, meta, logform.End{})) // a rule change has one form
		return nil
	})
	return found, err
}

// firstSince returns the sequence of the first message stored at or after an instant, by creating a consumer
// that starts there.
func (c *Conn) firstSince(ctx context.Context, stream string, since time.Time) (uint64, error) {
	since = since.UTC()
	p, err := c.client.NewPull(ctx, stream, jsclient.ConsumerConfig{Start: &since}, new(atomic.Bool), nil)
	if err != nil {
		return 0, err
	}
	p.Stop()
	return p.Start, nil
}
