package audit

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// An entry keeps the models of the revision under which it was read, and looks its row up whenever a condition asks
// for a column. So a later load cannot change what an event has seen, and a backfill, which makes its own entries,
// sees the rows of its own revision.

// Models is the content of the models in one revision.
type Models struct {
	Tables map[string]Table // by model; a missing one is empty
	// Load says that the revision differs from the preceding one only in its rows, and News that it is not silent.
	Load, News bool
}

// Table is the content of one model.
type Table struct {
	Columns []string          // those that any load has brought
	Rows    map[string]string // JSON objects, by id
}

// models is one revision's models, with their id paths. A nil one has none.
type models struct {
	Models
	owners  map[string]string         // the model of each id path
	decoded map[string]map[string]any // the rows, by model and id
}

// modelsOf returns the models of a revision.
func (cfg *Config) modelsOf(revision uint64) *models {
	m := &models{Models: cfg.Models[revision], owners: make(map[string]string), decoded: make(map[string]map[string]any)}
	for _, d := range cfg.Revisions[revision] {
		if d.Model == nil {
			continue
		}
		for _, path := range d.Model.IDs {
			m.owners[path] = d.Model.Name
		}
		m.decoded[d.Model.Name] = decodeRows(m.Tables[d.Model.Name].Rows)
	}
	return m
}

func decodeRows(rows map[string]string) map[string]any {
	decoded := make(map[string]any, len(rows))
	for id, row := range rows {
		cells, err := document(&Message{Payload: []byte(row)})
		if err != nil {
			panic(fmt.Sprintf("audit: row %q is %s: %v", id, row, err))
		}
		decoded[id] = cells
	}
	return decoded
}

// split divides an event's path at its id path. The rest is empty for the id path itself, and the id path is empty if
// the path has none.
func (m *models) split(path string) (idPath, rest string) {
	if m == nil {
		return "", path
	}
	for own := range m.owners { // id paths do not overlap, so the order does not matter
		if own == path {
			return own, ""
		}
		if below, continues := strings.CutPrefix(path, own+"."); continues {
			return own, below
		}
	}
	return "", path
}

// idsOf lists the ids in a value.
func idsOf(v any) (ids []string) {
	for _, member := range members(v) {
		if id := idOf(member); id != "" {
			ids = append(ids, id)
		}
	}
	return ids
}

// rows returns the rows that some ids name, in their order.
func (m *models) rows(model string, ids []string) (found []any) {
	for _, id := range ids {
		if row := m.decoded[model][id]; row != missing {
			found = append(found, row)
		}
	}
	return found
}

// eventPart is an event, or one row of a list in it.
type eventPart struct {
	models *models // nil within a model's row, which names no further rows
	prefix string  // the part's own path and a dot; empty for the whole event
	sent   func(path string) any
}

// whole returns the event as a part.
func (e *entry) whole() eventPart { return eventPart{models: e.models, sent: e.sent} }

// field is the value at a path of where.
func (e *entry) field(path string) any { return e.whole().field(path) }

// field returns the value at a path from the part: a column if the path continues past an id, else what was sent.
func (p eventPart) field(path string) any {
	idPath, column := p.models.split(p.prefix + path)
	if idPath == "" || column == "" {
		return p.sent(path)
	}
	ids := p.sent(strings.TrimPrefix(idPath, p.prefix))
	rows := p.models.rows(p.models.owners[idPath], idsOf(ids))
	if _, isList := ids.([]any); !isList && len(rows) == 1 {
		return at(rows[0], column)
	}
	var cells []any
	for _, row := range rows {
		cells = append(cells, members(at(row, column))...)
	}
	cells = slices.DeleteFunc(cells, func(cell any) bool { return cell == missing })
	if len(cells) == 0 {
		return missing
	}
	return cells
}

// parts returns the rows of the list at a path. Those of an id path are the rows that its ids name.
func (p eventPart) parts(path string) (all []eventPart) {
	idPath, column := p.models.split(p.prefix + path)
	rows := rowsOf(p.field(path))
	if idPath != "" && column == "" {
		rows = p.models.rows(p.models.owners[idPath], idsOf(p.sent(path)))
	}
	for _, row := range rows {
		part := eventPart{prefix: p.prefix + path + ".", sent: func(path string) any { return at(row, path) }}
		if idPath == "" {
			part.models = p.models
		}
		all = append(all, part)
	}
	return all
}

// holds reports whether the part satisfies a comparison of where, for an event that occurred at an instant.
func (p eventPart) holds(c *audience.Comparison, occurred int64) bool {
	some := someOf(c.Operators)
	if some == nil {
		return holds(p.field(c.Path), c, occurred)
	}
	n := 0
	for _, row := range p.parts(c.Path) {
		if !slices.ContainsFunc(some.Where, func(w audience.Comparison) bool { return !row.holds(&w, occurred) }) {
			n++
		}
	}
	return enoughRows(n, some)
}

// pairsByID reports whether one of an aggregate's path and its per is an id path, and the other continues it.
func (m *models) pairsByID(c *audience.Aggregate) (idPath string, paired bool) {
	idPath, column := m.split(c.Property)
	perID, perColumn := m.split(c.Per.Path)
	return idPath, idPath != "" && idPath == perID && (column == "") != (perColumn == "")
}

// someOf returns the operand of some, or nil if the operators have none.
func someOf(ops []audience.Operator) *audience.Rows {
	for _, op := range ops {
		if rows, isSome := op.Operand.(*audience.Rows); isSome {
			return rows
		}
	}
	return nil
}

// eventReads is what a condition reads through the ids of events.
type eventReads struct {
	models   *models
	through  []string // id paths, each with its model
	paths    []string // those that continue past an id
	unlisted bool
}

// readsOf returns the reads of a condition and of all within it.
func (m *models) readsOf(c audience.Condition) eventReads {
	r := eventReads{models: m}
	if m == nil || len(m.owners) == 0 {
		return r
	}
	audience.Walk(c, func(c audience.Condition) {
		for _, match := range matchesOf(c) {
			r.addWhere("", match.Where)
		}
		if per := audience.PerOf(c); per != nil {
			r.addPath(per.Path)
		}
		switch c := c.(type) {
		case *audience.Aggregate:
			r.addPath(c.Property)
		case *audience.ContextProperty:
			r.addPath("context." + c.Path)
		}
	})
	return r
}

func (r *eventReads) addWhere(prefix string, where []audience.Comparison) {
	for _, w := range where {
		path := prefix + w.Path
		r.addPath(path)
		for _, op := range w.Operators {
			if _, referred, isRef := strings.Cut(op.Ref, "."); isRef {
				r.addPath(referred)
			}
		}
		some := someOf(w.Operators)
		if some == nil {
			continue
		}
		idPath, column := r.models.split(path)
		if model := r.models.owners[idPath]; idPath != "" {
			r.through = append(r.through, idPath+" "+model)
			r.unlisted = r.unlisted || len(r.models.Tables[model].Columns) == 0
		}
		if idPath == "" || column == "" { // otherwise the rows are within one cell
			r.addWhere(path+".", some.Where)
		}
	}
}

func (r *eventReads) addPath(path string) {
	idPath, rest := r.models.split(path)
	if idPath == "" || rest == "" {
		return
	}
	model := r.models.owners[idPath]
	listed := r.models.Tables[model].Columns
	first, _, _ := strings.Cut(rest, ".")
	r.paths = append(r.paths, path)
	r.through = append(r.through, idPath+" "+model)
	if !slices.Contains(listed, rest) && !slices.Contains(listed, first) {
		r.unlisted = true
	}
}

// suffix returns what the reads add to the condition's identity and signature.
func (r eventReads) suffix() string {
	if len(r.through) == 0 {
		return ""
	}
	return text(slices.Compact(slices.Sorted(slices.Values(r.through))), r.unlisted)
}

// contextKey identifies the value that a condition reads from the latest context.
func (f *ruleSet) contextKey(c *audience.ContextProperty) string {
	return c.Path + f.models.readsOf(c).suffix()
}

// readsUnlisted reports whether a goal reads a column that no load has brought.
func (m *models) readsUnlisted(g *audience.Goal) bool {
	if sum := g.Revenue(); sum != nil && m.readsOf(sum).unlisted {
		return true
	}
	return m.readsOf(&audience.Count{Match: g.Match}).unlisted
}

// addReading gives a condition an event that it may already have, as read with other rows: an edit inherits what its
// backfill has read too, and imports overlap. The known reading stays if the condition selects it. That is exact only
// for a plain count. A minimum, say, may have dropped an event for one whose value has changed since.
func (k *keyAudit) addReading(id string, e *entry) {
	c, events := k.rules.distinct[id], k.backfilled[id]
	i, both := slices.BinarySearchFunc(events, e, (*entry).compare)
	if !both {
		k.backfilled[id] = events.with(e)
		return
	}
	known := events[i]
	differs := func(path string) bool { return !reflect.DeepEqual(e.field(path), known.field(path)) }
	selected := matchesAny(c, known)
	if selected == matchesAny(c, e) && !slices.ContainsFunc(k.rules.models.readsOf(c).paths, differs) {
		return
	}
	if !selected {
		events[i] = e
	}
	if value := k.rules.values.sources[c]; value != nil {
		c = value.Of
	}
	if count, is := c.(*audience.Count); !is || count.Per != nil || count.Since != nil {
		k.markInexact(map[string]bool{id: true, inexactReread: true})
	}
}
