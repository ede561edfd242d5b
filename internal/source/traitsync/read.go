package traitsync

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	table "github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/rules/membership"
)

// reading loads the rows of all tables into one sorter. The first byte of a value is the number of its table:
// 0 is the main table, and the lists follow by name. With a cursor or [Newest], the row's rank comes next.
type reading struct {
	Feed
	options Options
	result  *Result
	rows    *extsort.Sorter
	// onlyWithdrawals is set if no row is usable, and some are too large. The run removes nobody, and then fails.
	onlyWithdrawals bool
	keyless         int64 // the bad rows whose key is empty or a placeholder

	// The rest is for stored syncs.
	partial   bool     // only rows that changed recently are read
	pages     *pageSet // collects the pages of the rows, which are then sorted by page first
	seeCursor func(table.Position)
	sortKey   []byte
	rank      []byte

	prefixed bool // an id that starts with its entity's prefix was reported
	owners   *table.KeyCheck
}

const (
	pageBytes = 2
	rankBytes = 8
	// rowMax leaves room in a sorter's record for the table's number and the rank.
	rowMax = extsort.RecordMax - 1 - rankBytes
	// unranked is the rank of a row without a cursor value, which counts as the oldest.
	unranked = math.MinInt64
)

// add passes a usable row to the sorter.
func (r *reading) add(mark []byte, row *table.Row) error {
	if r.pages == nil {
		return r.rows.Add(row.Key, mark, row.Object)
	}
	r.seeCursor(row.Cursor)
	page := bus.SyncPageOf(row.Key)
	r.pages[page] = true
	r.sortKey = append(binary.BigEndian.AppendUint16(r.sortKey[:0], page), row.Key...)
	if r.People.Cursor != nil { // such a sync has no lists
		rank := row.Cursor.Value
		if row.Cursor.Kind == 0 {
			rank = unranked
		}
		r.rank = binary.BigEndian.AppendUint64(r.rank[:0], uint64(rank))
	}
	return r.rows.Add(r.sortKey, mark, r.rank, row.Object)
}

// tally counts the rows of one table.
type tally struct {
	rows, usable int64
	unreadable   int64   // rows whose key is unknown
	filled       []int64 // rows with a value, for each selected field of a JSON Lines file
}

func (r *reading) read(ctx context.Context) (shape, error) {
	r.owners = r.People.KeyCheck()
	found := shape{
		Format: shapeFormat, Entity: r.Entity, Rows: make(map[string]int64), Usable: make(map[string]int64),
		Columns: make(map[string][]string), Absent: make(map[string][]string), Filled: make(map[string]int64),
		Parts: make(map[string]parts),
	}
	for number, name := range append([]string{""}, r.listNames()...) {
		t := r.People
		if number > 0 {
			t = r.Lists[name]
		}
		if number > 0 && slices.Contains(found.Names, name) {
			return found, fmt.Errorf("trait %s is both a list and a column of %s: rename one of them", name, r.People)
		}
		t.Accept = r.options.Accept
		t.OnParts = func(count int, marked bool) { found.Parts[name] = parts{count, marked, r.Unset || number > 0} }
		r.observe(&t, name)
		names, n, err := r.table(ctx, byte(number), t, r.Newest[name])
		if err == nil {
			err = r.check(t, number, n)
		}
		if err != nil {
			return found, err
		}
		found.Rows[name], found.Usable[name] = n.rows, n.usable
		for i, c := range t.Columns {
			if number == 0 && n.filled != nil {
				found.Filled[c.As] = n.filled[i]
			}
			if !slices.Contains(names, c.As) {
				found.Absent[name], names = append(found.Absent[name], c.Name), append(names, c.As)
			}
		}
		if number == 0 {
			found.Names = names
		} else {
			found.Names, found.Columns[name] = append(found.Names, name), names
		}
	}
	slices.Sort(found.Names)
	if i := naming.Index(found.Names, r.Owner); i >= 0 {
		r.Owner = found.Names[i]
	} else if r.Owner != "" && found.Usable[""] > 0 {
		return found, fmt.Errorf("the owner %q is not among the synced columns of %s: %s", r.Owner, r.People, strings.Join(found.Names, ", "))
	}
	found.Owner = r.Owner
	if r.options.OnTraits != nil {
		r.options.OnTraits(r.Entity, found.paths())
	}
	return found, nil
}

// observe passes on what a reader finds in the columns of a list, or of the main table if list is empty.
func (r *reading) observe(t *table.Table, list string) {
	prefix := ""
	if list != "" {
		prefix = list + "."
	}
	if r.options.OnTexts != nil {
		t.OnTexts = func(name string, texts []string) { r.options.OnTexts(prefix+name, texts) }
	}
	if r.options.OnSuggestion != nil {
		t.OnSuggestion = func(name, column, kind string) { r.options.OnSuggestion(prefix+name, column, kind) }
	}
}

// check refuses a table whose bad rows would be mistaken for deleted ones. A list is sent whole, so an
// unreadable row would disappear from a user's list.
func (r *reading) check(t table.Table, number int, n tally) error {
	switch {
	case r.partial, number > 0 && r.options.Accept:
		return nil
	case n.rows > 0 && n.usable == 0:
		return fmt.Errorf("%s: %w: all %d are bad", t, ErrBadRows, n.rows)
	case number > 0 && n.unreadable > 0:
		return fmt.Errorf("%s: %w: %d of %d cannot be read, so lists would be incomplete", t, ErrBadRows, n.unreadable, n.rows)
	}
	return nil
}

func (r *reading) table(ctx context.Context, number byte, t table.Table, newest Newest) (names []string, n tally, err error) {
	mark := []byte{number}
	ranks := ranker{field: newest.field(t.Columns)}
	var nulls [][]byte // how a row without each field looks
	if t.Schemaless() {
		for _, c := range t.Columns {
			nulls, n.filled = append(nulls, append(appendString(nil, c.As), ":null"...)), append(n.filled, 0)
		}
	}
	names, err = t.Read(ctx, func(row table.Row) error {
		n.rows++
		r.result.Rows++
		r.options.Progress.Rows.Store(r.result.Rows)
		err := row.Bad
		if err == nil && len(row.Object) > rowMax {
			err = fmt.Errorf("the row has %d bytes, at most %d", len(row.Object), rowMax)
		}
		if errors.Is(err, table.ErrNoKey) {
			r.keyless++
		} else if err != nil {
			n.unreadable++
		}
		if err == nil {
			row.Key, err = r.key(&t, row.Key)
		}
		if err != nil {
			r.bad(fmt.Errorf("%s: %w", row.Place.In(&t), err))
			return nil
		}
		n.usable++
		for i, null := range nulls {
			if !bytes.Contains(row.Object, null) {
				n.filled[i]++
			}
		}
		if newest.Rows > 0 {
			if mark, err = ranks.appendRank(mark[:1], row.Object); err != nil {
				return fmt.Errorf("newest cannot order %s: %w", row.Place.In(&t), err)
			}
		}
		return r.add(mark, &row)
	})
	if err == nil && newest.Rows > 0 && n.usable > 0 && ranks.kind == 0 {
		err = fmt.Errorf("%s: newest: no row has a value for %q; the columns are %s", t, newest.By, strings.Join(names, ", "))
	}
	return names, n, err
}

// key returns the key of a row's user or entity.
func (r *reading) key(t *table.Table, id []byte) ([]byte, error) {
	if _, err := subject.Encode(string(id)); err != nil {
		return nil, err
	}
	if r.options.Placeholders.Has(string(id)) {
		r.keyless++
		return nil, fmt.Errorf("the key %q is a placeholder id", id)
	}
	if r.Entity == "" {
		return id, nil
	}
	key := membership.EntityKey(r.Entity, string(id))
	if !r.prefixed && t.Warn != nil && bytes.HasPrefix(id, []byte(r.Entity+":")) { // events may have such ids too
		r.prefixed = true
		t.Warn(fmt.Sprintf("%s: the id %q becomes the key %q; if the column holds whole keys, sync it without naming the entity", t, id, key))
	}
	_, err := subject.Encode(string(key))
	return []byte(key), err
}

func (r *reading) bad(err error) {
	r.result.Bad++
	r.options.Bad(err)
}

// skipped reports whether the run has left out a row that a later edit may repair. A row without a key is nobody's.
func (r *reading) skipped() bool { return r.result.Bad > r.keyless }

// survey counts the users that have rows in each list. It returns [ErrBadRows] if the source has users and
// none of them can be sent, unless a row that is too large may withdraw a consent: it then sets onlyWithdrawals.
func (r *reading) survey(found shape) error {
	users, err := r.sortedUsers()
	if err != nil {
		return err
	}
	var failed error
	var tooLarge bool
	usable, lists := false, r.listNames()
	for _, name := range lists {
		found.Filled[name] = 0
	}
	for !usable || len(lists) > 0 {
		p, err := users.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if p.rows == 0 {
			continue
		}
		for i, name := range lists {
			if len(p.lists[i]) > 0 {
				found.Filled[name]++
			}
		}
		if !usable {
			_, err = r.usableCells(p, nil)
			tooLarge = tooLarge || isTooLarge(err)
			usable = err == nil
			if !usable && failed == nil {
				failed = fmt.Errorf("%w: no user has a usable row; the first is %s: %w", ErrBadRows, p.key, err)
			}
		}
	}
	if usable {
		return nil
	}
	if tooLarge && r.Entity == "" {
		r.onlyWithdrawals = true
		return nil
	}
	return failed
}
