package generate

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// readsModel draws whether a part of a rule reads a model. It draws nothing without [Source.WithModels], so that other
// seeds keep their cases.
func (d *generator) readsModel(percent int) bool { return d.models && d.chance(percent) }

// idPath draws a path at which events name a product.
func (d *generator) idPath() string {
	return pick(d.Source, append(idPaths(), "product_id", "product_id", "product_ids", lateIDPath)...)
}

// cell draws a comparison of one column. Most rows satisfy either that of stock or its opposite.
func (d *generator) cell(userZone, timed bool) audience.Comparison {
	if d.chance(50) {
		return compare("stock", pick(d.Source, audience.OpEq, audience.OpEq, audience.OpNeq), d.chance(50))
	}
	return d.rowField(userZone, timed, 1)
}

// cells draws the comparisons of one row.
func (d *generator) cells(userZone, timed bool) (where []audience.Comparison) {
	for range pick(d.Source, 0, 1, 1, 1, 1, 2) {
		where = append(where, d.cell(userZone, timed))
	}
	return firstOfEachPath(where)
}

// below returns a comparison of a row as one of the event, or the line item, that names the row at a path.
func below(idPath string, c audience.Comparison) audience.Comparison {
	c.Path = idPath + "." + c.Path
	return c
}

// throughID draws a comparison of where that reads a row.
func (d *generator) throughID() audience.Comparison {
	rows := &audience.Rows{}
	if d.chance(30) {
		rows.Count = []audience.Operator{{Op: pick(d.Source, audience.OpEq, audience.OpGt), Operand: float64(d.IntN(2))}}
	}
	switch d.IntN(10) {
	case 0, 1: // the rows that the ids name
		rows.Where = d.cells(false, true)
		return compare(d.idPath(), audience.OpSome, rows)
	case 2, 3: // a line item, with its product
		rows.Where = []audience.Comparison{below("product_id", d.cell(false, true))}
		if d.chance(25) {
			rows.Where[0] = compare("product_id", audience.OpSome, &audience.Rows{Where: d.cells(false, true)})
		}
		if d.chance(40) {
			rows.Where = append(rows.Where, d.rowField(false, true, 0))
		}
		return compare("items", audience.OpSome, rows)
	}
	return below(d.idPath(), d.cell(false, true))
}

// aggregateColumn makes some aggregates read a column, and pairs some of those with their groups by row.
func (d *generator) aggregateColumn(c *audience.Aggregate) {
	if c.Formula != "" || !d.readsModel(50) {
		return
	}
	id := d.idPath()
	switch c.Kind {
	case audience.First, audience.Last:
		compared := below(id, d.cell(false, false))
		c.Property, c.Operators, c.IgnoreCase = compared.Path, compared.Operators, compared.IgnoreCase
	case audience.Distinct:
		c.Property = id + pick(d.Source, ".plan", ".tags", ".similar", "")
	default:
		c.Property = pick(d.Source, id+".price", id+".price", id+".parts.price", "items.price")
	}
	if c.Per == nil || c.Per.Path == "" {
		return
	}
	c.Per.Path = pick(d.Source, id+".plan", id+".stock", id, id+".parts.plan", "items.product_id.plan", "items.plan")
}

// namedRows draws the keyword model, without the columns of a value.
func (d *generator) namedRows(timed bool) *audience.ModelRows {
	return &audience.ModelRows{
		Model: pick(d.Source, Product, Product, Account), ID: d.rowsID(), Where: d.cells(true, timed), FromPages: d.chance(25),
	}
}

// rowsID draws the value that names current rows.
func (d *generator) rowsID() *audience.Value {
	if d.chance(40) {
		path := pick(d.Source, "account_id", "account_id", "product_ids", "item.id", "items.product_id")
		return &audience.Value{Of: &audience.Trait{Comparison: audience.Comparison{Path: path}}}
	}
	of := &audience.Aggregate{
		Kind: pick(d.Source, audience.Last, audience.Last, audience.First), Match: d.match(), Within: d.window(), Since: d.since(),
		Property: pick(d.Source, d.idPath(), d.idPath(), "product_id.similar", "context.account_id"),
	}
	id := &audience.Value{Of: of}
	if of.Kind == audience.Last {
		id.Keep = d.IntN(4)
	}
	return id
}

// currentRows draws a value that lists current rows.
func (d *generator) currentRows() *audience.Value {
	of := d.namedRows(false)
	of.Columns = pick(d.Source, []string{"id", "stock"}, []string{"id", "price", "tags"}, []string{"plan"}, []string{"due", "size.width"})
	return &audience.Value{Of: of}
}

// editRows returns the keyword model with another where, or with an edited id.
func (a *Audiences) editRows(c *audience.ModelRows) audience.Condition {
	changed := *c
	switch id := *c.ID; a.IntN(3) {
	case 0:
		changed.Where = a.cells(true, len(c.Columns) == 0)
	case 1:
		id.Of = a.withoutComparison(a.edit(id.Of))
		changed.ID = &id
	default:
		changed.FromPages = !c.FromPages
	}
	return &changed
}

// ModelKinds lists the ways in which a definition reads models, with repetitions.
func ModelKinds(d *audience.Definition) (kinds []string) {
	product := audience.Model{IDs: idPaths()}
	add := func(kind, path string) {
		if product.Covers(path) && !slices.Contains(product.IDs, path) {
			kinds = append(kinds, kind+" through an id")
		}
	}
	audience.Walk(d.When, func(c audience.Condition) {
		for _, m := range c.Events() {
			for _, w := range m.Where {
				add("where", w.Path)
			}
		}
		if per := audience.PerOf(c); per != nil {
			add("per", per.Path)
		}
		switch c := c.(type) {
		case *audience.Aggregate:
			add("aggregate", c.Property)
		case *audience.ContextProperty:
			add("context", "context."+c.Path)
		case *audience.ModelRows:
			kinds = append(kinds, "model")
		}
	})
	return kinds
}
