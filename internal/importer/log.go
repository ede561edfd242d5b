package importer

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/history"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// readLog adds the retained log to a batch that has its whole source. The retention
// guarantees the log from an instant on; usually it reaches further back.
func (b *Batch) readLog(ctx context.Context, conn *bus.Conn, guaranteed int64, progress func(messages int)) error {
	installation, err := conn.Installation(ctx)
	if err != nil {
		return err
	}
	add, begins, read := b.logReader(), int64(history.Always), 0
	for p := range installation.Partitions {
		state, err := conn.StreamState(ctx, subject.LogStream(p))
		if err != nil {
			return err
		}
		first, events := int64(0), subject.Log(p, subject.KindEvents)
		each := func(m bus.Stored) error {
			ingested := time.Unix(0, m.Time).UnixMilli()
			first = cmp.Or(first, ingested)
			read++
			if progress(read); m.Subject != events {
				return nil
			}
			if bytes.Contains(m.Header, []byte("application/msgpack")) {
				return add(m.Data, membership.MessagePack, ingested)
			}
			return add(m.Data, membership.JSON, ingested)
		}
		if state.Messages > 0 {
			if err := conn.CopyTo(ctx, subject.LogStream(p), state.Last, each); err != nil {
				return fmt.Errorf("read the event log: %w", err)
			}
		}
		if state.First > 1 {
			begins = max(begins, cmp.Or(first, guaranteed))
		}
	}
	b.logBegins = min(begins, guaranteed)
	return nil
}

// logReader returns a function that adds one logged event, if the source may have a copy of it.
func (b *Batch) logReader() func(payload []byte, encoding membership.Encoding, ingested int64) error {
	filled, imported := b.filled(), fmt.Appendf(nil, `{"type":%q,`, rules.ImportType)
	last := int64(0)
	for _, t := range filled {
		last = max(last, t.before)
	}
	var ev rules.Event
	return func(payload []byte, encoding membership.Encoding, ingested int64) error {
		if bytes.HasPrefix(payload, imported) {
			return nil
		}
		text, err := rules.JSONText(payload, encoding)
		if valid := err == nil && b.decoder.DecodeEventText(&ev, text) == nil; !valid { // the node rejected it too
			return nil
		}
		ev.Timestamp = min(ev.Timestamp, ingested)
		if _, err := b.addSignIns(&ev, ingested); err != nil {
			return err
		}
		if !slices.ContainsFunc(filled, func(t *target) bool { return t.counts(&ev) }) {
			return nil
		}
		r := record{key: string(ev.Key), at: ev.Timestamp, call: ev.Call, name: ev.Name, messageID: ev.MessageID, ingested: ingested}
		if r.at < last+day {
			r.body = text // its properties decide between candidates
		}
		return b.spoolOf(&ev).add(&r)
	}
}
