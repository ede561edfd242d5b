package bus

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// cleaningKey is a shard's [cleaningRecord]. It is stored in the shard itself, after its boundaries, so a stream
	// that loses its tail or is recreated keeps no boundary that it lacks.
	cleaningKey = "=cleaning"
	// fillKey is a padding record, which fills a file so that the server starts another.
	fillKey = "=fill"
	// fileMax is the largest file that the server writes for a bucket, in bytes.
	fileMax = 8 << 20
	// fillMax is the size of a padding record. Each replaces the last, so a nearly full stream needs only that much room.
	fillMax = 256 << 10
)

// boundary is a range of a stream in which the server began a new file. A purge up to End thus deletes every file
// that has a message up to Start. The saves in between may share a file with later ones.
type boundary struct {
	Start uint64    `json:"start"`
	End   uint64    `json:"end"`
	Time  time.Time `json:"time"` // all that was stored earlier is at or before Start
}

// cleaningRecord is the progress of a shard's cleanings.
type cleaningRecord struct {
	Cleaned    time.Time  `json:"cleaned,omitzero"`     // the time of the last boundary that a cleaning has passed
	Boundaries []boundary `json:"boundaries,omitempty"` // the later ones, in order
}

// newest returns the time of the shard's last boundary, or zero if it never had one.
func (r *cleaningRecord) newest() time.Time {
	if len(r.Boundaries) == 0 {
		return r.Cleaned
	}
	return r.Boundaries[len(r.Boundaries)-1].Time
}

// lastBefore returns the last boundary that is not after an instant.
func (r *cleaningRecord) lastBefore(limit time.Time) (boundary, bool) {
	for _, b := range slices.Backward(r.Boundaries) {
		if !b.Time.After(limit) {
			return b, true
		}
	}
	return boundary{}, false
}

// passed notes a finished cleaning.
func (r *cleaningRecord) passed(upTo boundary) {
	r.Cleaned = upTo.Time
	r.Boundaries = slices.DeleteFunc(r.Boundaries, func(b boundary) bool { return b.Start <= upTo.Start })
}

func cleaningSubject(layout subject.SnapshotLayout, shard int) string {
	return layout.ShardPrefix(shard) + cleaningKey
}

// decodeCleaningRecord decodes the record at a sequence. An unreadable one is empty, which only delays the next
// cleaning.
func decodeCleaningRecord(data []byte, seq uint64) cleaningRecord {
	var r cleaningRecord
	if json.Unmarshal(data, &r) != nil {
		return cleaningRecord{}
	}
	r.Boundaries = slices.DeleteFunc(r.Boundaries, func(b boundary) bool { return b.End >= seq }) // of another stream
	return r
}

// readCleaningRecord returns a shard's record with its sequence.
func (b *Bus) readCleaningRecord(ctx context.Context, shard int) (cleaningRecord, uint64, error) {
	layout := b.inst.Snapshots()
	data, seq, err := b.recordWait(ctx, layout.Stream(shard), cleaningSubject(layout, shard))
	return decodeCleaningRecord(data, seq), seq, err
}

// changeCleaningRecord changes a shard's record by compare-and-set. The change must be safe to repeat.
func (b *Bus) changeCleaningRecord(ctx context.Context, shard int, change func(*cleaningRecord)) error {
	for {
		r, seq, err := b.readCleaningRecord(ctx, shard)
		if err != nil {
			return err
		}
		change(&r)
		data, err := json.Marshal(r)
		if err != nil {
			return err
		}
		reply, err := b.client.Appends.Store(ctx, jsclient.Expecting(cleaningSubject(b.inst.Snapshots(), shard), data, seq))
		if err != nil || !reply.Refused() {
			return err
		}
	}
}

// addBoundary makes a boundary at a shard's end, for a later cleaning.
func (b *Bus) addBoundary(ctx context.Context, shard int) error {
	c, err := b.newFullCleaning(ctx, shard)
	if err != nil {
		return err
	}
	return b.changeCleaningRecord(ctx, shard, func(r *cleaningRecord) {
		if c.checkConnection() == nil {
			r.Boundaries = append(r.Boundaries, c.upTo)
		}
	})
}

// cleanedUntil returns the instant up to which every shard has been cleaned, or zero if one never was.
func (b *Bus) cleanedUntil(ctx context.Context) (until time.Time, err error) {
	for shard := range b.inst.Snapshots().Streams() {
		r, _, err := b.readCleaningRecord(ctx, shard)
		if err != nil {
			return time.Time{}, err
		}
		if shard == 0 || r.Cleaned.Before(until) {
			until = r.Cleaned
		}
	}
	return until, nil
}

// beginFile makes the server start a new file for the stream. It writes more padding than a file holds, and purges
// it again.
func (b *Bus) beginFile(ctx context.Context, stream, prefix string) (boundary, error) {
	at := boundary{Time: b.Now().UTC()}
	state, err := b.client.StreamState(ctx, stream)
	if err != nil {
		return at, err
	}
	at.Start = state.Last
	padding := &nats.Msg{
		Subject: prefix + fillKey,
		Data:    make([]byte, max(1, min(fillMax, int(b.nc.MaxPayload())-snapshotHeadersMax))),
	}
	for range fileMax/len(padding.Data) + 1 {
		reply, err := retried(ctx, b.Conn, "store "+padding.Subject, func() (jsclient.Ack, error) {
			return b.client.Appends.Store(ctx, padding)
		})
		if err != nil {
			return at, err
		}
		at.End = reply.Seq
	}
	_, err = b.client.Purge(ctx, stream, padding.Subject, 0)
	return at, err
}

func isPadding(subj string) bool { return strings.HasSuffix(subj, "."+fillKey) }
