package source

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
)

// titlesMax is how many rows are searched for the header.
const titlesMax = 30

func filled(record []string) (n int) {
	for _, field := range record {
		if strings.TrimSpace(field) != "" {
			n++
		}
	}
	return n
}

func blank(record []string) bool {
	return !slices.ContainsFunc(record, func(field string) bool { return strings.TrimSpace(field) != "" })
}

// findHeader returns the index of the header among the first records: the first that
// names the key and is wider than all before it. Without such a record it returns 0.
func (in *input) findHeader(records [][]string) int {
	widest, key := 0, cmp.Or(in.Key, in.UserColumn)
	for i, record := range records {
		n := filled(record)
		named := slices.ContainsFunc(record, func(field string) bool { return strings.EqualFold(strings.TrimSpace(field), key) })
		if n > widest && (key != "" && named || key == "" && n > 1) {
			return i
		}
		widest = max(widest, n)
	}
	return 0
}

// grid turns the records of a CSV file or a worksheet into rows.
type grid struct {
	object
	in      *input
	each    func(Row) error
	header  []string
	width   int      // of the file's own records
	extra   []string // the values of constant columns
	checks  []check
	user    int    // the column of the key or the user id, or -1
	total   *Row   // held back until it is known whether it is the last row
	totalAs string // its label
	scratch []byte
}

func (in *input) newGrid(header []string, each func(Row) error) (*grid, error) {
	g := &grid{in: in, each: each, width: len(header)}
	for _, name := range header {
		g.header = append(g.header, strings.TrimSpace(in.legacyText(name)))
	}
	g.header, g.extra = in.withConstants(g.header)
	var err error
	if g.layout, err = in.layout(g.header); err != nil {
		return nil, err
	}
	if g.user = indexOf(g.header, cmp.Or(in.Key, in.UserColumn)); in.Key == "" && in.UserColumn == "" {
		g.user = slices.IndexFunc(g.header, func(name string) bool { return plainName(name) == "userid" })
	}
	g.checks = make([]check, len(g.header))
	for i, name := range g.header {
		g.checks[i] = check{column: name, done: g.labels[i] == nil || in.Warn == nil || in.typeOf(name) != ""}
	}
	return g, nil
}

// withConstants appends the constant columns that a file does not have itself, and
// returns their values.
func (in *input) withConstants(columns []string) (all, values []string) {
	for _, c := range in.constants {
		if !hasColumn(columns, c.name) {
			columns, values = append(columns, c.name), append(values, c.value)
		}
	}
	return columns, values
}

// add delivers a record. A field whose literal is true is JSON already.
func (g *grid) add(record []string, literal []bool) error {
	if g.width > 1 && slices.EqualFunc(record, g.header[:g.width], func(a, b string) bool { return strings.TrimPrefix(a, byteOrderMark) == b }) {
		return nil // files that were concatenated repeat their header
	}
	record = append(record, g.extra...)
	key := g.in.legacyText(keyOf(&g.layout, record))
	row := g.row([]byte(key), func(to []byte, i int) []byte {
		switch {
		case record[i] == "":
			return appendNull(to)
		case i < len(literal) && literal[i]:
			return append(to, record[i]...)
		}
		g.checks[i].inspect(g.in, record[i])
		g.scratch = append(g.scratch[:0], g.in.legacyText(record[i])...)
		return appendText(to, g.scratch)
	})
	if held := g.total; held != nil {
		g.total = nil
		g.in.warn("subtotal", "the row with the key %q may be a total, but it is not the last row and is read", g.totalAs)
		if err := g.each(*held); err != nil {
			return err
		}
	}
	if row.Bad == nil && g.user >= 0 && isTotal(record[g.user]) {
		g.total, g.totalAs = &Row{Key: row.Key, Object: bytes.Clone(row.Object)}, strings.Clone(record[g.user])
		return nil
	}
	return g.each(row)
}

func isTotal(key string) bool {
	key = strings.TrimRight(key, ": ")
	return slices.ContainsFunc([]string{"total", "totals", "grand total", "subtotal", "summe", "gesamt", "totaal", "totale"},
		func(label string) bool { return len(key) == len(label) && strings.EqualFold(key, label) })
}

// finish reports the problems that only the whole file shows, and returns the column names.
func (g *grid) finish() []string {
	if g.total != nil {
		g.in.warn("total", "the last row, %q, is a total and is skipped", g.totalAs)
	}
	for i := range g.checks {
		g.checks[i].finish(g.in)
	}
	return g.names
}
