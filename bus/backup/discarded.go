package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server/archive"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
)

// Discarded counts what an installation's logs have received since a backup.
type Discarded struct {
	Events, TraitUpdates uint64
	// First and Last are when the earliest and the latest of them were stored. They are zero if there is none.
	First, Last time.Time
	// Purged says that the logs no longer reach back to the backup, so the counts are lower bounds.
	Purged bool
}

func (d *Discarded) add(m *jetstream.RawStreamMsg) {
	switch _, kind, _ := subject.ParseLog(m.Subject); kind {
	case subject.KindEvents:
		d.Events++
	case subject.KindTraits:
		d.TraitUpdates++
	default:
		return
	}
	if d.First.IsZero() || m.Time.Before(d.First) {
		d.First = m.Time
	}
	if m.Time.After(d.Last) {
		d.Last = m.Time
	}
}

// discarded counts what the logs among the streams have received since the backup.
func (r *restorer) discarded(ctx context.Context, streams []string) (Discarded, error) {
	var d Discarded
	for _, name := range streams {
		if !isLog(name) {
			continue
		}
		if err := r.countLater(ctx, name, &d); err != nil {
			return Discarded{}, fmt.Errorf("compare %s with the backup: %w", name, err)
		}
	}
	return d, nil
}

// countLater adds one log's messages. Sequences alone would not do, because an earlier restore has them used again.
func (r *restorer) countLater(ctx context.Context, log string, d *Discarded) error {
	end, err := r.file.endOf(log)
	if err != nil {
		return err
	}
	state, err := r.conn.StreamState(ctx, log)
	if err != nil {
		return err
	}
	d.Purged = d.Purged || state.First > end.seq+1
	later := bus.Range{Since: time.Unix(0, end.time).UnixMilli(), Headers: true}
	return r.conn.Scan(ctx, log, later, func(m *jetstream.RawStreamMsg) error {
		if m.Sequence > end.seq || m.Time.UnixNano() > end.time {
			d.add(m)
		}
		return nil
	})
}

// logEnd is where a log ends in a backup.
type logEnd struct {
	seq  uint64
	time int64 // of its last message, in Unix nanoseconds; 0 if it has none
}

// endOf returns the zero value for a log that the file lacks.
func (f *File) endOf(log string) (logEnd, error) {
	var end logEnd
	entry, err := f.zip.Open(fileName(log))
	if errors.Is(err, fs.ErrNotExist) {
		return end, nil
	}
	if err != nil {
		return end, err
	}
	defer func() { _ = entry.Close() }() // read only
	in := archive.NewReader(s2.NewReader(entry))
	for {
		h, err := in.Next()
		switch {
		case errors.Is(err, io.EOF):
			return end, nil
		case err != nil:
			return end, err
		case h.Sequence > 0:
			end.time = h.Timestamp
		case h.Name == stateName:
			var state streamState
			if err := json.NewDecoder(in).Decode(&state); err != nil {
				return end, err
			}
			end.seq = state.Last
		}
	}
}
