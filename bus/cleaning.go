package bus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/audience"
)

// A server does not record that a snapshot replaced another. If the later one were purged alone, a crash could bring
// the earlier one back, and with it a membership that has ended. So expired snapshots leave only with whole files,
// from the old end of their shard. A cleaning empties a shard up to a [boundary]:
//
//  1. It copies each message that is still needed to the shard's end, by compare-and-set. A refusal means that a save
//     or an erasure came first.
//  2. It waits until the servers have synced the copies and those saves.
//  3. It reads up to the boundary again, and gives up if anything there is still needed.
//  4. It waits until no local copy can hold a predecessor of an expired snapshot (rule 26).
//  5. It purges up to the boundary in one request. The server deletes the oldest file first, so a snapshot never
//     goes before one that it replaced.
//  6. It tells the local copies, and removes the boundary from the shard's record.
//
// Nothing can be stored before a boundary, so what step 3 has seen stays true. Only a server's restart could change
// it, and that ends the cleaning. The steps can be repeated after a crash at any of them, and two nodes can run them
// at once.

// partsWaitMax is the time in which a save stores its main record after its first part.
const partsWaitMax = time.Minute

var errReconnected = errors.New("the connection to NATS was interrupted, so writes may have been lost")

// cleaning is one cleaning of a shard.
type cleaning struct {
	bus    *Bus
	shard  int
	stream string
	upTo   boundary
	// reconnects is the connection's count from before the boundary was read or made.
	reconnects uint64
	// expiries holds an entry for each partition whose users may expire, by the prefix of its subjects.
	expiries map[string]expiry

	dropped int // the records that step 3 has found
}

func (b *Bus) newCleaning(shard int) *cleaning {
	return &cleaning{
		bus: b, shard: shard, stream: b.inst.Snapshots().Stream(shard),
		reconnects: b.nc.Stats().Reconnects, expiries: make(map[string]expiry),
	}
}

// newFullCleaning returns a cleaning of everything that a shard holds now.
func (b *Bus) newFullCleaning(ctx context.Context, shard int) (c *cleaning, err error) {
	c = b.newCleaning(shard)
	c.upTo, err = b.beginFile(ctx, c.stream, b.inst.Snapshots().ShardPrefix(shard))
	return c, err
}

// expire lets the cleaning drop the users of p who had been inactive for the given time at its checkpoint.
func (c *cleaning) expire(ctx context.Context, p int, inactive audience.Millis) error {
	checkpoint, err := c.bus.Checkpoint(ctx, p)
	if checkpoint != nil {
		c.expiries[c.bus.inst.Snapshots().Prefix(p)] = expiry{p: p, seq: c.upTo.Start, silent: checkpoint.LogTime - int64(inactive)}
	}
	return err
}

// clean runs cleanings with the installation's retention. They share one wait for the servers' sync, and the failure
// of one does not stop the others.
func (b *Bus) clean(ctx context.Context, all []*cleaning) error {
	var failures []error
	var copied []*cleaning
	for _, c := range all {
		var err error
		for p := c.shard; p < b.inst.Partitions && err == nil; p += len(b.inst.Snapshots().Streams()) {
			err = c.expire(ctx, p, b.inst.ForgetKeys)
		}
		if err == nil {
			err = c.copyForward(ctx)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("clean %s: %w", c.stream, err))
			continue
		}
		copied = append(copied, c)
	}
	synced := time.Now().Add(flushWait)
	for _, c := range copied {
		if err := c.finish(ctx, synced); err != nil {
			failures = append(failures, fmt.Errorf("clean %s: %w", c.stream, err))
		}
	}
	return errors.Join(failures...)
}

// copyForward is step 1.
func (c *cleaning) copyForward(ctx context.Context) error {
	r := rewriter{bus: c.bus}
	err := c.bus.client.ScanTo(ctx, c.stream, c.upTo.End, func(m *nats.Msg, meta jsclient.Metadata) error {
		class, record, err := c.classify(ctx, m, meta.Seq)
		switch {
		case err != nil:
			return err
		case class == neededRecord:
			return r.add(ctx, m, meta.Seq)
		case class == neededPart:
			return c.bus.rewriteWithParts(ctx, c.shard, record, c.upTo.End)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.flush(ctx)
}

// messageClass says what a cleaning does with a message.
type messageClass int

const (
	neededRecord  messageClass = iota // also a marker, a backfill's page, or a message that is not Usher's
	neededPart                        // of such a record
	droppedRecord                     // see [cleaning.drops]
	unnamedPart                       // of a save that has failed, was replaced or is in progress
	waste                             // padding, or a part of a dropped record
)

// classify returns the class of a message before the boundary, and for a needed part its record.
func (c *cleaning) classify(ctx context.Context, m *nats.Msg, seq uint64) (messageClass, messageRef, error) {
	subj, id, isPart := c.bus.parsePart(m.Subject)
	switch {
	case isPart:
		return c.classifyPart(ctx, subj, id)
	case isPadding(m.Subject):
		return waste, messageRef{}, nil
	case c.drops(m, seq):
		return droppedRecord, messageRef{}, nil
	}
	return neededRecord, messageRef{}, nil
}

func (c *cleaning) classifyPart(ctx context.Context, subj, id string) (messageClass, messageRef, error) {
	stored, err := c.bus.client.Records.Get(ctx, c.stream, jsclient.Query{Last: subj})
	if err != nil || stored == nil {
		return unnamedPart, messageRef{}, err
	}
	header, err := stored.Header()
	switch {
	case err != nil || !namesParts(header, id):
		return unnamedPart, messageRef{}, err
	case c.drops(&nats.Msg{Subject: subj, Header: header, Data: stored.Data}, stored.Seq):
		return waste, messageRef{}, nil
	}
	return neededPart, messageRef{subj, stored.Seq}, nil
}

// drops reports whether a record is an expired snapshot or a deletion marker, and leaves with all that it replaced.
func (c *cleaning) drops(m *nats.Msg, seq uint64) bool {
	if seq > c.upTo.Start {
		return false
	}
	if m.Header.Get(headerOperation) != "" {
		return true
	}
	x, ok := c.expiries[m.Subject[:strings.LastIndexByte(m.Subject, '.')+1]]
	if !ok || !x.expired(m.Data) {
		return false
	}
	_, isSnapshot := c.bus.inst.Snapshots().Key(m.Subject)
	return isSnapshot
}

// finish runs the steps from 2 on. The copies are on disk from the instant synced.
func (c *cleaning) finish(ctx context.Context, synced time.Time) error {
	state, err := c.bus.client.StreamState(ctx, c.stream)
	if err != nil {
		return err
	}
	if state.First <= c.upTo.End { // otherwise everything has moved, and the server deletes the empty files itself
		if err := retry.Sleep(ctx, time.Until(synced)); err != nil {
			return err
		}
		if err := c.purge(ctx); err != nil {
			return err
		}
	}
	if err := c.bus.announceExpiries(ctx, c.shard, slices.Collect(maps.Values(c.expiries))); err != nil {
		return fmt.Errorf("tell the local copies: %w", err)
	}
	if err := c.checkConnection(); err != nil {
		return err
	}
	return c.bus.changeCleaningRecord(ctx, c.shard, func(r *cleaningRecord) { r.passed(c.upTo) })
}

// purge is steps 3 to 5.
func (c *cleaning) purge(ctx context.Context) error {
	newest, err := c.verify(ctx)
	if err != nil {
		return err
	}
	if err := c.bus.awaitCopies(ctx, c.shard, newest.Seq, time.Unix(0, newest.Time)); err != nil {
		return fmt.Errorf("wait for the local copies: %w", err)
	}
	if err := c.checkConnection(); err != nil {
		return err
	}
	_, err = c.bus.client.Purge(ctx, c.stream, "", c.upTo.End+1)
	return err
}

// verify is step 3. It returns the newest record that will be dropped.
func (c *cleaning) verify(ctx context.Context) (newest jsclient.Metadata, err error) {
	err = c.bus.client.ScanTo(ctx, c.stream, c.upTo.End, func(m *nats.Msg, meta jsclient.Metadata) error {
		class, _, err := c.classify(ctx, m, meta.Seq)
		switch {
		case err != nil:
			return err
		case class == neededRecord || class == neededPart:
			return c.objectIfStored(ctx, meta.Seq, "has not been copied")
		case class == unnamedPart && c.bus.Now().Sub(time.Unix(0, meta.Time)).Abs() < partsWaitMax:
			return c.objectIfStored(ctx, meta.Seq, "may be a part of a save in progress")
		case class == droppedRecord:
			newest = meta
			c.dropped++
		}
		return nil
	})
	return newest, err
}

// objectIfStored returns an error unless the stream's leader has deleted the message. A consumer may read a replica
// that has not yet stored the copy, and so still has the original.
func (c *cleaning) objectIfStored(ctx context.Context, seq uint64, objection string) error {
	m, err := c.bus.client.Get(ctx, c.stream, jsclient.Query{Seq: seq})
	if err != nil || m == nil {
		return err
	}
	return fmt.Errorf("message %d %s", seq, objection)
}

func (c *cleaning) checkConnection() error {
	if c.bus.nc.Stats().Reconnects != c.reconnects {
		return errReconnected
	}
	return nil
}
