package bus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// The migration from the unsharded bucket has five steps. Each can be repeated, and by
// several nodes at once:
//
//  1. Fence the bucket, so that it stores no more snapshots.
//  2. Create the shards.
//  3. Copy the records (see shardCopy).
//  4. Read the shards back and compare them with the bucket.
//  5. Record the layout in the installation, and delete the bucket.
//
// No node runs a partition before the last step, so until then the bucket alone counts. A
// lease only keeps nodes from duplicating the work: see migrationLease.

const (
	// FencedMessageSize is the largest message that the unsharded bucket accepts once its
	// migration has begun. No snapshot is that small. Unlike a change of subjects, the limit
	// survives the start of an older node.
	FencedMessageSize = 1
	// flushWait is twice the sync interval of the embedded server and of deploy/nats. The copy
	// must be on disk before the original is deleted, or a power loss would take both.
	flushWait = 2 * time.Second
	// migrationAttemptsMin are made even if each outlasts [Config.Patience].
	migrationAttemptsMin = 3
)

// JetStream's codes for a write that does not fit.
const (
	codeAccountFull = 10002
	codeServerFull  = 10023
	codeStoreFailed = 10077
)

var (
	errShardsFull   = errors.New("not enough storage")
	errShardsDiffer = errors.New("the copy differs from the original")
)

// ShardSnapshots migrates an unsharded installation's snapshots to shards, or waits for the
// node that does. It returns the number of shards. After a failure or a kill, the next call
// resumes.
//
// Call it before any other use of the bus, and after [Definitions.TakeOver], which keeps
// older nodes from starting.
func (b *Bus) ShardSnapshots(ctx context.Context) (int, error) {
	shards, err := newShardMigration(b.Conn).run(ctx)
	if err != nil {
		return 0, fmt.Errorf("migrate the snapshots to shards: %w", err)
	}
	if b.inst.SnapshotShards != shards {
		b.inst.SnapshotShards = shards
	}
	return shards, nil
}

// shardMigration is one node's part in the migration.
type shardMigration struct {
	*Conn
	lease     migrationLease
	flushWait time.Duration
	// reached is called after each step, and ends the migration if it fails. Tests set it.
	reached func(step string) error

	joined   bool   // this node found the installation unsharded
	size     uint64 // of the bucket, in bytes
	stored   uint64 // records that this node has copied
	repaired bool   // a shard that differed was cleared once
}

func newShardMigration(c *Conn) *shardMigration {
	return &shardMigration{
		Conn: c, lease: migrationLease{conn: c, expiry: migrationLeaseExpiry}, flushWait: flushWait,
		reached: func(string) error { return nil },
	}
}

func (m *shardMigration) run(ctx context.Context) (shards int, err error) {
	var (
		failure  error
		failures int // since this node last copied a record
		giveUp   time.Time
	)
	for {
		inst, err := m.Installation(ctx)
		if err != nil {
			return 0, m.explain(errors.Join(failure, err))
		}
		if inst.SnapshotShards > 0 { // a failure does not matter if another node has finished
			if err := m.reached("record"); err != nil {
				return 0, err
			}
			return inst.SnapshotShards, m.cleanUp(ctx)
		}
		if failure != nil {
			failures++
			if failures == 1 {
				giveUp = time.Now().Add(m.cfg.Patience)
			}
			exhausted := failures >= migrationAttemptsMin && time.Now().After(giveUp)
			if !retriesMigration(failure) || exhausted {
				return 0, m.explain(failure)
			}
			m.log.Warn("retrying", "what", "migrate the snapshots", "err", failure)
		}
		m.joined = true
		stored := m.stored
		ran, err := m.lease.try(ctx, func() error { return m.attempt(ctx, inst.sharded()) })
		failure = err
		if m.stored > stored {
			failures = 0
		}
		if !ran && retry.Sleep(ctx, m.lease.expiry/leaseRenewals) != nil {
			return 0, context.Cause(ctx)
		}
	}
}

// retriesMigration reports whether another attempt may succeed.
func retriesMigration(err error) bool {
	return !lacksStorage(err) && (Passes(err) || errors.Is(err, ErrRecordChanged))
}

func lacksStorage(err error) bool {
	code, _ := jsclient.ErrorCode(err)
	return jsclient.AllPeersFull(err) || slices.Contains([]int{codeAccountFull, codeServerFull, codeStoreFailed, jsclient.CodeNoStorage}, code)
}

// explain adds the remedy. A server whose disk is full may just stop responding, so every
// failure names the space.
func (m *shardMigration) explain(err error) error {
	if !m.joined || errors.Is(err, context.Canceled) {
		return err
	}
	if lacksStorage(err) {
		err = fmt.Errorf("%w: %w", errShardsFull, err)
	}
	space := "free storage"
	if m.size > 0 {
		space = "up to " + formatBytes(m.size) + " of free storage"
	}
	return fmt.Errorf("%w; no snapshot is lost. The migration needs %s on each server for a copy of %s: check the disk, max_file_store and the account's limit, then start the node again to resume",
		err, space, subject.Unsharded.Stream(0))
}

// attempt performs every step but the deletion.
func (m *shardMigration) attempt(ctx context.Context, target *Installation) error {
	begun := time.Now()
	c := newShardCopy(m, target)
	for _, step := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"fence", m.fence},
		{"create", func(ctx context.Context) error { return m.createShards(ctx, target) }},
		{"copy", c.copy},
		{"verify", c.verify},
	} {
		if err := step.do(ctx); err != nil {
			return err
		}
		if err := m.reached(step.name); err != nil {
			return err
		}
	}
	if err := m.record(ctx); err != nil {
		return err
	}
	m.log.Info("the snapshots were migrated to shards", "records", c.total, "shards", target.SnapshotShards, "took", time.Since(begun).Round(time.Millisecond).String())
	return nil
}

func (m *shardMigration) fence(ctx context.Context) error {
	s, err := m.js.Stream(ctx, subject.Unsharded.Stream(0))
	if err != nil {
		return fmt.Errorf("look up the snapshots: %w", err)
	}
	info := s.CachedInfo()
	m.size = info.State.Bytes
	if info.Config.MaxMsgSize == FencedMessageSize {
		return nil
	}
	info.Config.MaxMsgSize = FencedMessageSize
	if _, err := m.js.UpdateStream(ctx, info.Config); err != nil {
		return fmt.Errorf("stop writes to %s: %w", info.Config.Name, err)
	}
	return nil
}

func (m *shardMigration) createShards(ctx context.Context, target *Installation) error {
	if err := m.ensureStreams(ctx, target.limited(stateConfigs(target)...)); err != nil {
		return err
	}
	m.balanceNewShards(ctx, target)
	return nil
}

func (m *shardMigration) record(ctx context.Context) error {
	_, err := m.updateInstallation(ctx, 0, func(have Installation) (Installation, error) {
		if have.SnapshotShards == 0 {
			have = *have.sharded()
		}
		return have, have.validate()
	})
	return err
}

// cleanUp deletes the bucket, with its files, and the lease.
func (m *shardMigration) cleanUp(ctx context.Context) error {
	old := subject.Unsharded.Stream(0)
	existing, err := m.Restoration().StreamNames(ctx)
	if err != nil {
		return err
	}
	if slices.Contains(existing, old) {
		if err := m.Restoration().DeleteStream(ctx, old); err != nil {
			return err
		}
		if err := m.reached("delete"); err != nil {
			return err
		}
	}
	if m.joined || slices.Contains(existing, old) {
		m.lease.remove(ctx)
	}
	return nil
}

// discardMigrationCopy deletes the second copy of the snapshots that an interrupted migration
// left, so that an erasure has one place to look. No node may run.
func (c *Conn) discardMigrationCopy(ctx context.Context, inst *Installation) error {
	existing, err := c.Restoration().StreamNames(ctx)
	old := subject.Unsharded.Stream(0)
	if err != nil || !slices.Contains(existing, old) {
		return err
	}
	if inst.SnapshotShards > 0 {
		return c.Restoration().DeleteStream(ctx, old)
	}
	if state, err := c.StreamState(ctx, old); err != nil || state.Messages == 0 { // see shardCopy.copy
		return err
	}
	for _, name := range stateStreams(inst.sharded()) {
		if slices.Contains(existing, name) {
			err = errors.Join(err, c.Restoration().DeleteStream(ctx, name))
		}
	}
	return err
}
