package source

import (
	"bytes"
	"context"
	"maps"
	"strings"
	"sync"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/rules/audience"
)

// table returns t with the settings that the named columns imply.
func (f EventFormat) table(t Table) Table {
	t.UserColumn, t.events = f.UserID, &f.EventColumns
	t.warned = make(map[string]bool)
	if f.Properties != "" && !strings.Contains(f.Properties, ".") && t.typeOf(f.Properties) == "" {
		types := map[string]string{f.Properties: typeJSON}
		maps.Copy(types, t.Types)
		t.Types = types
	}
	return t
}

// eventStream turns the rows of a source into events, and makes the checks that span rows. It holds the first
// chunk back, to decide what the columns mean.
type eventStream struct {
	*eventConverter
	table   Table
	columns *binding
	emit    func(at Place, line []byte, bad error) error
	isLog   bool // the events are evaluated like live ones
	oneFile bool // the source is a single file
	ahead   int  // how many chunks are converted on other cores

	rows    int
	decided bool
	next    *chunk
	pending []*chunk

	entities            func() []*audience.Entity
	joiner              *itemJoiner // nil without [EventColumns.Items]
	hasID               [3]bool     // by [idFields]
	ids                 map[uint64]occurrence
	orders              map[uint64]uint64 // the content of each order's first row
	previous            occurrence
	previousHadID       bool
	callKind, otherKind string // an [event.kind] that is a call type besides track, and one that is none
}

func newEventStream(t Table, f EventFormat, emit func(at Place, line []byte, bad error) error) *eventStream {
	t = f.table(t)
	s := &eventStream{
		eventConverter: newEventConverter(f), table: t, columns: newBinding(t), emit: emit, next: &chunk{},
		entities: sync.OnceValue(f.Entities), ids: make(map[uint64]occurrence), orders: make(map[uint64]uint64),
	}
	if f.Offline {
		s.columns.table.unread = s.isUnread
	}
	if f.Items != "" {
		s.joiner = &itemJoiner{list: f.Items, rows: extsort.New("", extsort.Memory)}
	}
	return s
}

// Rows are converted in chunks of at most so many rows or bytes, of which chunksMax are under way.
const (
	chunkRowsMax  = 256
	chunkBytesMax = 1 << 20
	chunksMax     = 4
)

// chunk is consecutive rows of a source, and their events once it is converted.
type chunk struct {
	rows      []Row
	events    []event
	size      int
	converted sync.WaitGroup
}

// add takes the next row.
func (s *eventStream) add(row Row) error {
	s.rows++
	if s.decided && s.ahead == 0 {
		e := s.eventOf(&row)
		return s.deliver(&row, &e)
	}
	row.Object = bytes.Clone(row.Object) // the reader reuses it
	s.next.rows = append(s.next.rows, row)
	s.next.size += len(row.Object)
	if len(s.next.rows) < chunkRowsMax && s.next.size < chunkBytesMax {
		return nil
	}
	return s.advance(s.ahead)
}

// advance starts to convert the next chunk, and delivers all but the last few.
func (s *eventStream) advance(keep int) error {
	ch := s.next
	if !s.decided && len(ch.rows) > 0 {
		if err := s.checkColumns(ch.rows); err != nil {
			return err
		}
		s.decideType(ch.rows)
	}
	ch.events = make([]event, len(ch.rows))
	ch.converted.Go(func() {
		for i := range ch.rows {
			ch.events[i] = s.eventOf(&ch.rows[i])
		}
	})
	s.pending, s.next = append(s.pending, ch), &chunk{}
	for len(s.pending) > keep {
		oldest := s.pending[0]
		s.pending = s.pending[1:]
		oldest.converted.Wait()
		for i := range oldest.rows {
			if err := s.deliver(&oldest.rows[i], &oldest.events[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// decideType takes the column type for a property if values that are no call type are at least as frequent as track.
func (s *eventStream) decideType(first []Row) {
	others, tracks := 0, 0
	for i := range first {
		switch kind := s.eventOf(&first[i]).kind; {
		case kind == "track":
			tracks++
		case kind != "" && !isCallType(kind):
			others++
		}
	}
	s.typeIsProperty, s.decided = others > 0 && others >= tracks, true
}

func (s *eventStream) eventOf(row *Row) (e event) {
	err := row.Bad
	switch {
	case err != nil:
	case !row.fromJSON && (s.isLog || s.typeIsProperty):
		e, err = s.row(row.Object)
	default:
		e, err = s.line(row.Object, s.isLog)
	}
	e.bad = err
	return e
}

func (s *eventStream) deliver(row *Row, e *event) error {
	at := row.Place
	if e.bad != nil {
		return s.emit(at, nil, e.bad)
	}
	if e.isRow || !row.fromJSON { // a call is judged as it would be live
		s.columns.inspect(row)
	}
	s.checkKeys(e)
	s.checkKind(at, e.kind)
	if e.untimed {
		s.table.warnAt(at, "time", "the row has no timestamp; if a column holds the time, name it with --time")
	}
	doubtful := s.checkID(at, e)
	if s.joiner != nil && e.item.order != "" {
		return s.joiner.rows.Add([]byte(e.item.order), at.appendTo(nil), e.line)
	}
	if !doubtful {
		s.checkItem(at, e)
	}
	return s.emit(at, e.line, nil)
}

// checkKeys inspects the ids of users and entities that are text. The number 1042.0 is the key 1042.
func (s *eventStream) checkKeys(e *event) {
	inspect := func(column string, id jsontext.Value) {
		if id.Kind() == '"' {
			s.columns.keys.Inspect(column, jsonvalue.Unquoted(id))
		}
	}
	for i, id := range e.ids {
		s.hasID[i] = s.hasID[i] || id.value != nil
		inspect(id.column, id.value)
	}
	isReplayedCall := s.isLog && !e.isRow // a replay of calls needs no definitions
	if s.Entities == nil || isReplayedCall {
		return
	}
	for _, entity := range s.entities() {
		path := entity.ID
		if entity.Groups || path == "context.groupId" {
			inspect("group_id", valueAt(e.line, "groupId"))
		}
		if !strings.HasPrefix(path, "context.") && !strings.HasPrefix(path, "traits.") {
			path = "properties." + path
		}
		inspect(strings.ReplaceAll(entity.ID, ".", "_"), valueAt(e.line, path))
	}
}

// checkKind warns of a column type that holds both call types and other values.
func (s *eventStream) checkKind(at Place, kind string) {
	switch {
	case kind == "" || kind == "track":
		return
	case isCallType(kind):
		s.callKind = kind
	default:
		s.otherKind = kind
	}
	switch {
	case s.callKind == "" || s.otherKind == "":
	case s.typeIsProperty:
		s.table.warnAt(at, "type", "column type has values such as %q, so it is read as a property, and all rows but identify and alias are track calls; if %q is a call type, write track in the other rows", clip(s.otherKind), s.callKind)
	default:
		s.table.warnAt(at, "type", "column type has values such as %q, but rows with %q are read as calls of that type; if it is a property, rename it", clip(s.otherKind), s.callKind)
	}
}

// finish emits the events that were held back.
func (s *eventStream) finish() error {
	if err := s.advance(0); err != nil {
		return err
	}
	s.columns.finish()
	for i, column := range [...]string{s.UserID, s.AnonymousID} {
		if column != "" && !s.hasID[i] && s.hasID[1-i] {
			s.table.warn("no id", "no row has a value for %s", column)
		}
	}
	if s.joiner == nil {
		return nil
	}
	return s.joiner.each(s.emit)
}

func (s *eventStream) close() {
	for _, ch := range s.pending {
		ch.converted.Wait()
	}
	if s.joiner != nil {
		s.joiner.rows.Close()
	}
}

// ReadEvents calls visit with each event of a table as a line of an event log, or with the
// reason why a row is none. The conversion is half the cost of reading, so with parallel it
// runs ahead on other cores.
func (t Table) ReadEvents(ctx context.Context, f EventFormat, parallel bool, visit func(at Place, line []byte, bad error) error) error {
	events := newEventStream(t, f, visit)
	defer events.close()
	if parallel {
		events.ahead = chunksMax
	}
	if _, err := events.table.Read(ctx, events.add); err != nil {
		return err
	}
	return events.finish()
}
