package bus

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/retry"
)

// A server compacts a file only when less than half of it is live, and never compacts the file that it is
// writing. An erased user's earlier snapshots would stay on disk until their neighbours changed. So after an
// erasure all records of the shard are rewritten. Their old files are then empty, and the server deletes
// them.

const (
	// erasedKey is in the installation's bucket from an erasure until its old copies have left the disk. In a
	// sharded installation, a dot and the shard follow.
	erasedKey = "erased"
	// fillKey is a padding record, which fills a file so that the server starts another.
	fillKey = "=fill"
	// fileMax is the largest file that the server writes for a bucket, in bytes.
	fileMax = 8 << 20
	fillMax = 1 << 20
	// rewriteBatchMax and rewriteBytesMax bound the writes of a rewrite that are in flight, so that saves do
	// not queue behind them.
	rewriteBatchMax = 128
	rewriteBytesMax = 1 << 20
	// compactEvery is how often a node checks for new erasures.
	compactEvery = 2 * time.Second
	// compactRest is the pause after a compaction, as a multiple of its duration, so that many erasures do
	// not keep the servers busy.
	compactRest = 20
	// searchWaitMax bounds the wait for erasures in progress, which one compaction can then cover too.
	searchWaitMax = 10 * time.Minute
	// checkpointWaitMax bounds the wait for checkpoints to drop finished erasures.
	checkpointWaitMax = 10 * time.Second
)

// markErased requests a compaction of a partition's shard.
func (b *Bus) markErased(ctx context.Context, p int) error {
	return b.storeWithRetry(ctx, &nats.Msg{Subject: b.erasedSubject(p), Data: []byte("true")})
}

// markOldShards requests a compaction of the shards that have had none since an instant. Otherwise a crash could
// restore a snapshot that an expired one had replaced. Without the expired exits, it would publish its entries again.
func (b *Bus) markOldShards(ctx context.Context, before time.Time) error {
	layout := b.inst.Snapshots()
	for shard, stream := range layout.Streams() {
		first, err := b.getMessageWait(ctx, stream, getQuery{Seq: 1, Next: layout.ShardPrefix(shard) + ">"})
		if err == nil && first != nil && first.Time.Before(before) {
			err = b.markErased(ctx, shard)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *Bus) erasedSubject(p int) string {
	key := erasedKey
	if layout := b.inst.Snapshots(); layout != subject.Unsharded {
		key += "." + strconv.Itoa(layout.Shard(p))
	}
	return bucketSubject(subject.BucketInstallation, key)
}

// runCompactions compacts the streams after erasures whenever responsible reports true, until ctx ends.
func (b *Bus) runCompactions(ctx context.Context, stoppedServer string, responsible func() bool) {
	var finished finishedErasures
	for pause := compactEvery; retry.Sleep(ctx, pause) == nil; {
		if !responsible() {
			finished = finishedErasures{}
		} else if err := b.finishErasuresIfDue(ctx, stoppedServer, &finished); err != nil && ctx.Err() == nil {
			b.logRetry(1, err, "finish erasures")
		}
		for waited := time.Duration(0); b.searches.Load() > 0 && waited < searchWaitMax; waited += compactEvery {
			if retry.Sleep(ctx, compactEvery) != nil {
				return
			}
		}
		begun := time.Now()
		if responsible() {
			if err := b.compactAfterErasure(ctx, finished); err != nil && ctx.Err() == nil {
				b.logRetry(1, err, "remove old copies of erased data")
			}
		}
		pause = max(compactEvery, compactRest*time.Since(begun))
	}
}

// erasureMarks returns the marks of erasures whose old copies may still be on disk. One from before the
// migration names no shard, and needs none: only current records were copied.
func (b *Bus) erasureMarks(ctx context.Context) (marks []*storedMessage, err error) {
	for _, filter := range []string{erasedKey, erasedKey + ".*"} {
		err := b.eachRecord(ctx, subject.BucketInstallation, filter, func(m *storedMessage) error {
			marks = append(marks, m)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return marks, nil
}

// compactAfterErasure rewrites the marked shards. The marks stay while a search for leftovers is due, because
// they tell it where to look.
func (b *Bus) compactAfterErasure(ctx context.Context, finished finishedErasures) error {
	marks, err := b.erasureMarks(ctx)
	if err != nil || len(marks) == 0 {
		return err
	}
	begun, layout := time.Now(), b.inst.Snapshots()
	indexed := []string{subject.StreamTransitions, subject.StreamStrays}
	for shard, stream := range layout.Streams() {
		if !slices.ContainsFunc(marks, func(m *storedMessage) bool { return m.Subject == b.erasedSubject(shard) }) {
			continue
		}
		if err := b.rewriteRecords(ctx, stream, layout.ShardPrefix(shard), 2); err != nil {
			return err
		}
		indexed = append(indexed, stream)
	}
	if layout != subject.Unsharded {
		if err := b.rewriteRecords(ctx, subject.StreamSyncState, subject.SyncStatePrefix, 2); err != nil {
			return err
		}
	}
	if err := b.awaitCleanCheckpoints(ctx); err != nil {
		return err
	}
	if err := b.rewriteRecords(ctx, bucketStream(subject.BucketCheckpoints), bucketSubject(subject.BucketCheckpoints, ""), 1); err != nil {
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
		return nil
	}
	return b.finishCompaction(ctx, marks, remains, time.Since(begun))
}

// finishCompaction removes the marks that a compaction has covered, and logs what is left on disk.
func (b *Bus) finishCompaction(ctx context.Context, marks []*storedMessage, inRaftLogs bool, took time.Duration) error {
	for _, mark := range marks { // a later mark stays
		if _, err := b.purge(ctx, bucketStream(subject.BucketInstallation), mark.Subject, mark.Seq+1); err != nil {
			return err
		}
	}
	later, err := b.erasureMarks(ctx)
	switch log := b.log.With("took", took.Round(time.Millisecond).String()); {
	case err != nil:
		return err
	case len(later) > 0:
		log.Info("compacted after erasures; old copies of erased data remain for those that finished meanwhile, until the next pass")
	case inRaftLogs:
		log.Info("old copies of erased data were removed from the streams; the servers' replication logs follow at their next compaction, usually within minutes")
	default:
		log.Info("old copies of erased data were removed from disk")
	}
	return nil
}

// dropIndex makes the server delete its on-disk index of a stream's subjects, which contain keys. The server
// rewrites that index only every two to three minutes, and above a million subjects only at shutdown. A purge
// below the first message deletes it and changes nothing else, unless that message has sequence 1.
func (b *Bus) dropIndex(ctx context.Context, stream string) (dropped bool, err error) {
	for purged := uint64(0); ; {
		state, err := b.streamState(ctx, stream)
		if err != nil || state.First <= 1 { // a purge below 0 would remove everything
			return state.Last == 0, err
		}
		if state.First == purged { // so it was the same during the purge: it never decreases
			return true, nil
		}
		purged = state.First
		if _, err := b.purge(ctx, stream, "", purged); err != nil {
			return false, err
		}
	}
}

// rewriteRecords rewrites a stream's records, except those that are replaced meanwhile. A record's subject
// has that many tokens after prefix; longer ones belong to parts.
//
// It reads with one unfiltered consumer, in the order of the files. For a request with a wildcard, the server
// walks the stream's whole subject index.
func (b *Bus) rewriteRecords(ctx context.Context, stream, prefix string, tokens int) error {
	state, err := b.streamState(ctx, stream)
	if err != nil || state.Last == 0 { // it never had a record
		return err
	}
	if err := b.beginFile(ctx, stream, prefix); err != nil {
		return err
	}
	if state, err = b.streamState(ctx, stream); err != nil {
		return err
	}
	r := rewriter{bus: b, stream: stream, dots: strings.Count(prefix, ".") + tokens - 1, end: state.Last}
	err = b.readThrough(ctx, stream, r.end, func(m *nats.Msg, meta metadata) error { return r.add(ctx, m, meta.seq) })
	if err != nil {
		return fmt.Errorf("rewrite %s: %w", stream, err)
	}
	return r.flush(ctx)
}

// rewriter stores a stream's records again, in batches.
type rewriter struct {
	bus    *Bus
	stream string
	dots   int    // in the subject of a record
	end    uint64 // the stream's last sequence when the rewrite began
	batch  []*nats.Msg
	bytes  int // of the batch's data
}

// add rewrites a message that was read at seq, now or with its batch.
func (r *rewriter) add(ctx context.Context, m *nats.Msg, seq uint64) error {
	_, _, backfill := backfillRecordOf(m.Subject)
	switch {
	case strings.Count(m.Subject, ".") != r.dots && !backfill || m.Header.Get(headerOperation) != "":
		return nil
	case m.Header.Get(headerParts) != "":
		return r.bus.rewriteWithParts(ctx, r.stream, messageRef{m.Subject, seq}, r.end)
	}
	again := expecting(m.Subject, m.Data, seq)
	for name, values := range m.Header {
		if name != nats.ExpectedLastSubjSeqHdr && name != nats.ExpectedLastSeqHdr { // the migration sets the latter
			again.Header[name] = values
		}
	}
	r.batch, r.bytes = append(r.batch, again), r.bytes+len(m.Data)
	if len(r.batch) < rewriteBatchMax && r.bytes < rewriteBytesMax {
		return nil
	}
	return r.flush(ctx)
}

// flush stores the batch. A refusal counts as success: the record was replaced or deleted.
func (r *rewriter) flush(ctx context.Context) error {
	batch := r.batch
	r.batch, r.bytes = nil, 0
	return r.bus.storeAll(ctx, &r.bus.limiters.snapshots, batch)
}

// rewriteWithParts saves a large snapshot again and removes its old parts, which are at or before last. One
// part can keep the server from ever compacting its file, especially a compressed one.
func (b *Bus) rewriteWithParts(ctx context.Context, stream string, at messageRef, last uint64) error {
	data, seq, err := b.recordWait(ctx, stream, at.subject)
	if err != nil || seq != at.seq { // the writer that replaced it removes its parts
		return err
	}
	shard := slices.Index(b.inst.Snapshots().Streams(), stream) // stands in for the partition
	if shard < 0 {
		return fmt.Errorf("%s has parts, but is not a snapshot", at.subject)
	}
	id, saved := nuid.Next(), make(chan partition.Outcome, 1)
	size := min(len(data), int(b.nc.MaxPayload())-snapshotHeadersMax)
	b.saveInParts(shard, at.subject, id,
		&partition.SaveSnapshot{Data: data, Revision: seq}, size, func(outcome partition.Outcome, _ uint64) { saved <- outcome })
	select {
	case outcome := <-saved:
		if outcome == partition.Doubt {
			return fmt.Errorf("%s: the snapshot was not acknowledged", at.subject)
		}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return b.purgeUnusedParts(ctx, stream, at.subject, id, last)
}

// purgeUnusedParts removes the parts at or before last if the record names those of id, and
// otherwise those of id. A refusal does not tell which: it may answer a repeated request.
func (b *Bus) purgeUnusedParts(ctx context.Context, stream, subj, id string, last uint64) error {
	m, err := b.getMessageWait(ctx, stream, getQuery{Last: subj})
	var header nats.Header
	if err == nil && m != nil {
		header, err = m.header()
	}
	switch {
	case err != nil:
	case strings.HasPrefix(header.Get(headerParts), id+" "):
		_, err = b.purge(ctx, stream, subj+".>", last+1)
	default:
		_, err = b.purge(ctx, stream, subj+"."+id+".>", 0)
	}
	return err
}

// beginFile makes the server start a new file for the stream.
func (b *Bus) beginFile(ctx context.Context, stream, prefix string) error {
	padding := &nats.Msg{
		Subject: prefix + fillKey,
		Data:    make([]byte, max(1, min(fillMax, int(b.nc.MaxPayload())-snapshotHeadersMax))),
	}
	for range fileMax/len(padding.Data) + 1 {
		if err := b.storeWithRetry(ctx, padding); err != nil {
			return err
		}
	}
	_, err := b.purge(ctx, stream, padding.Subject, 0)
	return err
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
			listed = listed || c != nil && len(c.Erasing) > 0
		}
		if !listed {
			return nil
		}
		if err := retry.Sleep(ctx, backoffMin); err != nil {
			return err
		}
	}
	return nil
}
