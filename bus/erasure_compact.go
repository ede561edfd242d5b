package bus

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// A server compacts a file only when less than half of it is live, and never compacts the file that it is
// writing. An erased user's earlier snapshots would stay on disk until their neighbours changed. So an erasure marks
// its shard, and a compaction cleans the marked shards up to a new boundary. It also rewrites the other streams that
// name keys. That work grows with the installation, so a large one does it once for a day's erasures.

const (
	// erasedKey is in the installation's bucket from an erasure until its old copies have left the disk. In a
	// sharded installation, a dot and the shard follow. Its value may be the time of an earlier erasure that still waits.
	erasedKey = "erased"
	// compactionKind and requestKey name the record that requests a compaction now. Operators can store it.
	compactionKind, requestKey = "compaction", "request"

	// promptSnapshotsMax is the number of snapshots up to which an installation compacts after each erasure.
	promptSnapshotsMax = 10_000
	// compactionWithin is the time after an erasure by which its compaction should have ended. It begins an hour earlier.
	compactionWithin = 24 * time.Hour
	compactionDelay  = compactionWithin - time.Hour
	// compactionPoll is how often the requester looks whether a compaction has ended.
	compactionPoll = 200 * time.Millisecond
	// checkpointWaitMax bounds the wait for checkpoints to drop finished erasures.
	checkpointWaitMax = 10 * time.Second
)

var errSearchDue = errors.New("the search for data that a crash has restored is not done")

// Compaction is the pending removal of erased users' old copies from the servers' files. It is zero if none is pending.
type Compaction struct {
	Since time.Time // when the oldest erasure that waits for it was made, at the earliest
	Due   time.Time // when it begins, if a node runs
	// Overdue says that it should have ended by now.
	Overdue bool
}

// PendingCompaction returns when the old copies of erased data will be removed.
func (c *Conn) PendingCompaction(ctx context.Context) (Compaction, error) {
	pending, err := c.scheduledCompaction(ctx)
	if err != nil || pending.Due.IsZero() {
		return Compaction{}, err
	}
	request, err := c.compactionRequest(ctx)
	if request.Data != nil && request.Time.Before(pending.Due) {
		pending.Due = request.Time
	}
	pending.Overdue = c.Now().Sub(pending.Since) > compactionWithin
	return pending, err
}

// Compact has the nodes remove the old copies of all confirmed erasures now, and waits until they have. The request
// is stored, so it outlasts ctx and the nodes.
func (c *Conn) Compact(ctx context.Context) error {
	if err := c.Records(compactionKind).Put(ctx, requestKey, []byte("true")); err != nil {
		return err
	}
	for {
		request, err := retried(ctx, c, "wait for the compaction", func() (Record, error) { return c.compactionRequest(ctx) })
		if err != nil || request.Data == nil {
			return err
		}
		if err := retry.Sleep(ctx, compactionPoll); err != nil {
			return err
		}
	}
}

func (c *Conn) compactionRequest(ctx context.Context) (Record, error) {
	return c.Records(compactionKind).Get(ctx, requestKey)
}

// scheduledCompaction is [Conn.PendingCompaction] without regard to a request.
func (c *Conn) scheduledCompaction(ctx context.Context) (Compaction, error) {
	marks, err := c.erasureMarks(ctx)
	if err != nil || len(marks) == 0 {
		return Compaction{}, err
	}
	since := waitingSince(slices.MinFunc(marks, func(a, b *jsclient.Message) int { return waitingSince(a).Compare(waitingSince(b)) }))
	inst, err := c.Installation(ctx)
	if err != nil {
		return Compaction{}, err
	}
	var snapshots uint64
	for _, stream := range inst.Snapshots().Streams() {
		state, err := c.client.StreamState(ctx, stream)
		if err != nil {
			return Compaction{}, err
		}
		snapshots += state.Messages
	}
	if snapshots <= promptSnapshotsMax {
		return Compaction{Since: since, Due: since}, nil
	}
	return Compaction{Since: since, Due: since.Add(compactionDelay)}, nil
}

// waitingSince returns the time of the oldest erasure that a mark stands for.
func waitingSince(mark *jsclient.Message) time.Time {
	since, err := time.Parse(time.RFC3339Nano, string(mark.Data))
	if err != nil {
		return mark.Time
	}
	return since
}

func markValue(since time.Time) []byte { return since.UTC().AppendFormat(nil, time.RFC3339Nano) }

// markErased requests a compaction of a partition's shard. A new mark keeps the time of the one that it replaces, or
// steady erasures would put the compaction off for ever.
func (b *Bus) markErased(ctx context.Context, p int) error {
	mark := &nats.Msg{Subject: b.erasedSubject(p), Data: []byte("true")}
	earlier, err := b.client.Get(ctx, bucketStream(subject.BucketInstallation), jsclient.Query{Last: mark.Subject})
	if err != nil {
		return err
	}
	if earlier != nil {
		mark.Data = markValue(waitingSince(earlier))
	}
	return b.storeWithRetry(ctx, mark)
}

func (b *Bus) erasedSubject(p int) string {
	key := erasedKey
	if layout := b.inst.Snapshots(); layout != subject.Unsharded {
		key += "." + strconv.Itoa(layout.Shard(p))
	}
	return bucketSubject(subject.BucketInstallation, key)
}

// erasureMarks returns the marks of erasures whose old copies may still be on disk. One from before the
// migration names no shard, and needs none: only current records were copied.
func (c *Conn) erasureMarks(ctx context.Context) (marks []*jsclient.Message, err error) {
	for _, filter := range []string{erasedKey, erasedKey + ".*"} {
		err := c.eachRecord(ctx, subject.BucketInstallation, filter, func(m *jsclient.Message) error {
			marks = append(marks, m)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return marks, nil
}

// isMarked reports whether one of the marks is a shard's.
func (b *Bus) isMarked(marks []*jsclient.Message, shard int) bool {
	return slices.ContainsFunc(marks, func(m *jsclient.Message) bool { return m.Subject == b.erasedSubject(shard) })
}

// compactAfterErasure cleans the marked shards. The marks stay while a search for leftovers is due, because
// they tell it where to look.
func (b *Bus) compactAfterErasure(ctx context.Context, finished finishedErasures) error {
	begun := b.Now()
	marks, err := b.erasureMarks(ctx)
	if err != nil || len(marks) == 0 {
		return err
	}
	indexed := []string{subject.StreamTransitions, subject.StreamStrays}
	var cleanings []*cleaning
	for shard, stream := range b.inst.Snapshots().Streams() {
		if !b.isMarked(marks, shard) {
			continue
		}
		c, err := b.newFullCleaning(ctx, shard)
		if err != nil {
			return err
		}
		cleanings = append(cleanings, c)
		indexed = append(indexed, stream)
	}
	if err := b.clean(ctx, cleanings); err != nil {
		return err
	}
	if err := b.rewriteKeyedRecords(ctx); err != nil {
		return err
	}
	remains := b.inst.Replicas > 1 // copies may remain in the servers' Raft logs
	for _, keyed := range indexed {
		dropped, err := b.dropIndex(ctx, keyed)
		if err != nil {
			return err
		}
		remains = remains || !dropped
	}
	if finished.searched.IsZero() || finished.reconnects != b.nc.Stats().Reconnects {
		return errSearchDue
	}
	return b.finishCompaction(ctx, marks, remains, begun)
}

// rewriteKeyedRecords rewrites the state of syncs and the checkpoints, whose earlier versions name erased keys.
func (b *Bus) rewriteKeyedRecords(ctx context.Context) error {
	if b.inst.Snapshots() != subject.Unsharded {
		if err := b.rewriteRecords(ctx, subject.StreamSyncState, subject.SyncStatePrefix); err != nil {
			return err
		}
	}
	if err := b.awaitCleanCheckpoints(ctx); err != nil {
		return err
	}
	return b.rewriteRecords(ctx, bucketStream(subject.BucketCheckpoints), bucketSubject(subject.BucketCheckpoints, ""))
}

// finishCompaction removes the marks that a compaction has covered, and logs what is left on disk. A later mark
// stays, and waits from the compaction's beginning.
func (b *Bus) finishCompaction(ctx context.Context, marks []*jsclient.Message, inRaftLogs bool, begun time.Time) error {
	for _, mark := range marks {
		if _, err := b.client.Purge(ctx, bucketStream(subject.BucketInstallation), mark.Subject, mark.Seq+1); err != nil {
			return err
		}
	}
	later, err := b.erasureMarks(ctx)
	if err != nil {
		return err
	}
	for _, mark := range later {
		if !waitingSince(mark).Before(begun) {
			continue
		}
		if err := b.storeWithRetry(ctx, jsclient.Expecting(mark.Subject, markValue(begun), mark.Seq)); err != nil {
			return err
		}
	}
	const (
		removed = "old copies of erased data were removed from the files of snapshots, checkpoints and syncs; "
		remains = "events and transitions that had been purged or trimmed before the erasure stay readable until NATS drops their files"
	)
	log := b.log.With("took", b.Now().Sub(begun).Round(time.Millisecond).String())
	switch {
	case len(later) > 0:
		log.Info("compacted after erasures; old copies of erased data remain for those that finished meanwhile, until the next pass")
	case inRaftLogs:
		log.Info(removed + "the servers' replication logs and indexes follow at their next compaction, usually within minutes; " + remains)
	default:
		log.Info(removed + remains)
	}
	return nil
}

// dropIndex makes the server delete its on-disk index of a stream's subjects, which contain keys. The server
// rewrites that index only every two to three minutes, and above a million subjects only at shutdown. A purge
// below the first message deletes it and changes nothing else, unless that message has sequence 1.
func (b *Bus) dropIndex(ctx context.Context, stream string) (dropped bool, err error) {
	for purged := uint64(0); ; {
		state, err := b.client.StreamState(ctx, stream)
		if err != nil || state.First <= 1 { // a purge below 0 would remove everything
			return state.Last == 0, err
		}
		if state.First == purged { // so it was the same during the purge: it never decreases
			return true, nil
		}
		purged = state.First
		if _, err := b.client.Purge(ctx, stream, "", purged); err != nil {
			return false, err
		}
	}
}

// awaitCleanCheckpoints waits until no checkpoint lists an erasure, which includes its key. Owners remove the
// finished ones. It gives up after checkpointWaitMax, because new erasures may keep arriving.
func (b *Bus) awaitCleanCheckpoints(ctx context.Context) error {
	for end := time.Now().Add(checkpointWaitMax); time.Now().Before(end); {
		listed := false
		for p := range b.inst.Partitions {
			c, err := b.Checkpoint(ctx, p)
			if err != nil {
				return err
			}
			if c != nil && len(c.Erasing) > 0 {
				listed = true
			}
		}
		if !listed {
			return nil
		}
		if err := retry.Sleep(ctx, jsclient.BackoffMin); err != nil {
			return err
		}
	}
	return nil
}
