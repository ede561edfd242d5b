package source

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/usher-audiences/usher/internal/source/extsort"
)

// table returns t with the settings that the named columns imply.
func (f EventFormat) table(t Table) Table {
	t.UserColumn, t.timeName = f.UserID, f.Timestamp
	if f.Properties != "" && !strings.Contains(f.Properties, ".") && t.typeOf(f.Properties) == "" {
		types := map[string]string{f.Properties: typeJSON}
		maps.Copy(types, t.Types)
		t.Types = types
	}
	return t
}

// eventStream passes on the events of a source, and makes the checks that span rows.
type eventStream struct {
	*eventConverter
	table Table
	emit  func(row int, line []byte, bad error) error
	rows  int

	keys    *KeyCheck
	items   itemCheck
	joiner  *itemJoiner // nil without [EventColumns.Items]
	untimed bool        // it has warned of a missing time
	hasID   [3]bool     // by [idFields]
}

func newEventStream(t Table, f EventFormat, emit func(row int, line []byte, bad error) error) *eventStream {
	s := &eventStream{eventConverter: newEventConverter(f), table: t, emit: emit, keys: t.KeyCheck()}
	if f.Items != "" {
		s.joiner = &itemJoiner{list: f.Items, rows: extsort.New("", extsort.Memory)}
	}
	return s
}

func (s *eventStream) warn(format string, args ...any) {
	if s.table.Warn != nil {
		s.table.Warn(s.table.String() + ": " + fmt.Sprintf(format, args...))
	}
}

// add takes the event of the next row, or the reason why the row has none.
func (s *eventStream) add(e *event, bad error) error {
	if s.rows++; bad != nil {
		return s.emit(s.rows, nil, bad)
	}
	for i, id := range e.ids {
		s.hasID[i] = s.hasID[i] || id.value != nil
		if id.value.Kind() == '"' { // the number 1042.0 is the key 1042
			s.keys.Inspect(id.column, string(unquoted(id.value)))
		}
	}
	if e.untimed && !s.untimed {
		s.untimed = true
		s.warn("row %d has no timestamp; if a column holds the time, name it with --time", s.rows)
	}
	if s.joiner != nil && e.item.order != "" {
		return s.joiner.add(s.rows, e)
	}
	if other := s.items.add(s.rows, e.item); other > 0 {
		s.warn("rows %d and %d may be line items of one order, but each row is read as an event, and only one of those with the same id counts; "+
			"--items products joins the rows of an order into one event with the list products", other, s.rows)
	}
	return s.emit(s.rows, e.line, nil)
}

// finish emits the events that were held back.
func (s *eventStream) finish() error {
	for i, column := range [...]string{s.UserID, s.AnonymousID} {
		if column != "" && !s.hasID[i] && s.hasID[1-i] {
			s.warn("no row has a value for %s", column)
		}
	}
	if s.joiner == nil {
		return nil
	}
	return s.joiner.each(s.emit)
}

func (s *eventStream) close() {
	if s.joiner != nil {
		s.joiner.rows.Close()
	}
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

func (ch *chunk) convert(c *eventConverter) {
	ch.events = make([]event, len(ch.rows))
	for i := range ch.rows {
		if row := &ch.rows[i]; row.Bad == nil {
			ch.events[i], row.Bad = c.line(row.Object, false)
		}
	}
}

// ReadEvents calls visit with each event of a table as a line of an event log, or with the
// reason why a row is none. Rows are numbered from 1. The conversion is half the cost of
// reading, so with parallel it runs ahead on other cores.
func (t Table) ReadEvents(ctx context.Context, f EventFormat, parallel bool, visit func(row int, line []byte, bad error) error) error {
	t = f.table(t)
	events := newEventStream(t, f, visit)
	defer events.close()
	var pending []*chunk
	defer func() {
		for _, ch := range pending {
			ch.converted.Wait()
		}
	}()
	next, ahead := &chunk{}, 0
	if parallel {
		ahead = chunksMax
	}
	advance := func(keep int) error {
		ch := next
		ch.converted.Go(func() { ch.convert(events.eventConverter) })
		for pending, next = append(pending, ch), (&chunk{}); len(pending) > keep; pending = pending[1:] {
			pending[0].converted.Wait()
			for i, row := range pending[0].rows {
				if err := events.add(&pending[0].events[i], row.Bad); err != nil {
					return err
				}
			}
		}
		return nil
	}
	_, err := t.Read(ctx, func(row Row) error {
		row.Object = bytes.Clone(row.Object) // the reader reuses it
		next.rows, next.size = append(next.rows, row), next.size+len(row.Object)
		if len(next.rows) < chunkRowsMax && next.size < chunkBytesMax {
			return nil
		}
		return advance(ahead)
	})
	if err == nil {
		err = advance(0)
	}
	if err != nil {
		return err
	}
	return events.finish()
}
