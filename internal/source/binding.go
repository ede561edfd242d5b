package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/internal/source/textsample"
)

// binding holds the decisions about a source's columns, each made when the column first appears: its type, and
// how its values are checked. It works on rows, so it is the same for every format.
type binding struct {
	table    Table
	selected []string  // the key, and the columns that the table names
	columns  []*column // in the order of their appearance
	byName   map[string]*column
	keyType  string
	keys     *KeyCheck
	buffer   []byte
}

// column is one member of the rows' objects.
type column struct {
	check
	kind  string // the declared type, or ""
	texts []string
	// doubted is set once a value has shown that another type may fit better than the declared one.
	doubted bool
}

func newBinding(t Table) *binding {
	b := &binding{table: t, selected: []string{t.Key}, byName: make(map[string]*column), keyType: t.typeOf(t.Key), keys: t.KeyCheck()}
	for _, c := range t.Columns {
		b.selected = append(b.selected, c.Name)
	}
	return b
}

// bound passes the rows of any reader through a binding.
func bound(read Reader) Reader {
	return func(ctx context.Context, t Table, each func(Row) error) ([]string, error) {
		b, rows := newBinding(t), 0
		names, err := read(ctx, t, func(row Row) error {
			rows++
			row.Place.line = cmp.Or(row.Place.line, rows) // a database has no lines
			if row.Bad == nil && t.Key != "" {
				row.Key, row.Bad = b.key(row.Key)
			}
			if row.Bad == nil && len(t.Types) > 0 {
				row.Object, row.Bad = b.convert(&row)
			}
			if row.Bad == nil && t.events == nil && t.Warn != nil { // an event stream first tells rows from calls
				b.inspect(&row)
			}
			return each(row)
		})
		if err != nil {
			return nil, err
		}
		b.finish()
		t.checkCase(names)
		columns := slices.Concat(names, b.selected)
		for _, column := range slices.Sorted(maps.Keys(t.Types)) {
			if len(names) > 0 && !slices.ContainsFunc(columns, func(name string) bool { return naming.Plain(name) == naming.Plain(column) }) {
				return nil, fmt.Errorf("a type is declared for a column that is not read: %w", missing(column, names))
			}
		}
		return names, nil
	}
}

// holdsObject matches the columns of an event table whose JSON text is read without a declared type.
var holdsObject = regexp.MustCompile(`(?i)(properties|context|traits|params)$`)

// column returns the column of a row's member, and binds it if it is new.
func (b *binding) column(name []byte, row *Row) *column {
	if c := b.byName[string(name)]; c != nil {
		return c
	}
	t, c := &b.table, &column{check: check{name: string(name)}}
	own, among := c.name, b.selected
	if i := slices.IndexFunc(t.Columns, func(selected Column) bool { return selected.As == c.name }); i >= 0 {
		own = t.Columns[i].Name
	} else if len(t.Types) > 0 {
		among = memberNames(row.Object)
	}
	c.kind = t.typeAmong(among, own)
	c.check = check{name: c.name, column: own, done: c.kind != "", exact: row.unescaped, dated: namesDate(own)}
	if t.events != nil {
		c.done = c.done || naming.Plain(own) == naming.Plain(cmp.Or(t.UserColumn, "userId")) // it is checked as a key
		c.parsed = holdsObject.MatchString(own)
		c.timed = c.dated && own == t.events.timeColumn(memberNames(row.Object))
		if t.unread != nil && t.unread(own) && own != t.events.timeColumn(memberNames(row.Object)) {
			c.done = true
		}
	}
	if len(b.columns) < columnsMax {
		b.columns = append(b.columns, c)
		b.byName[c.name] = c
	}
	return c
}

// key applies the key's declared type. Without one the key stays as written.
func (b *binding) key(key []byte) ([]byte, error) {
	switch {
	case len(key) == 0:
		return nil, ErrNoKey
	case b.keyType != "":
		return typedKey(key, b.keyType)
	}
	b.keys.Inspect(b.table.Key, key)
	return key, nil
}

// convert returns a row's object with the declared types applied.
func (b *binding) convert(row *Row) ([]byte, error) {
	if object := jsontext.Value(row.Object); row.fromJSON && (object.Kind() != '{' || !object.IsValid()) { // a log's lines are not decoded
		return nil, errors.New("not a JSON object")
	}
	b.buffer = append(b.buffer[:0], '{')
	for name, value := range Members(row.Object) {
		if len(b.buffer) > 1 {
			b.buffer = append(b.buffer, ',')
		}
		c := b.column(name, row)
		var ok bool
		b.buffer, ok = convertValue(append(jsonvalue.AppendText(b.buffer, name), ':'), value, c.kind)
		if !c.doubted {
			c.doubted = b.doubtType(c, row.Place, value)
		}
		if !ok {
			return nil, fmt.Errorf("column %s: %.60s is not of type %s", name, value, c.kind)
		}
	}
	return append(b.buffer, '}'), nil
}

// doubtType reports a value that its declared type may have misread. The buffer ends in the converted value.
func (b *binding) doubtType(c *column, at Place, value jsontext.Value) bool {
	named := Column{Name: c.column, As: c.name}
	switch c.kind {
	case typeDateMDY, typeDateDMY:
		if endsInUTC(b.buffer) && !endsInUTC(value) {
			b.table.suggest(named, localTypeFor(c.kind))
			return true
		}
	case "list":
		if text := string(jsonvalue.Unquoted(value)); value.Kind() == '"' && isQuotedList(text) {
			b.table.suggest(named, textlist.Quoted)
			b.table.warnAt(at, "column "+c.column, "column %s: the type list does not remove the quotes or brackets of %q: "+
				"declare --column-type %s=%s, unless your rules expect them", c.column, clip(text), flagName(c.column), textlist.Quoted)
			return true
		}
	}
	return false
}

// inspect warns of a row's values that may be misread.
func (b *binding) inspect(row *Row) {
	expected := b.columns // most rows have them in this order
	for name, value := range Members(row.Object) {
		var c *column
		if len(expected) > 0 && expected[0].name == string(name) {
			c, expected = expected[0], expected[1:]
		} else {
			c = b.column(name, row)
		}
		c.inspect(&b.table, row.Place, value)
		if b.table.OnTexts != nil {
			c.texts = textsample.Add(c.texts, value)
		}
	}
}

// finish warns of what only a whole column shows.
func (b *binding) finish() {
	for _, c := range b.columns {
		c.finish(&b.table)
		if len(c.texts) > 0 {
			b.table.OnTexts(c.name, c.texts)
		}
	}
}
