package importer

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control/history"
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
	if err := b.takeover.Fetch(ctx, conn.NATS()); err != nil {
		return err
	}
	add := b.logReader()
	begins := int64(history.Always)
	read := 0
	for p := range installation.Partitions {
		state, err := conn.StreamState(ctx, subject.LogStream(p))
		if err != nil {
			return err
		}
		b.logEnds = append(b.logEnds, state.Last)
		first := int64(0)
		each := func(m bus.Stored) error {
			first = cmp.Or(first, time.Unix(0, m.Time).UnixMilli())
			read++
			progress(read)
			return b.logged(m, add)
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

// logHandler takes the payload of one logged event.
type logHandler func(payload []byte, encoding membership.Encoding, ingested int64) error

// logged passes on a message of the log, if it is an event or, in an import for an entity, a copy.
func (b *Batch) logged(m bus.Stored, handle logHandler) error {
	p, kind, _ := subject.ParseLog(m.Subject)
	switch {
	case kind == subject.KindTransfers && b.options.Entity != "":
		m.Data = journal.CopiedEvent(b.decoder, m.Data)
	case kind != subject.KindEvents:
		return nil
	}
	var header nats.Header
	if len(m.Header) > 0 {
		header, _ = nats.DecodeHeadersMsg(m.Header) // nil if it is invalid, as for the owner
	}
	encoding, _ := b.takeover.End(p).Read(m.Seq, m.Time, header, m.Data)
	return handle(m.Data, encoding, time.Unix(0, m.Time).UnixMilli())
}

// liveEvents returns a handler that calls visit for each valid event of the batch's scope that is not an import.
func (b *Batch) liveEvents(visit func(ev *rules.Event, text string, ingested int64) error) logHandler {
	imported := fmt.Appendf(nil, `{"type":%q,`, rules.ImportType)
	var ev rules.Event
	return func(payload []byte, encoding membership.Encoding, ingested int64) error {
		if bytes.HasPrefix(payload, imported) {
			return nil
		}
		text, err := rules.JSONText(payload, encoding)
		if valid := err == nil && b.decoder.DecodeEventText(&ev, text) == nil; !valid { // the node rejected it too
			return nil
		}
		if b.history.Rules().ScopeOf(ev.Key) != b.options.Entity {
			return nil
		}
		ev.Timestamp = min(ev.Timestamp, ingested)
		return visit(&ev, text, ingested)
	}
}

// logReader returns a handler that adds one logged event, if the source may have a copy of it.
func (b *Batch) logReader() logHandler {
	filled := b.filled()
	last := int64(0)
	for _, t := range filled {
		last = max(last, t.before)
	}
	return b.liveEvents(func(ev *rules.Event, text string, ingested int64) error {
		if _, err := b.addMerges(ev, ingested); err != nil {
			return err
		}
		if !slices.ContainsFunc(filled, func(t *target) bool { return t.counts(ev) }) {
			return nil
		}
		r := record{key: string(ev.Key), at: ev.Timestamp, call: ev.Call, name: ev.Name, messageID: ev.MessageID, ingested: ingested}
		if r.at < last+day {
			r.body = text // its properties decide between candidates
		}
		return b.spoolOf(ev).add(&r)
	})
}

// unowned counts anonymous events of the log that their user lacks. An import cannot add them, because it
// skips events that arrived live.
type unowned struct {
	backfilled int // the backfill of some condition did not give them to the user
	unmerged   int // only the source has the login
}

// noteUnowned classifies an anonymous event of the log, given its id's logins there.
func (b *Batch) noteUnowned(r *record, logins []record, loginInSource bool) {
	u := b.usages[eventName{r.call, r.name}]
	if u == nil {
		return
	}
	i := slices.IndexFunc(logins, func(login record) bool { return login.at >= r.at })
	switch {
	case i < 0 && loginInSource:
		b.unowned.unmerged++
	case i >= 0 && slices.ContainsFunc(u.targets, func(t *target) bool {
		backfilled := r.ingested >= t.live && max(r.ingested, logins[i].ingested) < b.history.Added(t.ID)
		inWindowBeforeLive := r.at < t.live && r.at >= b.now-int64(t.Span)
		return backfilled && (t.AddsUp || inWindowBeforeLive)
	}):
		b.unowned.backfilled++
	}
}
