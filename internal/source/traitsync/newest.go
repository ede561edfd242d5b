package traitsync

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/rules/membership"
)

// Newest limits a list to each user's rows with the highest values in a column. The zero value keeps all.
type Newest struct {
	Rows int    `json:"rows" yaml:"rows"`
	By   string `json:"by"   yaml:"by"`
}

// newestRowsMax bounds the memory for one user's rows.
const newestRowsMax = 1000

// limit sets the limit of a list, unless newest is nil.
func (f *Feed) limit(list string, newest *Newest) {
	if newest == nil {
		return
	}
	if f.Newest == nil {
		f.Newest = make(map[string]Newest)
	}
	f.Newest[list] = *newest
}

func (n Newest) check(selected []source.Column) error {
	switch {
	case n.Rows < 1 || n.Rows > newestRowsMax:
		return fmt.Errorf("expected rows from 1 to %d, as in {rows: 100, by: placed_at}", newestRowsMax)
	case n.By == "":
		return errors.New("by must name the column that orders the rows, as in {rows: 100, by: placed_at}")
	case n.field(selected) == "":
		return fmt.Errorf("add %q to the list's columns", n.By)
	}
	return nil
}

// field returns the name that the column has in the rows, or "" if it is not selected. By may be either of its names.
func (n Newest) field(selected []source.Column) string {
	if len(selected) == 0 {
		return n.By
	}
	var inSource, inRows []string
	for _, c := range selected {
		inSource = append(inSource, c.Name)
		inRows = append(inRows, c.As)
	}
	for _, names := range [][]string{inSource, inRows} {
		if i := naming.Index(names, n.By); i >= 0 {
			return inRows[i]
		}
	}
	return ""
}

// ranker reads the ranks of one list's rows.
type ranker struct {
	field string
	kind  source.PositionKind // of all values so far; 0 before the first
}

// appendRank refuses a value that it cannot order: as the oldest, a customer's last order might be dropped.
func (r *ranker) appendRank(to, object []byte) ([]byte, error) {
	rank := int64(unranked)
	if text := string(jsonvalue.Unquoted(r.value(object))); text != "" && text != "null" {
		at := positionOf(text)
		if at.Kind == 0 {
			return to, fmt.Errorf("column %s has neither an ISO date nor a whole number: correct it, or declare its type", r.field)
		}
		if r.kind != 0 && at.Kind != r.kind {
			return to, fmt.Errorf("column %s has both dates and numbers", r.field)
		}
		rank, r.kind = at.Value, at.Kind
	}
	return binary.BigEndian.AppendUint64(to, uint64(rank)), nil
}

// value returns a row's field, preferably by its exact name, or nil.
func (r *ranker) value(object []byte) []byte {
	for name, value := range source.Members(object) {
		if string(name) == r.field {
			return value
		}
	}
	plain := naming.Plain(r.field)
	for name, value := range source.Members(object) {
		if naming.Plain(string(name)) == plain {
			return value
		}
	}
	return nil
}

// positionOf reads a cursor's values, and the other dates that rules read, such as a time without seconds.
// It reads no fraction, which a cursor rounds down: in a spreadsheet's 46418.75, that is the time of day.
func positionOf(text string) source.Position {
	if number, err := strconv.ParseFloat(text, 64); err == nil && number != math.Floor(number) {
		return source.Position{}
	}
	if at := source.ParsePosition(text); at.Kind != 0 {
		return at
	}
	if at, ok := membership.ParseDate(text); ok {
		return source.Position{Kind: source.TimePosition, Value: at.UnixMicro()}
	}
	return source.Position{}
}

// newestRows selects among one user's rows of a list. It holds at most twice its limit.
type newestRows struct {
	limit int
	rows  []rankedRow
	added int
}

type rankedRow struct {
	rank   int64
	order  int // in the source
	object []byte
}

func (n *newestRows) add(rank int64, object []byte) {
	object = object[:min(len(object), usher.MessageMax+1)] // enough to be refused as too large
	n.rows = append(n.rows, rankedRow{rank: rank, order: n.added, object: bytes.Clone(object)})
	n.added++
	if len(n.rows) == 2*n.limit {
		n.trim()
	}
}

// trim breaks ties by content. A database returns rows in any order, and another choice would look like a change.
func (n *newestRows) trim() {
	slices.SortFunc(n.rows, func(a, b rankedRow) int {
		return cmp.Or(cmp.Compare(b.rank, a.rank), bytes.Compare(b.object, a.object))
	})
	n.rows = n.rows[:min(len(n.rows), n.limit)]
}

// take returns the newest rows in the source's order, and starts over. They are valid until the next add.
func (n *newestRows) take() []rankedRow {
	n.trim()
	rows := n.rows
	slices.SortFunc(rows, func(a, b rankedRow) int { return cmp.Compare(a.order, b.order) })
	n.rows, n.added = rows[:0], 0
	return rows
}

// withListAdvice adds a remedy to the error of a user who is too large, if a list is their largest part.
func (r *reading) withListAdvice(p *userRows, tooLarge error) error {
	largest, size := 0, len(p.row)
	for i, list := range p.lists {
		if len(list) > size {
			largest, size = i+1, len(list)
		}
	}
	largest = cmp.Or(p.large, largest)
	if largest == 0 {
		return tooLarge
	}
	return fmt.Errorf("%w; select fewer columns of the list %s, or keep fewer of its rows with newest: {rows: N, by: COLUMN}; "+
		"counts and sums then cover only those", tooLarge, r.listNames()[largest-1])
}
