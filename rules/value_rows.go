package rules

import (
	"errors"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// throughRows follows the rest of a path in every row of a list, and returns all values that
// it finds as one list. Without any, the value is missing.
func throughRows(rows []any, path []string) value {
	var found []any
	for _, row := range rows {
		if _, ok := row.(map[string]any); ok {
			v := stepwise(row, path)
			found = appendMembers(found, &v)
		}
	}
	if len(found) == 0 {
		return value{}
	}
	return valueOf(found)
}

// appendMembers appends a value, or the members of a list, without nulls.
func appendMembers(to []any, v *value) []any {
	switch v.kind {
	case missingValue:
		return to
	case listValue:
		for _, x := range v.list() {
			if x != nil {
				to = append(to, x)
			}
		}
		return to
	}
	return append(to, v.plain())
}

// rows extracts the wanted paths that lead through a list, in one pass. The results equal those of
// [throughRows].
func (x *extractor) rows(n *pathNode) bool {
	outer := x.found
	x.found = nil
	var lists [][]any
	var at map[int32]int // by slot: the index in lists, and from len(outer) on in the result
	first := len(outer)
	for ok := x.sc.open(']'); ok; ok = x.sc.more(']') {
		x.found = x.found[:0]
		if x.sc.peek() == '{' {
			x.object(n)
		} else {
			x.sc.skip()
		}
		for i := range x.found {
			v := &x.found[i]
			list, known := at[v.slot]
			if !known {
				if at == nil {
					at = make(map[int32]int)
				}
				list, at[v.slot] = len(lists), len(lists)
				lists, outer = append(lists, nil), append(outer, value{slot: v.slot, kind: listValue})
			}
			lists[list] = appendMembers(lists[list], v)
		}
	}
	x.found = outer[:first]
	for i, v := range outer[first:] {
		v.more = lists[i]
		if len(lists[i]) > 0 {
			x.found = append(x.found, v)
		}
	}
	return x.sc.err == nil
}

// rows iterates over the objects of a list. A single object is a list of one.
func (v *value) rows(yield func(row map[string]any) bool) {
	switch v.kind {
	case objectValue:
		yield(v.object())
	case listValue:
		for _, x := range v.list() {
			if row, ok := x.(map[string]any); ok && !yield(row) {
				return
			}
		}
	}
}

// rowTest is the compiled operand of some.
type rowTest struct {
	fields []rowField
	count  threshold
	timed  bool // time alone changes which rows match
}

// rowField compares the value at one path of a row.
type rowField struct {
	path    string
	names   []string // of path
	compare comparison
}

func (p predicate) prepareRows(o *audience.Operator) (predicate, error) {
	rows, ok := o.Operand.(*audience.Rows)
	if !ok {
		return p, errors.New("some needs the fields of a row")
	}
	count, err := prepareComparison(&audience.Comparison{Operators: rows.CountOperators()})
	if err != nil {
		return p, err
	}
	test := &rowTest{count: newThreshold(count)}
	for i := range rows.Where {
		w := &rows.Where[i]
		compare, err := prepareComparison(w)
		if err != nil {
			return p, err
		}
		test.fields = append(test.fields, rowField{path: w.Path, names: strings.Split(w.Path, "."), compare: compare})
		test.timed = test.timed || compare.timed()
	}
	p.scope, p.rows = ofWhole, test
	return p, nil
}

// rowTest returns the test of a comparison that is a some, and nil for any other.
func (c comparison) rowTest() *rowTest {
	if len(c) == 0 {
		return nil
	}
	return c[0].rows
}

func (f *rowField) value(row map[string]any) value {
	if flat := row[f.path]; flat != nil || len(f.names) == 1 {
		return valueOf(flat)
	}
	return stepwise(row, f.names)
}

func (t *rowTest) matches(row map[string]any, now int64) bool {
	for i := range t.fields {
		if v := t.fields[i].value(row); !t.fields[i].compare.holds(&v, now) {
			return false
		}
	}
	return true
}

// matching counts the matching rows of a value, up to limit.
func (t *rowTest) matching(v *value, now int64, limit int) (n int) {
	for row := range v.rows {
		if n == limit {
			break
		}
		if t.matches(row, now) {
			n++
		}
	}
	return n
}

func (t *rowTest) holds(v *value, now int64) bool {
	return t.count.holds(t.matching(v, now, t.count.settled))
}

// inUserZone is [comparison.inUserZone] for every field.
func (t *rowTest) inUserZone(e *Evaluator) *rowTest {
	out := *t
	out.fields = slices.Clone(t.fields)
	for i := range out.fields {
		out.fields[i].compare = out.fields[i].compare.inUserZone(e)
	}
	return &out
}

// yield returns a value as an attribute or a carried field has it: for some, the matching
// rows, or nothing if there are none. The comparison must not be timed.
func (c comparison) yield(v value) valueResult {
	y := valueResult{next: membership.Never}
	test := c.rowTest()
	if test == nil {
		y.value = v.plain()
		return y
	}
	var rows []any
	for row := range v.rows {
		if test.matches(row, 0) {
			rows = append(rows, row)
		}
	}
	if rows != nil {
		y.value = rows
	}
	return y
}

// shortOfValue is [shortOf] for a result of [Evaluator.observe].
func shortOfValue(observed any, ops []audience.Operator) string {
	for i := range ops {
		if rows, ok := ops[i].Operand.(*audience.Rows); ok {
			return shortOf(observed, rows.CountOperators(), 1)
		}
	}
	return shortOf(observed, ops, 0)
}
