package audience

import (
	"fmt"
	"slices"
	"strings"
)

// OpSome tests the rows of a list of objects. Its operand is a [*Rows], and it is the only
// operator of its comparison.
const OpSome Op = "some"

// Rows is the operand of some.
type Rows struct {
	// Where holds the comparisons that one row must satisfy. Its paths start at the row.
	Where []Comparison
	// Count compares the number of such rows; nil means at least one.
	Count []Operator
}

// CountOperators returns Count, or its default.
func (r *Rows) CountOperators() []Operator {
	if r.Count == nil {
		return []Operator{{Op: OpGte, Operand: float64(1)}}
	}
	return r.Count
}

// rowsOf returns the operand of some, or nil if the operators are others.
func rowsOf(operators []Operator) *Rows {
	for i := range operators {
		if rows, ok := operators[i].Operand.(*Rows); ok {
			return rows
		}
	}
	return nil
}

// comparesValue reports whether operators compare a value. Without count, some does not: as
// a value it selects rows.
func comparesValue(operators []Operator) bool {
	rows := rowsOf(operators)
	return len(operators) > 0 && (rows == nil || rows.Count != nil)
}

// selectsRows reports whether the value is the rows that some matches.
func (v *Value) selectsRows() bool {
	switch of := v.Of.(type) {
	case *Trait:
		return rowsOf(of.Operators) != nil
	case *ContextProperty:
		return rowsOf(of.Operators) != nil
	case *Aggregate:
		return rowsOf(of.Operators) != nil
	case *ModelRows:
		return len(of.Where) > 0
	}
	return false
}

// rows reads the operand of some.
func (p *parser) rows(n *parserNode, scope operandScope) *Rows {
	rows := &Rows{}
	if n.kind != parserMap && n.kind != parserBroken {
		p.report(n.Place, fmt.Sprintf("some must be a mapping of the row's fields, got %s", n.kind), "write some: {status: open}; for a list of plain values use eq or in")
		return rows
	}
	rows.Where = p.comparisons(n, "some", operandScope{value: scope.value, event: scope.event, row: true})
	return rows
}

// rowCount applies the key count of m to some, and checks that some stands alone.
func (p *parser) rowCount(c *Comparison, m parserMapping) {
	rows, count := rowsOf(c.Operators), m.get("count")
	switch {
	case rows == nil && count != nil:
		p.report(count.Place, "count needs some beside it", "to count all rows of a list, add some: {}")
	case rows == nil:
	case len(c.Operators) > 1:
		p.report(m.Place, "some cannot be combined with other operators", "move them into some, under the field that they test")
	case c.IgnoreCase:
		p.report(m.get("ci").Place, "ci has no effect beside some", "put it beside the operators of a field: some: {status: {eq: open, ci: true}}")
	case count != nil:
		rows.Count = p.comparisonOf(count, operandScope{what: "count", value: operandCount}).Operators
		if count.kind == parserNumber && count.number > 0 {
			rows.Count[0].Op = OpGte // as for events
		}
		if !m.bare && len(rows.Count) == 1 && rows.Count[0].Op == OpGte && rows.Count[0].Operand == float64(1) {
			rows.Count = nil
		}
	}
}

// String describes the operand for explanations.
func (r *Rows) String() string {
	text := "some row"
	if r.Count != nil {
		text = operatorsText(r.Count) + " rows"
	}
	if len(r.Where) == 0 {
		return text
	}
	fields := mapped(r.Where, func(c Comparison) string { return c.Path + " " + c.Needs() })
	return text + " with (" + strings.Join(fields, " and ") + ")"
}

// rows warns about the fields and the count of some.
func (l *linter) rows(r *Rows) {
	l.operators(r.Count)
	for i := range r.Where {
		c := &r.Where[i]
		before := len(l.found)
		l.operators(c.Operators)
		l.versionPath(c)
		if !l.outcomesOf(variable{compare: c}).holds && len(l.found) == before {
			l.report(c.Place, fmt.Sprintf("no value of %s satisfies all of these operators", c.Path), "remove one of the operators")
		}
	}
	l.sharedList(r.Where)
}

// sharedTraitList applies sharedList to the trait and context members of an all.
func (l *linter) sharedTraitList(members []Condition) {
	var traits, contexts []Comparison
	for _, member := range members {
		switch c := member.(type) {
		case *Trait:
			traits = append(traits, c.Comparison)
		case *ContextProperty:
			contexts = append(contexts, c.Comparison)
		}
	}
	l.sharedList(traits)
	l.sharedList(contexts)
}

// sharedList suggests some where comparisons that must all hold go through the same path.
// If that is a list, different rows can satisfy them. A definition does not say whether it
// is, so this is a note.
func (l *linter) sharedList(all []Comparison) {
	first := make(map[string]*Comparison) // by the path that it goes through
	noted := make(map[string]bool)
	for i := range all {
		c := &all[i]
		if !slices.ContainsFunc(c.Operators, needsRow) {
			continue
		}
		found := false
		for end := strings.LastIndexByte(c.Path, '.'); end > 0; end = strings.LastIndexByte(c.Path[:end], '.') {
			list := c.Path[:end]
			other := first[list]
			if other == nil {
				first[list] = c
				continue
			}
			if !found && !noted[list] && !segmentObject(list) && !l.readsModel(list) {
				noted[list] = true
				l.note(c.Place, fmt.Sprintf("if %s is a list, one row can satisfy %s and another %s", list, other.Path, c.Path),
					fmt.Sprintf("to test one row, write one comparison of %s with some: {%s: ..., %s: ...}", list, other.Path[end+1:], c.Path[end+1:]))
				l.assuming(PathHasList)
			}
			found = true
		}
	}
}

// needsRow reports whether one row is enough to satisfy an operator. A negation is about all
// rows, and a reference cannot move into some.
func needsRow(o Operator) bool {
	switch o.Op {
	case OpNeq, OpNotIn, OpNotContains:
		return false
	case OpExists:
		return o.Operand == true
	case OpBlank:
		return o.Operand == false
	}
	return o.Ref == ""
}

// segmentObject reports whether the Segment spec defines a path as an object.
func segmentObject(path string) bool {
	return slices.Contains([]string{
		"context", "traits", "address", "company", "app", "campaign", "device", "library", "location", "network", "os", "page", "referrer", "screen",
	}, strings.TrimPrefix(strings.TrimPrefix(path, "context."), "traits."))
}

func schemaRows() schema {
	return schema{"type": "object", "additionalProperties": schemaRef("comparison")}
}
