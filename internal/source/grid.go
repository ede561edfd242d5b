package source

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/source/formula"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/naming"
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

// extent returns the length of a record without its blank fields at the end.
func extent(record []string) int {
	n := len(record)
	for n > 0 && strings.TrimSpace(record[n-1]) == "" {
		n--
	}
	return n
}

// findHeader returns the index of the header among the first records: the first that names the
// key, unless a later one does and is wider than all in between, as below the title "Sorted by,id".
// If none names it, a table without a key starts at the first record with several fields.
func (in *input) findHeader(records [][]string) int {
	names := []string{"userid", "anonymousid", "timestamp"}
	if key := cmp.Or(in.Key, in.UserColumn); key != "" {
		names = []string{naming.Plain(key)}
	}
	header, widest := -1, 0
	for i, record := range records {
		named := slices.ContainsFunc(record, func(field string) bool { return slices.Contains(names, naming.Plain(field)) })
		if named && extent(record) > widest {
			header = i
		}
		if header >= 0 {
			widest = max(widest, extent(record))
		}
	}
	if header < 0 && in.Key == "" {
		header = slices.IndexFunc(records, func(record []string) bool { return filled(record) > 1 })
	}
	return max(header, 0)
}

// isExport reports whether a header is that of an audience's export.
func isExport(header []string) bool {
	return len(header) >= 2 && header[0] == "key" && header[1] == "since"
}

// grid turns the records of a CSV file or a worksheet into rows.
type grid struct {
	Layout
	in      *input
	each    func(Row) error
	header  []string
	width   int      // of the file's own records
	extra   []string // the values of constant columns
	escaped []int    // the columns whose cells lose an export's apostrophe
	export  bool     // the file is an audience's export, which has no total
	user    int      // the column of the key or the user id, or -1
	total   *Row     // held back until it is known whether it is the last row
	totalAs string   // its label
	scratch []byte
}

func (in *input) newGrid(header []string, each func(Row) error) (*grid, error) {
	g := &grid{in: in, each: each, width: len(header), export: isExport(header)}
	for _, name := range header {
		if g.export {
			name = formula.Unescape(name)
		}
		g.header = append(g.header, strings.TrimSpace(in.legacyText(name)))
	}
	g.header, g.extra = in.withConstants(g.header)
	var err error
	if g.Layout, err = NewLayout(in.Table, g.header); err != nil {
		return nil, err
	}
	g.user = naming.Index(g.header, cmp.Or(in.Key, in.UserColumn))
	if in.Key == "" && in.UserColumn == "" {
		g.user = slices.IndexFunc(g.header, func(name string) bool { return naming.Plain(name) == "userid" })
	}
	for i, name := range g.header {
		kind := in.typeAmong(g.header, name)
		// Other programs escape ids in the same way, but elsewhere an apostrophe may be the user's text.
		if (g.export || i == g.user) && kind != typeText && kind != typeEscaped {
			g.escaped = append(g.escaped, i)
		}
	}
	return g, nil
}

// withConstants appends the constant columns that a file does not have itself, and
// returns their values.
func (in *input) withConstants(columns []string) (all, values []string) {
	for _, c := range in.constants {
		if !naming.Has(columns, c.name) {
			columns, values = append(columns, c.name), append(values, c.value)
		}
	}
	return columns, values
}

// add delivers a record. A field whose literal is true is JSON already.
func (g *grid) add(record []string, literal []bool) error {
	isName := func(field, name string) bool {
		return strings.TrimSpace(strings.TrimPrefix(field, byteOrderMark)) == name
	}
	if g.width > 1 && slices.EqualFunc(record, g.header[:g.width], isName) {
		return nil // files that were concatenated repeat their header
	}
	record = append(record, g.extra...)
	for _, i := range g.escaped {
		record[i] = formula.Unescape(record[i])
	}
	key := g.in.legacyText(KeyOf(&g.Layout, record))
	row := g.Row([]byte(key), func(to []byte, i int) []byte {
		switch {
		case record[i] == "":
			return jsonvalue.AppendNull(to)
		case i < len(literal) && literal[i]:
			return append(to, record[i]...)
		}
		g.scratch = append(g.scratch[:0], g.in.legacyText(record[i])...)
		return jsonvalue.AppendText(to, g.scratch)
	})
	row.unescaped = g.export
	if held := g.total; held != nil {
		g.total = nil
		g.in.warn("subtotal", "the row with the key %q may be a total, but it is not the last row and is read", g.totalAs)
		if err := g.each(*held); err != nil {
			return err
		}
	}
	if row.Bad == nil && g.user >= 0 && !g.export && isTotal(record[g.user]) {
		g.total, g.totalAs = &Row{Key: row.Key, Object: bytes.Clone(row.Object), Place: g.in.at}, strings.Clone(record[g.user])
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
	return g.Names
}
