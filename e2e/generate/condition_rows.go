package generate

import "github.com/usher-audiences/usher/rules/audience"

// rowsComparison draws a comparison of "items": a path through its rows, or some. With
// userZone, anniversaries may take their zone from a trait.
func (d *generator) rowsComparison(userZone bool) audience.Comparison {
	if d.chance(40) {
		c := d.rowField(userZone, true, 1)
		c.Path = "items." + c.Path
		return c
	}
	return d.some("items", userZone, true, 1)
}

// some draws a test of the rows at a path, nested up to a depth. Only a timed one has
// relative dates.
func (d *generator) some(path string, userZone, timed bool, depth int) audience.Comparison {
	rows := &audience.Rows{}
	for range pick(d.Source, 0, 1, 1, 1, 2, 2, 3) {
		rows.Where = append(rows.Where, d.rowField(userZone, timed, depth))
	}
	rows.Where = firstOfEachPath(rows.Where)
	if count := d.countOperators(); d.chance(40) && (len(count) > 1 || count[0] != audience.Operator{Op: audience.OpGte, Operand: 1.0}) {
		rows.Count = count
	}
	return compare(path, audience.OpSome, rows)
}

// rowsValue draws a value that is the matching rows of a trait, a context or an event.
func (d *generator) rowsValue() *audience.Value {
	kind := d.IntN(4)
	c := d.some("items", true, kind > 0, 1)
	c.Operators[0].Operand.(*audience.Rows).Count = nil
	switch kind {
	case 0:
		return &audience.Value{Of: &audience.Aggregate{Kind: pick(d.Source, audience.First, audience.Last), Property: c.Path, Match: d.match(), Within: d.window(), Operators: c.Operators}}
	case 1:
		return &audience.Value{Of: &audience.ContextProperty{Comparison: c}}
	}
	return &audience.Value{Of: &audience.Trait{Comparison: c}}
}

func (d *generator) rowField(userZone, timed bool, depth int) audience.Comparison {
	switch n := d.IntN(10); {
	case n < 2 && timed:
		return d.dateComparison("due")
	case n < 4 && timed:
		return d.calendarComparison("due", userZone)
	case n == 4 && depth > 0:
		return d.some("parts", userZone, timed, depth-1)
	case n < 7:
		return d.numberComparison(pick(d.Source, "price", "price", "parts.price", "size.width"))
	case n == 7 && d.chance(50):
		return d.versionComparison()
	case n == 7:
		return d.listComparison("tags")
	}
	return d.textComparison("plan")
}

// addRows adds "items" to some properties, contexts and traits.
func (t *Traffic) addRows(to map[string]any, now int64) {
	if t.chance(40) {
		to["items"] = t.rows(now, 1)
	}
	if t.chance(3) {
		to["items.price"] = pick[any](t.Source, 10, nil)
	}
}

// rows draws a list of objects, now and then with other members or in another shape.
func (t *Traffic) rows(now int64, depth int) any {
	if t.chance(15) {
		return pick[any](t.Source, t.row(now, depth), []any{[]any{t.row(now, depth)}}, "none", nil)
	}
	rows := make([]any, t.IntN(5))
	for i := range rows {
		if rows[i] = t.row(now, depth); t.chance(8) {
			rows[i] = pick[any](t.Source, nil, 10, "pro")
		}
	}
	return rows
}

func (t *Traffic) row(now int64, depth int) map[string]any {
	row := map[string]any{}
	if t.chance(70) {
		row["plan"] = pick(t.Source, append(plans(), nil)...)
	}
	if t.chance(70) {
		row["price"] = pick[any](t.Source, 0, 9.5, 10, 100, "10", -3, []any{10, nil, []any{100}}, []any{}, nil)
	}
	if t.chance(30) {
		row["tags"] = pick[any](t.Source, []any{"new"}, []any{"NEW", "sale"}, []any{nil}, "new")
	}
	if t.chance(60) {
		row["due"] = anyDate(t.Source, now)
	}
	if t.chance(20) {
		row["size"] = map[string]any{"width": pick(t.Source, 10, 100)}
	}
	if t.chance(10) {
		row["size.width"] = 9.5
	}
	if depth > 0 && t.chance(30) {
		row["parts"] = t.rows(now, depth-1)
	}
	t.addBirthday(row, now)
	t.addVersion(row)
	t.addIDs(row, "product_id")
	return row
}
