package rules

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
)

// The keyword model is a value that has no state: the rows that another value names. As a condition, it is some over
// that value. So its ids are stored, merged and backfilled like any value source, and its dates have deadlines like
// those of any attribute.

// rowSource is the compiled keyword model.
type rowSource struct {
	model string
	id    *expression // a value source
	cells []string    // the members of a row that where or the value can read, sorted
	reads string      // equal for sources with the same model and cells
	// serverOnly says that id ignores what came with a public key.
	serverOnly bool
	// where and columns are those of a value. A condition gets all rows, with all of cells.
	where   *rowTest
	columns []string
}

// draftModelRows compiles the keyword model as a condition.
func (c *compiler) draftModelRows(d *draft, cond *audience.ModelRows) {
	d.leaf = &attributeLeaf{&attribute{value: c.rowsExpression(cond), inline: true}, c.comparison(cond.Comparison())}
}

func (c *compiler) rowsExpression(of *audience.ModelRows) *expression {
	c.withValues().readsRows = true
	declared := slices.IndexFunc(c.rs.models, func(m *audience.Model) bool { return m.Name == of.Model }) // CheckSet has found it
	c.serverOnly = of.IgnoresPages(c.rs.models[declared])
	source := &rowSource{model: of.Model, id: c.expression(of.ID), serverOnly: c.serverOnly, columns: of.Columns}
	c.serverOnly = false

	source.cells = slices.Clone(of.Columns)
	for i := range of.Where {
		column, _, _ := strings.Cut(of.Where[i].Path, ".")
		source.cells = append(source.cells, of.Where[i].Path, column)
	}
	source.cells = sortedSet(source.cells)
	source.reads = fmt.Sprintf("%s %q", source.model, source.cells)
	if len(of.Columns) > 0 {
		source.where = c.comparison(of.Comparison()).rowTest()
	}
	return &expression{
		rows:        source,
		inputs:      []*attribute{{name: "id", scope: c.scope, inline: true, value: source.id}},
		result:      cel.DynType,
		fingerprint: textID(fmt.Sprintf("%s %x", audience.CanonicalCondition(of), source.id.fingerprint)),
	}
}

// rowSources returns the sources of current rows on which a value depends.
func (x *expression) rowSources() (all []*rowSource) {
	for _, input := range x.reached() {
		if input.rows != nil {
			all = append(all, input.rows)
		}
	}
	return all
}

// rowSourcesOf returns the sources of current rows on which a condition depends.
func (rs *RuleSet) rowSourcesOf(c condIndex) []*rowSource {
	if l, ok := rs.conds[c].leaf.(*attributeLeaf); ok {
		return l.attribute.value.rowSources()
	}
	return nil
}

func (rs *RuleSet) indexRowReaders() {
	if len(rs.models) == 0 {
		return
	}
	for i := range rs.conds {
		if len(rs.rowSourcesOf(condIndex(i))) > 0 {
			rs.rowReaders = append(rs.rowReaders, condIndex(i))
		}
	}
}

// currentRows returns the rows that an expression names, in the order of their ids. Without any, it is missing.
func (e *Evaluator) currentRows(x *expression) valueResult {
	source := x.rows
	y := e.evaluate(source.id)
	var rows []any
	for _, id := range countedIDs(y.value) {
		e.set.requireRows()
		text, found := e.set.rows[source.model].Row(id)
		if !found {
			continue
		}
		row := decodeCells(text, source.cells)
		if source.where == nil {
			rows = append(rows, row)
		} else if source.where.matches(row, e.now) {
			rows = append(rows, source.project(row))
		}
	}
	y.value = nil
	if rows != nil {
		y.value = rows
	}
	return y
}

// missingRow says what a false model condition lacks.
func (e *Evaluator) missingRow(source *rowSource) string {
	const shown = 3
	switch ids := countedIDs(e.evaluate(source.id).value); {
	case len(ids) == 0:
		return "an id to look up"
	case len(ids) > shown:
		return fmt.Sprintf("a matching row for one of %d ids, such as %.40q", len(ids), ids[:shown])
	default:
		return fmt.Sprintf("a matching row for %.40q", ids)
	}
}

// countedIDs returns the distinct ones among the first [audience.ModelIDsMax] ids of a value.
func countedIDs(x any) (ids []string) {
	v, seen := valueOf(x), 0
	for id := range v.ids {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
		seen++
		if seen == audience.ModelIDsMax {
			break
		}
	}
	return ids
}

// decodeCells returns some members of an encoded row. names is sorted.
func decodeCells(row string, names []string) map[string]any {
	cells := make(map[string]any, len(names))
	sc := scanner{s: row}
	if sc.peek() != '{' {
		return cells
	}
	for ok := sc.open('}'); ok; ok = sc.more('}') {
		name, _ := sc.name()
		if _, wanted := slices.BinarySearch(names, name); !wanted {
			sc.skip()
			continue
		}
		var cell value
		if sc.value(&cell) && cell.kind != missingValue {
			cells[name] = cell.plain()
		}
	}
	return cells
}

// project removes the cells that only where reads.
func (s *rowSource) project(row map[string]any) map[string]any {
	for _, name := range s.cells {
		if !slices.Contains(s.columns, name) {
			delete(row, name)
		}
	}
	return row
}

// changedIDs returns the ids whose rows were added or removed, or differ in a cell that the source reads.
func (s *rowSource) changedIDs(before, after *model.Table) map[string]bool {
	ids := make(map[string]bool)
	for d := range model.Diff(before, after) {
		if d.Before == "" || d.After == "" || !equalPlain(decodeCells(d.Before, s.cells), decodeCells(d.After, s.cells)) {
			ids[d.ID] = true
		}
	}
	return ids
}

// unreadIDs says why a value lacks some rows, for an explanation: an id is unknown, or a page has set it.
func (e *Evaluator) unreadIDs(x *expression) string {
	var reasons []string
	for _, source := range x.rowSources() {
		ids := countedIDs(e.compute(source.id, false).value)
		if ignored := e.ignoredID(source, ids); ignored != "" {
			reasons = append(reasons, ignored)
		}
		unknown := slices.DeleteFunc(ids, func(id string) bool {
			_, found := e.set.rows[source.model].Row(id)
			return found
		})
		if len(unknown) > 0 {
			reasons = append(reasons, fmt.Sprintf("model %s has no row %s", source.model, quotedIDs(unknown)))
		}
	}
	return strings.Join(sortedSet(reasons), "; ")
}

// ignoredID names an id that does not count, because no server has set it. counted are those that do.
func (e *Evaluator) ignoredID(source *rowSource, counted []string) string {
	trait, ofTrait := e.set.conds[source.id.source].leaf.(*traitLeaf)
	if !ofTrait {
		if source.serverOnly && len(counted) == 0 {
			return "no server's event has named a row, and those of pages are ignored"
		}
		return ""
	}
	sent := newTraitLeaf(trait.path, nil).value(e.state.Traits)
	if ids := countedIDs(sent.plain()); source.serverOnly && len(ids) > 0 && !slices.Equal(ids, counted) {
		return fmt.Sprintf("the id %s is ignored, because no server has set %s for this user", quotedIDs(ids), trait.path)
	}
	return ""
}

// quotedIDs names the first of some ids.
func quotedIDs(ids []string) string {
	first := strconv.Quote(audience.ClipWord(ids[0]))
	if len(ids) == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, len(ids)-1)
}
