// Package modelload turns a source's table into the loads of a model. [Read] reads the whole table over the stored
// rows, [Reading.Plan] says which of the differences are news, and [Emptied] and [MassChanges] whether to hold them.
//
// The package stores nothing. Package traitsync runs a model's sync with it.
package modelload

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/usher-audiences/usher/internal/control/modelcolumns"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// rowBytesMax bounds one row. A value can list a hundred of them for a page.
	rowBytesMax = 64 << 10
	// badNamedMax is how many bad rows a reading names.
	badNamedMax = 5
)

// ErrTooLarge ends the reading of a table that exceeds the limits of models.
var ErrTooLarge = errors.New("the table is too large for a model")

// Size is an amount of rows.
type Size struct{ Rows, Bytes int }

// Reading is a source's table, read to its end.
type Reading struct {
	// Table has the rows after the run: the good ones of the source, and the stored ones that are kept.
	Table *model.Table
	// Columns are those of the source, with the key's, sorted.
	Columns []string
	// Rows counts all rows of the source, and Bad those that are not used.
	Rows, Bad int
	// Unreadable counts the bad rows whose key cannot be read. Each may be any stored row, so none is removed then.
	Unreadable int
	// Skipped are the ids that keep what is stored: those of bad rows, and missing ones that are not removed.
	Skipped map[string]bool
	// Named describes the first bad rows, and Warnings the values that may be misread.
	Named, Warnings []string

	stored  *model.Table
	missing int    // stored rows that the source lacks
	unended string // the id on a file's last line, if no line break follows it
	text    TextColumns
}

// TextColumns says which columns have text that a formula may take for a number or a boolean.
type TextColumns map[string]bool

// Note judges each column of a row by its first text. Dates are text in every source, and a formula can order them.
func (t TextColumns) Note(cells map[string]any) {
	for column, cell := range cells {
		text, isText := cell.(string)
		if _, judged := t[column]; isText && !judged {
			_, isDate := membership.ParseDate(text)
			t[column] = !isDate || !strings.Contains(text, "-")
		}
	}
}

// Has reports whether a column has such text.
func (t TextColumns) Has(column string) bool { return t[column] }

// reader collects the rows of one table.
type reader struct {
	*Reading
	table     *source.Table
	keyColumn string
	others    Size
	bytes     int
	rows      map[string]string // the good rows by id; "" for an id that has a bad row, or several
}

// Read reads a table over a model's stored rows. others is the size of all other models, which share the limits.
// The error wraps [ErrTooLarge] as soon as the table exceeds them.
func Read(ctx context.Context, table source.Table, stored *model.Table, others Size) (*Reading, error) {
	r := newReader(&table, stored, others)
	names, err := table.Read(ctx, r.add)
	if err != nil {
		return nil, err
	}
	r.Columns = slices.Compact(slices.Sorted(slices.Values(append(names, r.keyColumn))))
	r.finish()
	return r.Reading, nil
}

func newReader(table *source.Table, stored *model.Table, others Size) *reader {
	r := &reader{
		Reading:   &Reading{Skipped: make(map[string]bool), stored: stored, text: make(TextColumns)},
		table:     table,
		keyColumn: KeyColumn(table),
		others:    others,
		rows:      make(map[string]string, stored.Len()),
	}
	table.OfModel = true
	table.Warn = func(message string) { r.Warnings = append(r.Warnings, ForSync(message)) }
	return r
}

// KeyColumn returns the name of the cell that holds a row's id: the key, unless the table's columns rename it.
func KeyColumn(table *source.Table) string {
	names := make([]string, len(table.Columns))
	for i, c := range table.Columns {
		names[i] = c.Name
	}
	if i := naming.Index(names, table.Key); i >= 0 {
		return table.Columns[i].As
	}
	return table.Key
}

var (
	typeFlag    = regexp.MustCompile(`--column-type ([^\s=]+)=([\w-]+)`)
	columnsFlag = regexp.MustCompile(`--columns (\S+)`)
)

// ForSync words a reader's warning for a stored sync, which has fields in place of flags.
func ForSync(message string) string {
	message = typeFlag.ReplaceAllString(message, "types: {$1: $2}")
	message = columnsFlag.ReplaceAllString(message, "columns: [$1]")
	return strings.ReplaceAll(message, "--encoding", "the field encoding")
}

func (r *reader) add(row source.Row) error {
	r.Rows++
	id := string(row.Key)
	text, err := r.encode(&row)
	earlier, repeated := r.rows[id]
	if err == nil && repeated {
		err = errors.New("an earlier row has the same id")
	}
	if earlier != "" { // that row is not used either
		r.Bad++
		r.bytes -= len(id) + len(earlier)
	}
	if err != nil {
		r.skip(&row, err)
		return r.checkSize()
	}
	if same, _ := r.stored.Row(id); same == text {
		text = same // most rows are unchanged, and need no memory of their own
	}
	r.rows[id] = text
	r.bytes += len(id) + len(text)
	if row.Unended {
		r.unended = id
	}
	return r.checkSize()
}

// encode returns a row as a model holds it. The key's cell is always text, so that a formula can look it up among
// the groups of per, and a long number keeps its digits.
func (r *reader) encode(row *source.Row) (string, error) {
	if row.Bad != nil {
		return "", row.Bad
	}
	if !utf8.Valid(row.Key) {
		return "", errors.New("the key is not UTF-8")
	}
	cells := model.DecodeRow(string(row.Object))
	if cells == nil {
		return "", errors.New("a cell is not valid JSON")
	}
	delete(cells, r.keyColumn)
	r.text.Note(cells)
	cells[r.keyColumn] = string(row.Key)
	text, err := model.EncodeRow(cells)
	if err == nil && len(text) > rowBytesMax {
		err = fmt.Errorf("the row has %d bytes, at most %d", len(text), rowBytesMax)
	}
	return text, err
}

func (r *reader) skip(row *source.Row, cause error) {
	r.Bad++
	place := row.Place.In(r.table)
	switch id := string(row.Key); {
	case id != "":
		r.rows[id], r.Skipped[id] = "", true
		place += fmt.Sprintf(", id %q", audience.ClipWord(id))
	case !errors.Is(cause, source.ErrNoKey):
		r.Unreadable++
	}
	if len(r.Named) < badNamedMax {
		r.Named = append(r.Named, fmt.Sprintf("%s: %v", place, cause))
	}
}

// checkSize counts bad rows too, so that an endless source ends.
func (r *reader) checkSize() error {
	switch {
	case r.Rows+r.others.Rows > model.RowsMax:
		return fmt.Errorf("%w: all models together can have %d rows%s; select fewer with a query",
			ErrTooLarge, model.RowsMax, shareOfOthers(r.others.Rows, "%d"))
	case r.bytes+r.others.Bytes > model.BytesMax:
		return fmt.Errorf("%w: all models together can have %d MB%s, which its first %d rows exceed; select fewer columns or rows",
			ErrTooLarge, model.BytesMax>>20, shareOfOthers(r.others.Bytes>>20, "%d MB"), r.Rows)
	}
	return nil
}

func shareOfOthers(amount int, format string) string {
	if amount == 0 {
		return ""
	}
	return fmt.Sprintf(" (the others have "+format+")", amount)
}

// finish builds the table.
func (r *reader) finish() {
	var changes []model.Change
	for id := range r.stored.All() {
		if _, read := r.rows[id]; read {
			continue
		}
		r.missing++
		if r.Unreadable > 0 {
			r.Skipped[id] = true
		} else {
			changes = append(changes, model.Change{ID: id})
		}
	}
	for id, row := range r.rows {
		if row != "" {
			changes = append(changes, model.Change{ID: id, Row: row})
		}
	}
	r.Table = r.stored.With(changes)
}

// Source describes the columns for [modelcolumns.Check].
func (r *Reading) Source() modelcolumns.Source {
	return modelcolumns.Source{Columns: r.Columns, IsText: r.text.Has}
}

// BadRows says in one line which rows were not used, and what follows from that. It is empty if there are none.
func (r *Reading) BadRows() string {
	if r.Bad == 0 {
		return ""
	}
	effect := "keep their stored values"
	if r.Unreadable > 0 && r.missing > 0 {
		effect += fmt.Sprintf(", as do the missing rows (%d), because a key is unreadable", r.missing)
	}
	return fmt.Sprintf("bad rows (%d) %s: %s", r.Bad, effect, strings.Join(r.Named, "; "))
}
