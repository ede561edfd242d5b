package bus

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/wire/snapshotparts"
)

// rewriteBatchMax and rewriteBytesMax bound the writes of a rewrite that are in flight, so that saves do not queue
// behind them.
const (
	rewriteBatchMax = 128
	rewriteBytesMax = 1 << 20
)

// rewriter stores records again at the end of their stream, in batches.
type rewriter struct {
	bus   *Bus
	batch []*nats.Msg
	bytes int // of the batch's data
}

// add rewrites a message that was read at seq, now or with its batch.
func (r *rewriter) add(ctx context.Context, m *nats.Msg, seq uint64) error {
	again := jsclient.Expecting(m.Subject, m.Data, seq)
	for name, values := range m.Header {
		if !isWriteCondition(name) {
			again.Header[name] = values
		}
	}
	r.batch = append(r.batch, again)
	r.bytes += len(m.Data)
	if len(r.batch) < rewriteBatchMax && r.bytes < rewriteBytesMax {
		return nil
	}
	return r.flush(ctx)
}

// isWriteCondition reports whether a header decided if its message was stored. On a copy, it could make the server
// refuse the write, or drop it as a duplicate.
func isWriteCondition(header string) bool {
	return header == nats.MsgIdHdr || strings.HasPrefix(header, "Nats-Expected-")
}

// flush stores the batch. A refusal counts as success: the record was replaced or deleted.
func (r *rewriter) flush(ctx context.Context) error {
	batch := r.batch
	r.batch, r.bytes = nil, 0
	return r.bus.storeAll(ctx, r.bus.client.Snapshots, batch)
}

// rewriteRecords moves all records of a stream without parts or expiry to new files. The server then deletes the
// old ones.
func (b *Bus) rewriteRecords(ctx context.Context, stream, prefix string) error {
	state, err := b.client.StreamState(ctx, stream)
	if err != nil || state.Last == 0 { // it never had a record
		return err
	}
	upTo, err := b.beginFile(ctx, stream, prefix)
	if err != nil {
		return err
	}
	r := rewriter{bus: b}
	err = b.client.ScanTo(ctx, stream, upTo.End, func(m *nats.Msg, meta jsclient.Metadata) error {
		if isPadding(m.Subject) {
			return nil
		}
		return r.add(ctx, m, meta.Seq)
	})
	if err != nil {
		return fmt.Errorf("rewrite %s: %w", stream, err)
	}
	return r.flush(ctx)
}

// parsePart returns the subject of the record to which a part belongs, and the id of its save.
func (b *Bus) parsePart(subj string) (record, id string, ok bool) {
	unnumbered := subj[:max(0, strings.LastIndexByte(subj, '.'))]
	dot := strings.LastIndexByte(unnumbered, '.')
	if dot < 0 {
		return "", "", false
	}
	record, id = unnumbered[:dot], unnumbered[dot+1:]
	_, isSnapshot := b.inst.Snapshots().Key(record)
	_, name, isBackfill := backfillRecordOf(record)
	return record, id, isSnapshot || (isBackfill && name != "")
}

// namesParts reports whether a record's header names the parts of a save.
func namesParts(header nats.Header, id string) bool {
	return snapshotparts.Of(header).ID == id
}

// rewriteWithParts saves a large record again and removes its old parts, which are at or before last. A copied part
// would follow its record, where the purge of the next save or of an erasure would miss it.
func (b *Bus) rewriteWithParts(ctx context.Context, shard int, at messageRef, last uint64) error {
	stream, subj := b.inst.Snapshots().Stream(shard), at.subject
	data, seq, err := b.recordWait(ctx, stream, subj)
	if err != nil || seq != at.seq { // the writer that replaced it removes its parts
		return err
	}
	id, saved := nuid.Next(), make(chan partition.Outcome, 1)
	size := min(len(data), int(b.nc.MaxPayload())-snapshotHeadersMax)
	b.saveInParts(shard, subj, id,
		&partition.SaveSnapshot{Data: data, Revision: seq}, size, func(outcome partition.Outcome, _ uint64) { saved <- outcome })
	select {
	case outcome := <-saved:
		if outcome == partition.Doubt {
			return fmt.Errorf("%s: the snapshot was not acknowledged", subj)
		}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return b.purgeUnusedParts(ctx, stream, subj, id, last)
}

// purgeUnusedParts removes the parts at or before last if the record names those of id, and
// otherwise those of id. A refusal does not tell which: it may answer a repeated request.
func (b *Bus) purgeUnusedParts(ctx context.Context, stream, subj, id string, last uint64) error {
	m, err := b.client.Get(ctx, stream, jsclient.Query{Last: subj})
	var header nats.Header
	if err == nil && m != nil {
		header, err = m.Header()
	}
	switch {
	case err != nil:
	case namesParts(header, id):
		_, err = b.client.Purge(ctx, stream, subj+".>", last+1)
	default:
		_, err = b.client.Purge(ctx, stream, subj+"."+id+".>", 0)
	}
	return err
}
