package forward

import (
	"context"
	"errors"
	"fmt"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

const (
	// keyEventsMax bounds one user's events in a batch. A user's state remembers 1,024 messageIds.
	keyEventsMax = 256
	// batchMin is the size to which batches shrink while they cannot be stored within the pin's timeout.
	batchMin = 16
)

// batch is what one acknowledgement covers.
type batch struct {
	deliveries []delivery
	events     []ingest.Message // they include what remains of skipped messages
	forwarded  int
	skipped    int
	notes      []note // reported once the batch is stored
}

// nextBatch converts as many of the deliveries as rule 2 allows, and at least one.
func (f *Forwarder) nextBatch(deliveries []delivery) *batch {
	deliveries = deliveries[:min(len(deliveries), f.batchSize)]
	b := &batch{events: make([]ingest.Message, 0, len(deliveries))}
	counts := make(map[subject.Token]int, len(deliveries))
	next := f.handled.Seq + 1
	for i, d := range deliveries {
		b.deliveries = deliveries[:i+1]
		if d.Seq <= f.done.Seq && !d.Stored.After(f.done.Stored) { // a restored stream reuses sequences
			continue
		}
		if gapEnd := min(d.Seq, f.lastCheck.removedBelow); gapEnd > next {
			b.notes = append(b.notes, removal(next, gapEnd-1))
		}
		next = max(next, d.Seq+1)
		key, isEvent := f.add(b, d)
		if !isEvent {
			continue
		}
		counts[key]++
		if counts[key] == keyEventsMax {
			break
		}
	}
	return b
}

// add adds a delivery's event to the batch, or the reason why it has none.
func (f *Forwarder) add(b *batch, d delivery) (key subject.Token, isEvent bool) {
	event, err := f.mapping.event(d, f.record.Again.suffixOf(d.Seq))
	if errors.Is(err, errMarker) {
		return "", false
	}
	if err != nil {
		f.skip(b, d, err)
		return "", false
	}
	if limit := f.usher.payloadMax(); len(event.Payload) > limit {
		f.skip(b, d, exceedsServer(len(event.Payload), limit))
		if update, ok := withdrawalsOf(event, limit); ok {
			b.events = append(b.events, update)
		}
		return "", false
	}
	if !f.hasMapped {
		f.hasMapped = true
		f.log.Info("mapped the first message", append([]any{"sequence", d.Seq}, f.mapping.origins(d)...)...)
	}
	if f.reports.wants(forwarding.SharedID) && f.sharedIDs.isShared(&event, d.Seq) {
		b.notes = append(b.notes, note{reason: forwarding.SharedID, sequences: forwarding.Range{d.Seq, d.Seq}})
	}
	b.events = append(b.events, event)
	b.forwarded++
	return event.Key, true
}

// skip notes why a delivery does not count.
func (f *Forwarder) skip(b *batch, d delivery, why error) {
	reason := reasonOf(why)
	b.skipped++
	b.notes = append(b.notes, note{reason: reason, sequences: forwarding.Range{d.Seq, d.Seq}})
	if f.reports.wants(reason) {
		f.log.Warn("skipped a message", "sequence", d.Seq, "err", why)
	}
}

// store stores a batch in the logs, reports what it lacks, and then acknowledges it.
func (f *Forwarder) store(ctx context.Context, b *batch) error {
	if err := f.publish(ctx, b.events); err != nil {
		return err
	}
	last := b.deliveries[len(b.deliveries)-1]
	if b.forwarded+b.skipped > 0 {
		f.done = last.position
	}
	f.handled.advance(last.position)
	f.forwarded.Add(int64(b.forwarded))
	f.skipped.Add(int64(b.skipped))
	for _, n := range b.notes {
		f.reports.add(n)
	}
	f.reports.send(ctx)
	return f.consumer.acknowledge(ctx, last)
}

// publish stores events in the logs, for only as long as the pin cannot have expired (rule 3).
func (f *Forwarder) publish(ctx context.Context, events []ingest.Message) error {
	if !f.consumer.pinned() {
		return errExpired
	}
	storing, cancel := context.WithDeadline(ctx, f.consumer.pinExpiry())
	defer cancel()
	failed, err := f.sender.Store(storing, events...)
	if failed == 0 {
		f.batchSize = min(2*f.batchSize, batchMax)
		return nil
	}
	if storing.Err() != nil && ctx.Err() == nil {
		f.batchSize = max(len(events)/4, batchMin)
		_ = f.usher.nc.ForceReconnect() // drops what is unsent, and leaves a server that is cut off. It fails only once closed
	}
	return fmt.Errorf("store %d of %d events in Usher's logs: %w", failed, len(events), err)
}
