package syncs

import (
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
)

// attributeValues has the values of one scope's attributes, by name.
type attributeValues map[string]*audience.Value

func attributesOf(definitions []*audience.Definition, scope string) attributeValues {
	values := make(attributeValues)
	for _, d := range definitions {
		if value, ok := d.When.(*audience.Value); ok && d.Scope == scope {
			values[d.Attribute()] = value
		}
	}
	return values
}

// traitOf returns the trait that a value stands for, or "". The value may be nil.
func (a attributeValues) traitOf(value *audience.Value) string {
	if value == nil {
		return ""
	}
	switch of := value.Of.(type) {
	case *audience.Trait:
		return of.Path
	case *audience.AttributeRef: // the compiler has refused cycles
		return a.traitOf(a[of.Path])
	}
	return ""
}

// addIndirect notes the traits that one of a definition's conditions reads through an attribute or in a formula.
func (u traitUses) addIndirect(d *audience.Definition, c audience.Condition, attributes attributeValues) {
	switch c := c.(type) {
	case *audience.AttributeRef:
		if trait := attributes.traitOf(attributes[c.Path]); trait != "" && slices.ContainsFunc(c.Operators, hasZone) {
			u.add(trait).zoned = true
		}
	case *audience.Formula:
		u.addFormula(string(d.Audience), &c.Value, attributes)
	case *audience.Value:
		if c.Of == nil {
			u.addFormula(string(d.Audience), c, attributes)
		}
	}
}

func (u traitUses) addFormula(definition string, formula *audience.Value, attributes attributeValues) {
	parsed := celfunc.Parse(formula.Formula)
	if parsed == nil {
		return
	}
	ast.PreOrderVisit(parsed, ast.NewExprVisitor(func(e ast.Expr) {
		value := attributes[e.AsIdent()]
		for _, named := range formula.Named() {
			if named.Name == e.AsIdent() {
				value = named.Value
			}
		}
		if trait := attributes.traitOf(value); trait != "" {
			use := u.add(trait)
			use.formulas = append(use.formulas, definition)
		}
	}))
}

// formulasNamedMax bounds the definitions that one advice names.
const formulasNamedMax = 10

// formulaCaveat names the formulas that a list in place of a text may break.
func (u *traitUse) formulaCaveat() string {
	names := slices.Compact(slices.Sorted(slices.Values(u.formulas)))
	if more := len(names) - formulasNamedMax; more > 0 {
		names = append(names[:formulasNamedMax], fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf(`check the formulas that read it, in %s: on a list, x.contains("a") fails, and must become "a" in x`,
		strings.Join(names, ", "))
}
