package bus

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nuid"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/rules/membership"
)

// A partition's backfills are stored in its snapshot shard, as <prefix>=backfill.<revision>.<name>. Readers of
// snapshots ignore such subjects like those of parts, and no encoded key contains "=".
const backfillToken = "=backfill."

func (b *Bus) backfillPrefix(p int) string { return b.inst.Snapshots().Prefix(p) + backfillToken }

func (b *Bus) backfillSubject(p int, revision uint64, name string) string {
	return b.backfillPrefix(p) + strconv.FormatUint(revision, 10) + "." + name
}

// backfillRecordOf returns the revision and the name of the backfill record on a subject. It reports false for any
// other subject, such as that of a record's part.
func backfillRecordOf(subj string) (revision uint64, name string, ok bool) {
	_, rest, found := strings.Cut(subj, "."+backfillToken)
	if !found {
		return 0, "", false
	}
	number, name, _ := strings.Cut(rest, ".")
	revision, err := strconv.ParseUint(number, 10, 64)
	return revision, name, err == nil && !strings.Contains(name, ".")
}

// ReadBackfill reads a record of a stored backfill.
func (b *Bus) ReadBackfill(p int, r partition.ReadBackfill, done func(partition.BackfillResponse)) {
	in := partition.BackfillResponse{ID: r.ID}
	b.retryInBackground("read a stored backfill", func(ctx context.Context) (err error) {
		in.Data, _, err = b.readBackfill(ctx, p, b.backfillSubject(p, r.Revision, r.Name))
		return err
	}, func() { done(in) }, "partition", p)
}

// deletedRecord replaces a record until its backfill is purged. An empty message would interrupt the consumers of
// other accounts.
const deletedRecord = "-"

func (b *Bus) readBackfill(ctx context.Context, p int, subj string) (data []byte, seq uint64, err error) {
	data, seq, err = b.recordWait(ctx, b.inst.Snapshots().Stream(p), subj)
	if string(data) == deletedRecord {
		data = nil
	}
	return data, seq, err
}

// backfillFillMax is the fraction of a shard's size limit up to which backfills are stored. The rest is left to
// snapshots, without which live evaluation would stop.
const backfillFillMax = 0.9

func (b *Bus) checkBackfillRoom(ctx context.Context, p int) error {
	shard, err := b.js.Stream(ctx, b.inst.Snapshots().Stream(p))
	if err != nil {
		return err
	}
	if info := shard.CachedInfo(); info.Config.MaxBytes > 0 && float64(info.State.Bytes) > backfillFillMax*float64(info.Config.MaxBytes) {
		return fmt.Errorf("%s is nearly full: raise its size limit, or roll the change back", info.Config.Name)
	}
	return nil
}

// SaveBackfill stores records of a backfill, one after another. It waits while the shard is nearly full.
func (b *Bus) SaveBackfill(p int, s partition.SaveBackfill, done func(partition.BackfillResponse)) {
	b.retryInBackground("store a backfill", func(ctx context.Context) error {
		if err := b.checkBackfillRoom(ctx, p); err != nil {
			if c, _ := b.Checkpoint(ctx, p); c != nil && c.Revision >= s.Revision {
				return nil // it was rolled back, or is done
			}
			return err
		}
		for ; len(s.Records) > 0; s.Records = s.Records[1:] {
			r := s.Records[0]
			replace := func(stored []byte) ([]byte, bool) { return r.Data, r.Replaces(stored) }
			if err := b.updateBackfill(ctx, p, b.backfillSubject(p, s.Revision, r.Name), replace); err != nil {
				return err
			}
		}
		return nil
	}, func() { done(partition.BackfillResponse{ID: s.ID}) }, "partition", p)
}

// updateBackfill replaces a record by compare-and-set, unless update leaves it as it is.
func (b *Bus) updateBackfill(ctx context.Context, p int, subj string, update func(stored []byte) (data []byte, changed bool)) error {
	for {
		stored, seq, err := b.readBackfill(ctx, p, subj)
		if err != nil {
			return err
		}
		data, changed := update(stored)
		if !changed {
			return nil
		}
		if len(data) == 0 {
			data = []byte(deletedRecord)
		}
		outcome, err := jsclient.Await(ctx, func(done func(partition.Outcome, error)) {
			record := &partition.SaveSnapshot{Data: data, Revision: seq}
			saved := func(outcome partition.Outcome, _ uint64) { done(outcome, nil) }
			if size := int(b.nc.MaxPayload()) - snapshotHeadersMax; size > 0 && len(data) > size {
				b.saveInParts(p, subj, nuid.Next(), record, size, saved)
			} else {
				b.saveWhole(p, subj, record, saved)
			}
		})
		if err != nil || outcome == partition.Stored {
			return err
		}
		if outcome == partition.Doubt {
			return fmt.Errorf("%s: not acknowledged", subj)
		}
	}
}

// eraseBackfills removes the erased keys' states from p's stored backfills.
func (b *Bus) eraseBackfills(ctx context.Context, p int, batch erasureBatch) error {
	subjects, err := b.client.Subjects(ctx, b.inst.Snapshots().Stream(p), b.backfillPrefix(p)+"*.*")
	erased := func(key membership.UserKey, seq uint64) bool {
		return batch.covers(key, func(at membership.Position) bool { return seq <= at.Seq })
	}
	for i := 0; err == nil && i < len(subjects); i++ {
		_, name, _ := backfillRecordOf(subjects[i])
		err = b.updateBackfill(ctx, p, subjects[i], func(stored []byte) ([]byte, bool) {
			return partition.BackfillRecord{Name: name, Data: stored}.Without(erased)
		})
	}
	return err
}

// purgeBackfills deletes p's backfills up to the revision of its stored checkpoint.
func (b *Bus) purgeBackfills(ctx context.Context, p int, upTo uint64) {
	stream := b.inst.Snapshots().Stream(p)
	subjects, err := b.client.Subjects(ctx, stream, b.backfillPrefix(p)+">")
	purged := make(map[uint64]bool)
	for i := 0; err == nil && i < len(subjects); i++ {
		if revision, _, _ := backfillRecordOf(subjects[i]); revision <= upTo && !purged[revision] {
			purged[revision] = true
			_, err = b.client.Purge(ctx, stream, b.backfillSubject(p, revision, ">"), 0)
		}
	}
	if err != nil && ctx.Err() == nil {
		b.log.Warn("could not delete a finished backfill; will retry", "partition", p, "err", err)
	}
}
