package bus

import (
	"context"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/rules"
)

const (
	// rejectedHeadersMax is the space reserved for a rejected message's headers. The detail is truncated to
	// half of it.
	rejectedHeadersMax = 4096
	// headerTruncated holds the original length in bytes of a truncated payload.
	headerTruncated = "Usher-Truncated"
)

// AppendTick appends a tick to p's log.
func (b *Bus) AppendTick(p int, t partition.AppendTick, done func(partition.TickAppended)) {
	m := &nats.Msg{Subject: subject.Log(p, subject.KindTick), Data: partition.EncodeTick(t)}
	b.store(b.client.Appends, m, func(outcome partition.Outcome, _ uint64) {
		done(partition.TickAppended{Place: t.Place, Outcome: outcome})
	})
}

// AppendRules appends a revision, with the digest of its manifest, to p's log. It refuses one that the logs
// skip.
func (b *Bus) AppendRules(p int, r partition.AppendRules, done func(partition.RulesAppended)) {
	if r.Together && b.inst.Partitions > 1 {
		b.appendTogether(p, r, done)
		return
	}
	b.start(func() {
		manifest, err := b.sets.manifest(b.ctx, r.Revision)
		next := r.Revision
		if err == nil && next > 0 {
			next, err = b.sets.defs.finalSuccessor(b.ctx, r.Revision-r.Skips-1)
		}
		if err != nil {
			if b.awaitRetry(1, err, "append a revision", "partition", p, "revision", r.Revision) {
				done(partition.RulesAppended{Revision: r.Revision, Outcome: partition.Doubt})
			}
			return
		}
		if next != r.Revision {
			done(partition.RulesAppended{Revision: r.Revision, Outcome: partition.Refused, Successor: next})
			return
		}
		r.Defined, r.Fixed = manifest.storedAt, manifest.fixesReach()
		r.Sessions = manifest.sessions.In(p, b.inst.Partitions)
		m := &nats.Msg{Subject: subject.Log(p, subject.KindRules), Data: partition.EncodeAppendRules(r, manifest.Digest)}
		b.store(b.client.Appends, m, func(outcome partition.Outcome, _ uint64) {
			done(partition.RulesAppended{Revision: r.Revision, Outcome: outcome})
		})
	})
}

// Reject stores an invalid message unchanged, except that a payload above the server's limit is truncated and
// marked with [headerTruncated]. The message id only saves space when the message is soon rejected again. A
// message in another partition than its key's is not stored if that key's erasure list drops it.
func (b *Bus) Reject(p int, r partition.Reject, done func(partition.RejectStored)) {
	if key, _ := rules.SenderOf(r.Payload); key == "" || partition.Routed(key, p, b.inst.Partitions) == nil {
		b.storeRejected(p, r, done)
		return
	}
	msg := partition.Message{Kind: r.Kind, Encoding: logform.EncodingOf(r.Payload), Payload: r.Payload}
	var erased bool
	b.retryInBackground("read the erasure list", func(ctx context.Context) (err error) {
		erased, err = b.isErased(ctx, &msg, b.inst.Partitions)
		return err
	}, func() {
		if erased {
			done(partition.RejectStored{Seq: r.Seq})
			return
		}
		b.storeRejected(p, r, done)
	}, "partition", p)
}

func (b *Bus) storeRejected(p int, r partition.Reject, done func(partition.RejectStored)) {
	b.retryAsync("store a rejected message", func(end func(error)) {
		m := rejectedMessage(p, &r, int(b.nc.MaxPayload()))
		b.store(b.client.Appends, m, func(outcome partition.Outcome, _ uint64) {
			if outcome != partition.Stored {
				end(fmt.Errorf("%s: not acknowledged", m.Subject))
				return
			}
			end(nil)
			done(partition.RejectStored{Seq: r.Seq})
		})
	})
}

func rejectedMessage(p int, r *partition.Reject, payloadMax int) *nats.Msg {
	m := nats.NewMsg(subject.Rejected(p))
	m.Header.Set(subject.HeaderReason, r.Reason)
	m.Header.Set(subject.HeaderDetail, r.Detail[:min(len(r.Detail), rejectedHeadersMax/2)])
	if r.Seq > 0 { // 0 if the message never reached the log
		m.Header.Set(nats.MsgIdHdr, strconv.Itoa(p)+"-"+strconv.FormatUint(r.Seq, 10))
	}
	m.Data = r.Payload
	if limit := max(payloadMax-rejectedHeadersMax, 0); len(m.Data) > limit {
		m.Data = m.Data[:limit]
		m.Header.Set(headerTruncated, strconv.Itoa(len(r.Payload)))
	}
	return m
}

// ingestHeadersMax is the space reserved in a message for the server's headers.
const ingestHeadersMax = 4096

// Event is a producer's event: its user's key and its JSON.
type Event struct {
	Key     subject.Token
	Payload []byte
}

// Ingest stores events, and returns when the logs have acknowledged all of them. Each key's events keep their
// order unless one is retried. Unacknowledged events are retried until ctx ends; the error then wraps
// [ErrNotStored]. So an event may be stored twice, and is deduplicated by its messageId. For that to work,
// all calls together send at most 256 events of a key while one is unacknowledged. Under load, the events of
// all calls are sent in batches through a node.
//
// An event above the server's size limit is truncated, and a node then rejects it as too large.
func (c *Conn) Ingest(ctx context.Context, events []Event) error {
	largest := max(int(c.nc.MaxPayload())-ingestHeadersMax, 0)
	messages := make([]ingest.Message, len(events))
	for i, e := range events {
		messages[i] = ingest.Message{Kind: subject.KindEvents, Key: e.Key, Payload: e.Payload[:min(len(e.Payload), largest)]}
	}
	if failed, err := c.ingest.Store(ctx, messages...); failed > 0 {
		return fmt.Errorf("%d of %d events: %w: %w", failed, len(events), ErrNotStored, err)
	}
	return nil
}
