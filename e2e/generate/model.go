package generate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The models of a run have the names of two entities, and the same columns. Events name a product through its id
// paths. An account has none, so only servers name one.

// WithModels makes the source draw rules that read models, and traffic with their ids. The definitions then need
// [Models.Extend].
func (s *Source) WithModels() *Source {
	s.models = true
	return s
}

// lateIDPath is an id path that some revision adds. Until then, conditions read what the sender has put below it.
const lateIDPath = "related_id"

// idPaths returns the id paths of products: a value, a list, one in each line item, and some outside properties.
func idPaths() []string {
	return []string{"context.item.id", "items.product_id", "product_id", "product_ids", "traits.product_id"}
}

// rowIDs returns the ids that have a row in most revisions.
func rowIDs() []string { return []string{"p1", "p2", "p3", "7"} }

// columnGroups returns the columns, in the groups in which loads bring them.
func columnGroups() [][]string {
	return [][]string{{"id", "stock", "plan", "sku"}, {"price", "similar"}, {"due", "born", "tags"}, {"size", "size.width", "parts", "build"}}
}

// Load is the content of the models after a load.
type Load struct {
	Tables  model.Tables
	Columns map[string][]string // by model
	// Edit says that the load lists a column, and so is a change of definitions. Any other is News, or silent.
	Edit, News bool
}

// Models is two models, as they change from revision to revision.
type Models struct {
	generator
	cells   *Traffic // draws rows
	probes  [3]audience.Versioned
	latest  Load
	related bool // lateIDPath is declared
}

// Models returns models that have not been loaded. The source must not have [Source.WithModels]. Start is as for
// [Source.Audiences].
func (s *Source) Models(start int64) *Models {
	return &Models{
		generator: generator{Source: s, language: Whole, start: start}, cells: s.Traffic(0),
		latest: Load{Tables: model.Tables{}, Columns: map[string][]string{}},
	}
}

// Extend returns a revision with the declarations of the models, and their probes. Each call edits some.
func (m *Models) Extend(defs []audience.Versioned) []audience.Versioned {
	m.related = m.related || m.chance(30)
	paths, version := idPaths(), uint64(1)
	if m.related {
		paths = slices.Sorted(slices.Values(append(paths, lateIDPath)))
		version++
	}
	declare := func(name string, paths []string, version uint64) audience.Versioned {
		d := &audience.Definition{Audience: audience.ModelKey(name), Model: &audience.Model{Name: name, IDs: paths}}
		return audience.Versioned{Definition: d, Version: version}
	}
	for i, old := range m.probes {
		if old.Definition == nil || m.chance(15) {
			m.probes[i] = audience.Versioned{Definition: m.probe(i), Version: old.Version + 1}
		}
	}
	return slices.Concat(defs, m.probes[:], []audience.Versioned{declare(Account, nil, 1), declare(Product, paths, version)})
}

// probe draws an audience that many loads move users in or out of, whatever else was drawn.
func (m *Models) probe(n int) *audience.Definition {
	rows := &audience.ModelRows{Model: Product, Where: []audience.Comparison{compare("stock", audience.OpEq, true)}}
	viewed := &audience.Aggregate{Kind: pick(m.Source, audience.First, audience.Last), Property: "product_id", Within: audience.Window{Lifetime: true}}
	if m.chance(50) {
		viewed.Within = m.window()
	}
	rows.ID = &audience.Value{Of: viewed}
	if n == 0 {
		rows.Model, rows.FromPages = Account, m.chance(30)
		rows.ID.Of = &audience.Trait{Comparison: audience.Comparison{Path: "account_id"}}
	}
	if m.chance(25) {
		rows.Where = []audience.Comparison{m.dateComparison("due")}
	}
	d := &audience.Definition{Audience: membership.AudienceKey(fmt.Sprint("m-probe", n)), When: rows}
	switch m.IntN(6) {
	case 0:
		d.When = &audience.Not{Of: rows}
	case 1:
		d.When = &audience.Held{Of: rows, For: m.duration()}
	}
	m.lifecycle(d)
	return d
}

// Load draws the next load of one model, at now in Unix milliseconds.
func (m *Models) Load(now int64) Load {
	name := pick(m.Source, Product, Product, Account)
	if len(m.latest.Columns[name]) > 0 && len(m.latest.Columns) == 1 { // the other has had no load
		name = map[string]string{Product: Account, Account: Product}[name]
	}
	next := Load{Tables: maps.Clone(m.latest.Tables), Columns: maps.Clone(m.latest.Columns)}
	next.Columns[name] = m.moreColumns(m.latest.Columns[name])
	next.Edit = len(next.Columns[name]) > len(m.latest.Columns[name])
	next.News = !next.Edit && m.chance(70)

	var changes []model.Change
	for _, id := range rowIDs() {
		if next.Edit || m.chance(45) {
			old, _ := next.Tables[name].Row(id)
			changes = append(changes, model.Change{ID: id, Row: m.editRow(id, old, next.Columns[name], now)})
		}
	}
	next.Tables[name] = next.Tables[name].With(changes)
	m.latest = next
	return next
}

// moreColumns returns the listed columns after a load. A first load brings most, and some later ones bring the rest.
func (m *Models) moreColumns(listed []string) []string {
	percent := 15
	if len(listed) == 0 {
		percent = 80
	}
	more := slices.Clone(listed)
	for i, group := range columnGroups() {
		if !slices.Contains(listed, group[0]) && (i == 0 || m.chance(percent)) {
			more = append(more, group...)
		}
	}
	slices.Sort(more)
	return more
}

// editRow returns the next version of a row, or "" to remove it. Some versions differ in one cell only.
func (m *Models) editRow(id, old string, listed []string, now int64) string {
	if m.chance(15) {
		return ""
	}
	cells := m.cells.row(now, 1)
	cells["id"] = id
	cells["stock"] = pick[any](m.Source, true, true, false, false, nil)
	cells["sku"] = pick[any](m.Source, "s1", "s2", 1, nil)
	cells["similar"] = pick[any](m.Source, []any{"p2", "p1"}, []any{7, "unknown", "p3", "7"}, "p3", []any{}, nil)
	if old != "" && m.chance(50) {
		column := pick(m.Source, "stock", "stock", "price", "due")
		kept := model.DecodeRow(old)
		kept[column] = cells[column]
		cells = kept
	}
	maps.DeleteFunc(cells, func(column string, _ any) bool { return !slices.Contains(listed, column) })
	row, err := model.EncodeRow(cells)
	if err != nil {
		panic(fmt.Sprintf("generate: %v", err))
	}
	return row
}

// rowID draws what a sender puts at an id path: mostly a known id, else an unknown one, or a forged row.
func (t *Traffic) rowID() any {
	if t.chance(75) {
		return pick[any](t.Source, "p1", "p1", "p2", "p3", "7", 7)
	}
	forged := map[string]any{"id": "p1", "stock": true, "plan": "pro", "price": 100}
	return pick[any](t.Source, "unknown", "007", "7.0", 7.5, true, "", nil, forged, forged, []any{forged, "p2"})
}

// rowIDList draws a list of ids. A few end just before or after the last id that the keyword model reads.
func (t *Traffic) rowIDList() []any {
	var ids []any
	if t.chance(4) {
		ids = slices.Repeat([]any{"unknown"}, audience.ModelIDsMax-1)
	}
	for range t.IntN(4) {
		ids = append(ids, t.rowID())
	}
	return ids
}

// addIDs adds ids to some properties, traits and line items, and now and then a forged column beside one.
func (t *Traffic) addIDs(to map[string]any, names ...string) {
	if !t.models {
		return
	}
	for _, name := range names {
		switch {
		case t.chance(25):
		case name == "product_ids":
			to[name] = t.rowIDList()
		case name == "item":
			to[name] = map[string]any{"id": t.rowID(), "id.stock": true}
		default:
			to[name] = t.rowID()
		}
		if t.chance(10) {
			to[name+pick(t.Source, ".stock", ".plan", ".price")] = pick[any](t.Source, true, "pro", 10)
		}
	}
}
