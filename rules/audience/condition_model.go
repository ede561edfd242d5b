package audience

import (
	"fmt"
	"slices"
	"strings"
)

// ModelRows reads the current rows of a model that a value of the user names. As a condition, it is true while one of
// them satisfies Where. As the source of a [Value], it is the list of those rows.
type ModelRows struct {
	Place
	Model string
	// ID is a trait, or a first or last value of a path. So the user's state has every id that it can give.
	ID *Value
	// Where holds the comparisons that a row must satisfy. Its paths start at the row.
	Where []Comparison
	// Columns are those that a value lists, sorted. A condition has none.
	Columns []string
	// FromPages lets an id count that came with a public key.
	FromPages bool
}

func modelKind() kind {
	return kind{
		words:    []describedWord{{"model", "The current row of a model that a trait or an event names."}},
		examples: []string{"{model: account, id: {trait: account_id}, where: {plan: trial}}"},
		read:     readModelRows,
		schema: func(word string) schema {
			columns := schema{"type": "array", "items": schemaRef("text"), "minItems": 1, "description": "Of a value: the columns that it lists."}
			return schemaMapping("", schema{
				word:         schemaEntityName("The model's name."),
				"id":         schemaDescribed(schemaRef("field"), "The row's id: a trait, or a first or last value."),
				"where":      schemaRows(),
				"columns":    columns,
				"from_pages": schema{"type": "boolean", "description": "true lets an id count that came with a public key."},
			}, word, "id")
		},
	}
}

func readModelRows(p *parser, word parserField, m parserMapping) Condition {
	c := &ModelRows{Place: m.Place, Model: p.entityName(word.value, "model"), ID: &Value{Place: m.Place}}
	p.only(m, "model", []string{"model", "id", "where", "columns", "from_pages"})
	if p.needs(m, "model", "id") {
		c.ID = p.rowID(m.get("id"))
	}
	scope := operandScope{value: operandAny, row: true}
	if m.bare {
		scope.value = operandFixed
	}
	c.Where = p.comparisons(m.get("where"), "where", scope)
	c.FromPages = p.boolean(m.get("from_pages"), "from_pages")
	switch columns := m.get("columns"); {
	case m.bare && columns == nil:
		p.report(m.Place, `a value of a model lacks "columns"`, "list the columns that its readers may see, as in columns: [name, price]")
	case m.bare:
		c.Columns = mapped(p.list(columns, "columns"), p.column)
		slices.Sort(c.Columns)
		c.Columns = slices.Compact(c.Columns)
	case columns != nil:
		p.report(columns.Place, "columns applies only to a value", "remove it: a condition tests its columns under where")
	}
	return c
}

func (p *parser) column(n *parserNode) string {
	name, _ := p.str(n, "a column")
	return name
}

// rowID reads the value that names rows. It never returns nil.
func (p *parser) rowID(n *parserNode) *Value {
	const remedy = "write id: {trait: account_id}, or id: {last: product_id, of: Product Viewed, within: 7d}"
	if n.kind != parserMap {
		if n.kind != parserBroken {
			p.report(n.Place, fmt.Sprintf("id must say where the id comes from, got %s", n.kind), remedy)
		}
		return &Value{Place: n.Place}
	}
	m, _ := p.mapping(n, "id")
	errors := len(p.diags)
	v := p.value(m)
	if len(p.diags) == errors && !namesRows(v.Of) {
		p.report(n.Place, "id must be a trait, or the first or last value of a path", remedy)
	}
	return v
}

func namesRows(source Condition) bool {
	switch source := source.(type) {
	case *Trait:
		return len(source.Operators) == 0
	case *Aggregate:
		plain := source.Formula == "" && source.Per == nil && len(source.Operators) == 0
		return plain && (source.Kind == First || source.Kind == Last)
	}
	return false
}

// Comparison returns the condition as some over the rows.
func (c *ModelRows) Comparison() *Comparison {
	some := Operator{Place: c.Place, Op: OpSome, Operand: &Rows{Where: c.Where}}
	return &Comparison{Place: c.Place, Path: c.Model, Operators: []Operator{some}}
}

// IgnoresPages reports whether only servers name the rows. A page could otherwise name another customer's account.
// It can name a row through the model's own id paths, since those are declared for events.
func (c *ModelRows) IgnoresPages(model *Model) bool {
	event, fromEvents := c.ID.Of.(*Aggregate)
	declared := fromEvents && model.Covers(event.Property)
	return !c.FromPages && !declared
}

// Label names the model and the id, and for a value the columns.
func (c *ModelRows) Label() string {
	label := "model " + c.Model + " by " + c.ID.Label()
	if len(c.Columns) > 0 {
		label += ", columns " + strings.Join(c.Columns, ", ")
	}
	return label
}

// Needs describes the comparison of the rows.
func (c *ModelRows) Needs() string { return (&Rows{Where: c.Where}).String() }

// Inner returns the value that names the rows.
func (c *ModelRows) Inner() []Condition { return []Condition{c.ID} }

// Events returns nil: the id selects the events.
func (c *ModelRows) Events() []*Match { return nil }

func (c *ModelRows) valueRules() (compared, keeps bool) { return false, false }

func (c *ModelRows) canonical(f canonicalForm) string {
	out := canonicalObject{{"model", canonicalText(c.Model)}, {"id", c.ID.members(f).text()}}
	if len(c.Where) > 0 {
		out.set("where", f.comparisons(c.Where))
	}
	if len(c.Columns) > 0 {
		out.set("columns", canonicalArray(canonicalTexts(c.Columns)))
	}
	canonicalSet(&out, "from_pages", c.FromPages)
	return out.text()
}

func (c *ModelRows) lint(l *linter) analysis {
	l.analyze(c.ID)
	l.rows(&Rows{Where: c.Where})
	t := analysis{ever: either(), noHistory: always(false), noSession: either()}
	event, fromEvents := c.ID.Of.(*Aggregate)
	if fromEvents && event.Within.Session {
		t.noSession = t.noHistory
	}
	if d := l.byKey[ModelKey(c.Model)]; fromEvents && d != nil && c.IgnoresPages(d.Model) {
		l.note(c.ID.Place, fmt.Sprintf("only a server's events count here, because %s is no id path of model %s", event.Property, c.Model),
			"if any visitor may name any of its rows, add from_pages: true")
	}
	return t
}
