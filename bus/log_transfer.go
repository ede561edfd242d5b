package bus

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// AppendTransfer appends a batch of transfers to another partition's log, or to the sender's own, and retries
// until all are stored. They may be stored twice; the receiver deduplicates them.
func (b *Bus) AppendTransfer(t partition.AppendTransfer, done func(partition.TransferStored)) {
	bodies := append(make([][]byte, 0, 1+len(t.Following)), partition.EncodeTransfer(&t.Transfer))
	for i := range t.Following {
		bodies = append(bodies, partition.EncodeTransfer(&t.Following[i]))
	}
	stored := func() {
		done(partition.TransferStored{To: t.To, Position: t.Transfer.Position, Following: len(t.Following)})
	}
	b.retryAsync(sendTransfer, func(end func(error)) {
		b.rulesFirst(t, func(err error) {
			if err != nil {
				end(fmt.Errorf("%s: %w", subject.LogStream(t.To), err))
				return
			}
			end(nil)
			b.storeTransfers(subject.Log(t.To, subject.KindTransfers), bodies, stored)
		})
	})
}

// sendTransfer names the operation in log lines.
const sendTransfer = "send a transfer to another partition"

// storeTransfers stores transfers in order. After a failed batch it sends them singly, which also works with a
// nearly full log, and with one that does not allow batches.
func (b *Bus) storeTransfers(subj string, bodies [][]byte, done func()) {
	if len(bodies) == 1 {
		b.storeSingly(subj, bodies, done)
		return
	}
	b.client.Appends.StoreBatch(subj, bodies, func(err error) {
		switch {
		case b.ctx.Err() != nil:
		case err != nil:
			b.logDoubt(subj, len(bodies[0]), err)
			b.storeSingly(subj, bodies, done)
		default:
			done()
		}
	})
}

// storeSingly stores each transfer after the previous one is acknowledged.
func (b *Bus) storeSingly(subj string, bodies [][]byte, done func()) {
	if len(bodies) == 0 {
		done()
		return
	}
	b.retryAsync(sendTransfer, func(end func(error)) {
		b.store(b.client.Appends, &nats.Msg{Subject: subj, Data: bodies[0]}, func(outcome partition.Outcome, _ uint64) {
			if outcome != partition.Stored {
				end(fmt.Errorf("%s: not acknowledged", subj))
				return
			}
			end(nil)
			b.storeSingly(subj, bodies[1:], done)
		})
	})
}

// rulesFirst appends the revisions that a transfer's sender has and the target log lacks, because the
// transferred state refers to conditions that the receiver must know. The log's owner may append the same
// revisions, which is harmless. The checkpoint covers revisions that were purged, and so is read after the
// log.
func (b *Bus) rulesFirst(t partition.AppendTransfer, then func(error)) {
	known, ok := b.revisions.Load(t.To)
	hasRevision := ok && known.(uint64) >= t.Revision
	if hasRevision || t.Revision == 0 {
		then(nil)
		return
	}
	b.readLeader(subject.LogStream(t.To), subject.Log(t.To, subject.KindRules), func(data []byte, _ uint64, err error) {
		last := uint64(0)
		if err == nil && data != nil {
			last, err = partition.DecodeRules(data)
		}
		if err != nil {
			then(err)
			return
		}
		b.loadCheckpoint(t.To, func(c *partition.Checkpoint, _ uint64, err error) {
			if err != nil {
				then(err)
				return
			}
			if c != nil {
				last = max(last, c.Revision)
			}
			b.appendUpTo(t, last, last+1, then)
		})
	})
}

// appendUpTo appends the revisions after last, of which next is presumably the first.
func (b *Bus) appendUpTo(t partition.AppendTransfer, last, next uint64, then func(error)) {
	if last >= t.Revision {
		b.revisions.Store(t.To, last)
		then(nil)
		return
	}
	b.AppendRules(t.To, partition.AppendRules{Revision: next, Skips: next - last - 1, Keep: t.Keep}, func(in partition.RulesAppended) {
		switch {
		case in.Successor > next:
			b.appendUpTo(t, last, in.Successor, then)
		case in.Outcome == partition.Stored:
			b.appendUpTo(t, next, next+1, then)
		default:
			then(fmt.Errorf("revision %d: not acknowledged", next))
		}
	})
}

// Transfers calls each for the transfers in a partition's log, with their sequences.
func (c *Conn) Transfers(ctx context.Context, p int, each func(seq uint64, t *partition.Transfer)) error {
	_, err := c.client.FindAll(ctx, subject.LogStream(p), []string{subject.Log(p, subject.KindTransfers)}, func(m *nats.Msg, meta jsclient.Metadata) bool {
		if t, err := partition.DecodeTransfer(m.Data); err == nil { // else the owner rejects it
			each(meta.Seq, t)
		}
		return false
	})
	return err
}
