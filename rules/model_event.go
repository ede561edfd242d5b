package rules

import (
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
)

// A path that continues past a model's id reads the row of that id. With the id path product_id, the event
// {"product_id": 7} has the brand of row "7" at product_id.brand.
//
// Such a path is in no trie, so nothing that the sender has put there is ever read. Its value is derived from the id,
// once the event is scanned.

// lookups are the parts of a [pathSet] that read models.
type lookups struct {
	ids     []*idPath
	lists   []*joinedList
	derived []*pathNode  // of the columns of ids, and of lists
	columns []columnRead // all that those read
}

// idPath is a path at which events name a row.
type idPath struct {
	path, model string
	node        *pathNode // of the id; nil while no column is read
	columns     pathNode  // has a child for each path that is read in the row
}

// columnRead is a path in the rows of a model.
type columnRead struct{ model, path string }

// split returns the id that a path continues past, and the rest of the path. The id is nil if there is none.
func (l *lookups) split(path string) (id *idPath, column string) {
	for _, id := range l.ids {
		if column, ok := strings.CutPrefix(path, id.path+"."); ok {
			return id, column
		}
	}
	return nil, ""
}

// addColumn registers a path in the row of an id.
func (ps *pathSet) addColumn(id *idPath, column string) *pathNode {
	id.node = ps.add(id.path)
	node := id.columns.add(column)
	if !node.wanted {
		node.wanted = true
		ps.derived = append(ps.derived, node)
		ps.columns = append(ps.columns, columnRead{id.model, column})
	}
	return node
}

// joinedList is a copy of an event's list, whose rows also have the columns that some or per read through them. The
// list itself stays as it was sent, because a value can publish it.
type joinedList struct {
	sent, node *pathNode
	join       join
}

// join says which members to set in each row of a list.
type join struct {
	// model is set if the list's members are ids. Their rows then take their place.
	model  string
	fields []joinedField
}

// joinedField is one member that a join sets, under its whole path. That takes precedence over what was sent.
type joinedField struct {
	path string
	// id is the path of the id in the row, and column that of the value in the model's row.
	id     string
	column columnRead
	inner  *join // in place of those, for a list in the row
}

// idMember is the member in which the row of an id has that id. No path is empty.
const idMember = ""

// missingCell hides what was sent in the place of a missing column. It is not nil, and [valueOf] takes it for missing.
type missingCell struct{}

// addCompared registers the value that a comparison of where reads.
func (ps *pathSet) addCompared(w *audience.Comparison) *pathNode {
	return ps.addRows(w.Path, rowFields(w))
}

// wholeRow is the path that a some without fields reads. On an id path, it asks whether the id has a row.
const wholeRow = ""

// rowFields returns the fields of a comparison that is a some, and otherwise nil.
func rowFields(w *audience.Comparison) []audience.Comparison {
	for i := range w.Operators {
		rows, ok := w.Operators[i].Operand.(*audience.Rows)
		if ok && len(rows.Where) == 0 {
			return []audience.Comparison{{Place: w.Place, Path: wholeRow}}
		}
		if ok {
			return rows.Where
		}
	}
	return nil
}

// addRows is [pathSet.add] for a list of whose rows some fields are read.
func (ps *pathSet) addRows(list string, fields []audience.Comparison) *pathNode {
	sent, join := ps.add(list), ps.joinOf(list, fields)
	if join == nil {
		return sent
	}
	joined := &joinedList{sent: sent, node: &pathNode{wanted: true}, join: *join}
	ps.lists = append(ps.lists, joined)
	ps.derived = append(ps.derived, joined.node)
	return joined.node
}

// addRowsOfID registers the rows of an id path, if column continues past it. Otherwise it returns nil.
func (ps *pathSet) addRowsOfID(path, column string) *pathNode {
	if id, rest := ps.split(column); id != nil && id.path == path {
		return ps.addRows(path, []audience.Comparison{{Path: rest}})
	}
	return nil
}

// joinOf returns the join that some fields of a list's rows need, or nil if none reads a model.
func (l *lookups) joinOf(list string, fields []audience.Comparison) *join {
	if id, _ := l.split(list); id != nil { // the list is a column
		return nil
	}
	var j join
	for i := range fields {
		f := joinedField{path: fields[i].Path}
		id, column := l.split(list + "." + f.path)
		if id == nil {
			f.inner = l.joinOf(list+"."+f.path, rowFields(&fields[i]))
			if f.inner != nil {
				j.fields = append(j.fields, f)
			}
			continue
		}
		f.id, f.column = strings.TrimPrefix(id.path[len(list):], "."), columnRead{id.model, column}
		if id.path == list {
			j.model = id.model
		}
		j.fields = append(j.fields, f)
		l.columns = append(l.columns, f.column)
	}
	if len(j.fields) == 0 {
		return nil
	}
	return &j
}

// finishLookups adds the values that come from models.
func (x *extractor) finishLookups(tables model.Tables) {
	for _, id := range x.paths.ids {
		if id.node == nil {
			continue
		}
		ids := x.valueOf(id.node)
		var few [4]string
		rows := appendRows(few[:0], tables[id.model], &ids)
		for _, column := range id.columns.kids {
			x.derive(column, columnOf(rows, column.name, ids.kind == listValue))
		}
	}
	for _, list := range x.paths.lists {
		x.derive(list.node, list.join.apply(x.valueOf(list.sent), tables))
	}
}

func (x *extractor) valueOf(n *pathNode) value {
	if i := slices.IndexFunc(x.found, func(v value) bool { return v.slot == n.slot }); i >= 0 {
		return x.found[i]
	}
	return value{}
}

func (x *extractor) derive(n *pathNode, v value) {
	if v.kind != missingValue {
		v.slot = n.slot
		x.found = append(x.found, v)
	}
}

// ids iterates over the texts of the value or of its members, as far as they are text or numbers.
func (v *value) ids(yield func(id string) bool) {
	for member := range v.scalars {
		if id, _ := member.asText(); member.kind != boolValue && !yield(id) {
			return
		}
	}
}

// appendRows appends the rows that a value names.
func appendRows(rows []string, table *model.Table, ids *value) []string {
	for id := range ids.ids {
		if row, found := table.Row(id); found {
			rows = append(rows, row)
		}
	}
	return rows
}

// columnOf returns the value at a path of one row. For a list of ids it is one flat list, as for a path through a list.
func columnOf(rows []string, path string, ofList bool) value {
	if !ofList && len(rows) == 1 {
		return cellOf(rows[0], path)
	}
	var members []any
	for _, row := range rows {
		cell := cellOf(row, path)
		members = appendMembers(members, &cell)
	}
	if members == nil {
		return value{}
	}
	return valueOf(members)
}

// cellOf is [lookup] for an encoded row.
func cellOf(row, path string) value {
	cell := valueAt(memberAt(row, path))
	column, rest, nested := strings.Cut(path, ".")
	if !nested || cell.kind != missingValue {
		return cell
	}
	return stepwise(valueAt(memberAt(row, column)).more, strings.Split(rest, "."))
}

// apply returns the joined copy of a list. A single row or id stays single.
func (j *join) apply(list value, tables model.Tables) value {
	var rows []any
	if j.model == "" {
		for row := range list.rows {
			rows = append(rows, j.extend(row, tables))
		}
	} else {
		rows = j.rowsOfIDs(&list, tables[j.model])
	}
	switch {
	case rows == nil:
		return value{}
	case list.kind != listValue:
		return valueOf(rows[0])
	}
	return valueOf(rows)
}

// extend returns a copy of a sent row with the join's members.
func (j *join) extend(sent map[string]any, tables model.Tables) map[string]any {
	row := maps.Clone(sent)
	for _, f := range j.fields {
		var v value
		if f.inner != nil {
			v = f.inner.apply(lookup(sent, f.path), tables)
		} else {
			ids := lookup(sent, f.id)
			v = columnOf(appendRows(nil, tables[f.column.model], &ids), f.column.path, ids.kind == listValue)
		}
		row[f.path] = v.plain()
		if v.kind == missingValue {
			row[f.path] = missingCell{}
		}
	}
	return row
}

// rowsOfIDs returns the join's members of each row that a value names.
func (j *join) rowsOfIDs(ids *value, table *model.Table) (rows []any) {
	for id := range ids.ids {
		text, found := table.Row(id)
		if !found {
			continue
		}
		row := map[string]any{idMember: id}
		for _, f := range j.fields {
			cell := cellOf(text, f.path)
			row[f.path] = cell.plain()
		}
		rows = append(rows, row)
	}
	return rows
}
