// Package model has the rows of models: shared tables, such as products or accounts, that a stored sync loads and
// that every node holds in memory.
//
// A [Table] is immutable, and a new version shares the unchanged rows with its predecessor. So a rule set can keep
// the rows of its own revision, and a replay can cross hundreds of loads. The package is pure.
package model

import (
	"iter"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// The limits of all models together.
const (
	RowsMax  = 250_000
	BytesMax = 64 << 20
)

// fanout is the width of both levels of a table. With [RowsMax] rows, a bucket has about 60.
const fanout = 64

// Table is one version of a model's rows, by id. Nil is the empty table.
type Table struct {
	groups [fanout]*group
	rows   int
	bytes  int
}

// Tables are the tables of one revision, by model. A missing one is empty.
type Tables map[string]*Table

// group is the buckets that a table copies together.
type group [fanout]bucket

// bucket is the rows whose ids have one hash, sorted by id.
type bucket []*entry

type entry struct{ id, row string }

// locate returns the group and the bucket of an id.
func locate(id string) (g, b int) {
	hash := xxhash.Sum64String(id)
	return int(hash / fanout % fanout), int(hash % fanout)
}

func (b bucket) search(id string) (int, bool) {
	return slices.BinarySearchFunc(b, id, func(e *entry, id string) int { return strings.Compare(e.id, id) })
}

func (t *Table) bucket(g, b int) bucket {
	if t == nil || t.groups[g] == nil {
		return nil
	}
	return t.groups[g][b]
}

// Len returns the number of rows.
func (t *Table) Len() int {
	if t == nil {
		return 0
	}
	return t.rows
}

// Bytes returns the size of the ids and the rows.
func (t *Table) Bytes() int {
	if t == nil {
		return 0
	}
	return t.bytes
}

// Row returns the row of an id, as [EncodeRow] writes it.
func (t *Table) Row(id string) (row string, found bool) {
	b := t.bucket(locate(id))
	if i, found := b.search(id); found {
		return b[i].row, true
	}
	return "", false
}

// All iterates over the ids and their rows. The order depends only on the ids.
func (t *Table) All() iter.Seq2[string, string] {
	return func(yield func(id, row string) bool) {
		for i := range fanout * fanout {
			for _, e := range t.bucket(i/fanout, i%fanout) {
				if !yield(e.id, e.row) {
					return
				}
			}
		}
	}
}

// Change sets the row of an id. An empty row removes it.
type Change struct{ ID, Row string }

// With returns the table after some changes, in their order. It copies their text, so that no row keeps a larger
// buffer alive.
func (t *Table) With(changes []Change) *Table {
	next := new(Table)
	if t != nil {
		*next = *t
	}
	var ownGroup [fanout]bool
	var ownBucket [fanout][fanout]bool
	for _, c := range changes {
		if row, _ := next.Row(c.ID); row == c.Row {
			continue
		}
		g, b := locate(c.ID)
		if !ownGroup[g] {
			ownGroup[g] = true
			next.groups[g] = next.groups[g].clone()
		}
		own := &next.groups[g][b]
		if !ownBucket[g][b] {
			ownBucket[g][b] = true
			*own = slices.Clone(*own)
		}
		next.set(own, c)
	}
	return next
}

func (g *group) clone() *group {
	if g == nil {
		return new(group)
	}
	return new(*g)
}

// set applies a change to a bucket that no other table shares.
func (t *Table) set(b *bucket, c Change) {
	i, found := b.search(c.ID)
	if found {
		t.rows--
		t.bytes -= len(c.ID) + len((*b)[i].row)
		*b = slices.Delete(*b, i, i+1)
	}
	if c.Row == "" {
		return
	}
	text := c.ID + c.Row
	*b = slices.Insert(*b, i, &entry{id: text[:len(c.ID)], row: text[len(c.ID):]})
	t.rows++
	t.bytes += len(text)
}

// Difference is a row that two tables do not have alike. An empty row is a missing one.
type Difference struct{ ID, Before, After string }

// Diff iterates over the differences between two tables, in the order of [Table.All]. It does not read the buckets that
// they share.
func Diff(from, to *Table) iter.Seq[Difference] {
	return func(yield func(Difference) bool) {
		for i := range fanout * fanout {
			g, b := i/fanout, i%fanout
			if !diffBuckets(from.bucket(g, b), to.bucket(g, b), yield) {
				return
			}
		}
	}
}

func diffBuckets(from, to bucket, yield func(Difference) bool) bool {
	for len(from)+len(to) > 0 {
		var d Difference
		switch {
		case len(from) > 0 && len(to) > 0 && from[0] == to[0]:
			from, to = from[1:], to[1:]
			continue
		case len(to) == 0 || (len(from) > 0 && from[0].id < to[0].id):
			d = Difference{ID: from[0].id, Before: from[0].row}
			from = from[1:]
		case len(from) == 0 || to[0].id < from[0].id:
			d = Difference{ID: to[0].id, After: to[0].row}
			to = to[1:]
		default:
			d = Difference{ID: to[0].id, Before: from[0].row, After: to[0].row}
			from, to = from[1:], to[1:]
		}
		if d.Before != d.After && !yield(d) {
			return false
		}
	}
	return true
}
