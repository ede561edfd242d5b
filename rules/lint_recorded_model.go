package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A linter reads events as they were sent, and those have nothing at a path such as product_id.brand. If the rule set
// has rows, the linter looks the value up, as evaluation does. Otherwise it checks only that events have product_id.
// It does the same for a column that no load has brought, which `usher apply` and the sync report.

// checkedRowsMax bounds the rows of a model that the second reading takes.
const checkedRowsMax = 10_000

// modelView is what a linter knows of models. Nil knows of none.
type modelView struct {
	set  *RuleSet
	rows model.Tables // those of set, except for a near miss
	// mayBeLater says, for a near miss, that a load may have changed the rows since its event.
	mayBeLater bool
}

// modelView returns nil if the rule set is nil, or has no model.
func (rs *RuleSet) modelView() *modelView {
	if rs == nil || len(rs.models) == 0 {
		return nil
	}
	return &modelView{set: rs, rows: rs.rows}
}

// knows reports whether the values of a column can be checked.
func (m *modelView) knows(read columnRead) bool {
	return m != nil && m.set.rows != nil && m.set.lists(read)
}

// rowPath is the part of a [checkedPath] that reads a model.
type rowPath struct {
	view   *modelView
	id     *idPath // the first that it passes
	column string  // the rest of the path; empty with join
	join   *join   // set for a list whose rows some reads through an id
	known  bool    // the view knows all columns that it reads
}

// path returns the checked path for one in where. fields are those of its some, if it has one.
func (m *modelView) path(path string, fields []audience.Comparison) checkedPath {
	p := newCheckedPath(path)
	if m == nil {
		return p
	}
	reads := lookups{ids: m.set.paths.ids}
	if id, column := reads.split(path); id != nil {
		p.row = &rowPath{view: m, id: id, column: column, known: m.knows(columnRead{id.model, column})}
		return p
	}
	join := reads.joinOf(path, fields)
	if join == nil {
		return p
	}
	unknown := func(read columnRead) bool { return !m.knows(read) }
	p.row = &rowPath{view: m, join: join, known: !slices.ContainsFunc(reads.columns, unknown)}
	eachComparedPath(path+".", fields, func(_ audience.Place, field string) {
		if p.row.id == nil {
			p.row.id, _ = reads.split(field)
		}
	})
	return p
}

// lacksRows reports whether the path reads a column whose values are not at hand.
func (p checkedPath) lacksRows() bool { return p.row != nil && !p.row.known }

// ids returns the id or the list of ids that an event has.
func (r *rowPath) ids(body map[string]any) value { return newCheckedPath(r.id.path).in(body) }

// rowsOf returns the rows that some ids name.
func (r *rowPath) rowsOf(ids *value) []string { return appendRows(nil, r.view.rows[r.id.model], ids) }

// inModel is [checkedPath.in] for a path that reads a model.
func (p checkedPath) inModel(body map[string]any) value {
	r := p.row
	if r.join == nil {
		ids := r.ids(body)
		return columnOf(r.rowsOf(&ids), r.column, ids.kind == listValue)
	}
	sent := checkedPath{top: p.top, rest: p.rest}
	joined := r.join.apply(sent.in(body), r.view.rows)
	r.join.removeMarkers(joined)
	return joined
}

// removeMarkers prepares the result of [join.apply] for messages, which should show only columns and sent fields.
func (j *join) removeMarkers(joined value) {
	for row := range joined.rows {
		delete(row, idMember)
		for _, f := range j.fields {
			cell := valueOf(row[f.path])
			if cell.kind == missingValue {
				delete(row, f.path)
			} else if f.inner != nil {
				f.inner.removeMarkers(cell)
			}
		}
	}
}

// check points a check of an event's value at a path. If the rows are not at hand, it returns a check of the id
// instead, or nil if the comparison needs no value.
func (m *modelView) check(v *valueCheck, path string) *valueCheck {
	if v == nil {
		return nil
	}
	p := m.path(path, rowFields(v.of))
	if p.row == nil {
		return v
	}
	id := newValueCheck(existenceOf(v.of.Place, p.row.id.path), "", newCheckedPath(p.row.id.path))
	if p.row.known {
		v.paths, v.lookups = []checkedPath{p}, &lookupCheck{path: p.row, id: id}
		return v
	}
	if v.held {
		return nil
	}
	return id
}

// existenceOf returns the comparison that a path has a value.
func existenceOf(at audience.Place, path string) *audience.Comparison {
	return &audience.Comparison{Place: at, Path: path, Operators: []audience.Operator{{Op: audience.OpExists, Operand: true}}}
}

// lookupCheck collects evidence about the ids through which a [valueCheck] reads a model.
type lookupCheck struct {
	path    *rowPath
	id      *valueCheck
	named   bool    // some event has named a row
	unknown samples // ids, until then
}

func (l *lookupCheck) take(body map[string]any) {
	if l.named || !l.id.take(body, 0) {
		return
	}
	ids := l.path.ids(body)
	l.named = len(l.path.rowsOf(&ids)) > 0
	l.unknown.add("", &ids)
}

// finding reports that no event has the id, or that no id names a row.
func (l *lookupCheck) finding(of string, names []string) (audience.Diagnostic, bool) {
	if l.named {
		return audience.Diagnostic{}, false
	}
	if !l.id.held {
		return l.id.finding(of, names)
	}
	id := l.path.id
	return audience.Diagnostic{
		Place:   l.id.of.Place,
		Message: fmt.Sprintf("no recorded %s names a row of model %s with its %s", of, id.model, id.path),
		Remedy:  l.unknown.String() + "; an id must have the same text as the model's key",
	}, true
}

// explainMiss corrects a near miss whose cause is the id, and says which rows it has read.
func (r *rowPath) explainMiss(miss *membership.NearMiss, body map[string]any) {
	ids := r.ids(body)
	named := countedIDs(ids.plain())
	if len(named) == 0 {
		miss.Found, miss.Hint = describeFound(r.id.path, &ids), newCheckedPath(r.id.path).misplaced(body)
		return
	}
	if len(r.rowsOf(&ids)) == 0 {
		miss.Found = fmt.Sprintf("model %s has no row %s", r.id.model, quotedIDs(named))
	}
	if miss.Hint == "" && r.view.mayBeLater {
		miss.Hint = fmt.Sprintf("this is model %s at the explained time; the event has read it as it was then", r.id.model)
	}
}

// suggestColumn completes the finding that no event has a path, if the path seems to mean a model's column: product.brand
// or brand for product_id.brand. recorded has the names that the events have, by top-level member.
func (m *modelView) suggestColumn(d *audience.Diagnostic, path string, recorded map[string]map[string]bool) {
	if m == nil {
		return
	}
	shorterFirst := func(a, b *idPath) int { return cmp.Compare(strings.Count(a.path, "."), strings.Count(b.path, ".")) }
	for _, id := range slices.SortedStableFunc(slices.Values(m.set.paths.ids), shorterFirst) {
		at := newCheckedPath(id.path)
		root, _, _ := strings.Cut(at.rest, ".")
		if !recorded[at.top][root] {
			continue
		}
		column, namesModel := strings.CutPrefix(path, id.model+".")
		besideID := false
		if !namesModel {
			column, besideID = strings.CutPrefix(path, id.path[:strings.LastIndexByte(id.path, '.')+1])
		}
		listed := m.set.listed[id.model]
		has := slices.Contains(listed, m.set.column(columnRead{id.model, column}))
		mayHave := has || len(listed) == 0
		if (namesModel && mayHave) || (besideID && has && d.Nearest == "") {
			d.Nearest, d.Remedy = "", fmt.Sprintf("to read that column of model %s, write %s.%s", id.model, id.path, column)
			return
		}
	}
}

// tableCheck holds the comparisons of the keyword model, which were tried on the model's rows.
type tableCheck struct {
	model string
	where []*valueCheck
}

// wantRows checks the keyword model: that its trait is sent, and its comparisons against the rows.
func (s *Sightings) wantRows(c *audience.ModelRows) {
	if trait, ok := c.ID.Of.(*audience.Trait); ok {
		s.condition(&audience.Trait{Comparison: *existenceOf(c.ID.Place, trait.Path)})
	}
	check := tableCheck{model: c.Model}
	for i := range c.Where {
		w := &c.Where[i]
		v := newValueCheck(w, "", checkedPath{rest: w.Path})
		if v == nil || !s.models.knows(columnRead{c.Model, w.Path}) {
			continue
		}
		for _, row := range s.models.rows[c.Model].All() {
			if v.enough() {
				break
			}
			cell := cellOf(row, w.Path)
			v.take(map[string]any{w.Path: cell.plain()}, 0)
		}
		check.where = append(check.where, v)
	}
	s.ofTables = append(s.ofTables, check)
}

// unmatchedTexts notes the texts that no row has. A load may still bring them. It leaves out other comparisons, such
// as in_stock: false, which often wait for a load, and those at the explained places.
func (c *tableCheck) unmatchedTexts(explained map[audience.Place]bool) (ds audience.Diagnostics) {
	namesText := func(o audience.Operator) bool { return len(textOperands(&o)) > 0 }
	for _, v := range c.where {
		unmatched := !v.held && v.found > 0 && v.uncomparable == 0
		if !unmatched || v.anyValue || explained[v.of.Place] || !slices.ContainsFunc(v.of.Operators, namesText) {
			continue
		}
		ds = append(ds, audience.Diagnostic{
			Place: v.of.Place, Note: true, Remedy: v.failed.String(),
			Message: fmt.Sprintf("no row of model %s has %s %s", c.model, v.of.Path, v.needs),
		})
	}
	return ds
}

// tableReading is the second reading of the comparisons of the keyword model.
type tableReading struct {
	table *model.Table
	where []*comparisonReading
}

// modelRows adds the keyword model.
func (b *readingBuilder) modelRows(c *audience.ModelRows, at site) {
	b.condition(c.ID, at.at("id").times(0))
	var where []*comparisonReading
	for i := range c.Where {
		w := &c.Where[i]
		if !b.models.knows(columnRead{c.Model, w.Path}) {
			continue
		}
		column := b.comparison(w, at.at("where", w.Path), w.Path+" of model "+c.Model, "model "+c.Model+" "+w.Path)
		column.paths, column.source = []checkedPath{{rest: w.Path}}, sourceOfModel(c.Model)
		where = append(where, column)
	}
	if len(where) > 0 {
		b.tables = append(b.tables, tableReading{table: b.models.rows[c.Model], where: where})
	}
}

// read gives the rows to the comparisons, once those are prepared.
func (t tableReading) read() {
	taken := 0
	for _, row := range t.table.All() {
		takeAll(t.where, objectAt(row), origin{})
		taken++
		if taken == checkedRowsMax {
			return
		}
	}
}

// source names who has to correct the values at a path.
func (p checkedPath) source() string {
	if p.row == nil || p.row.join != nil {
		return theSender
	}
	return sourceOfModel(p.row.id.model)
}

const theSender = "the sender"

func sourceOfModel(name string) string { return "the source of model " + name }

// unlistedColumn says, for an explanation, that a condition reads a column which no load has brought. Otherwise it is empty.
func (rs *RuleSet) unlistedColumn(c audience.Condition) string {
	if len(rs.models) == 0 {
		return ""
	}
	w := &readWalk{set: rs, seen: make(map[readVisit]bool)}
	w.condition(c, readRole{})
	for _, read := range w.found {
		if len(read.Unlisted) > 0 {
			return fmt.Sprintf("no load of model %s has brought the column %s", read.Model, read.Unlisted[0])
		}
	}
	return ""
}
