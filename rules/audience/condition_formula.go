package audience

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// withMax bounds the values that one formula names.
const withMax = 8

// Formula is true while a formula over attributes and named values gives true.
type Formula struct{ Value }

// NamedValue is a variable of one formula.
type NamedValue struct {
	Name  string
	Value *Value
}

func formulaKind() kind {
	return kind{
		words:    []describedWord{{"formula", "A CEL expression over attributes and the values under with."}},
		examples: []string{"{formula: cart > 1.5 * double(usual), with: {cart: {sum: price, of: Product Added}, usual: {trait: average_order}}}"},
		read: func(p *parser, _ parserField, m parserMapping) Condition {
			return &Formula{*p.formula(m)}
		},
		schema: func(word string) schema {
			with := schema{"type": "object", "maxProperties": withMax, "propertyNames": schemaVariable(), "additionalProperties": schemaAttributeValue()}
			return schemaMapping("", schema{word: schemaRef("text"), "with": schemaDescribed(with, "The values that only this formula reads, by name.")}, word)
		},
	}
}

// formula reads a formula and its named values, each of which counts as a condition.
func (p *parser) formula(m parserMapping) *Value {
	p.only(m, "a formula", []string{"formula", "with"})
	v := &Value{Place: m.Place}
	v.Formula, _ = p.str(m.get("formula"), "formula")
	if m.get("with") == nil {
		return v
	}
	with, _ := p.mapping(m.get("with"), "with")
	if len(with.fields) > withMax {
		p.report(with.Place, fmt.Sprintf("with has %d values: the limit is %d", len(with.fields), withMax), "define some as attributes")
		return v
	}
	var named []NamedValue
	for _, f := range with.fields {
		name := p.variableName(&parserNode{Place: f.Place, kind: parserString, text: f.name}, "value")
		if p.countCondition(f.Place) {
			named = append(named, NamedValue{name, p.attributeValue(f.value)})
		}
	}
	slices.SortFunc(named, func(a, b NamedValue) int { return strings.Compare(a.Name, b.Name) })
	v.With = &named
	return v
}

// Named returns the values under with, sorted by name.
func (v *Value) Named() []NamedValue {
	if v.With == nil {
		return nil
	}
	return *v.With
}

// Needs returns "true".
func (c *Formula) Needs() string { return "true" }

func (c *Formula) canonical(f canonicalForm) string { return c.members(f).text() }

func (c *Formula) lint(l *linter) analysis {
	for _, n := range c.Named() {
		if trait, isTrait := n.Value.Of.(*Trait); isTrait && usedAsNonText(c.Formula, n.Name) {
			l.report(c.Place, n.Name+" is text if it was synced from a file, and a formula does not read text as a number or a boolean",
				fmt.Sprintf("write double(%s), bool(%[1]s) or string(%[1]s), or test the trait in a condition of its own", n.Name))
			l.assuming(TraitIsText(l.current, trait.Path))
		}
	}
	t := c.Value.lint(l)
	t.noHistory = always(false) // it is unknown, and findings must be certain
	return t
}

// usedAsNonText reports whether a formula calculates with a variable, orders it, or equates it with a literal boolean or number.
func usedAsNonText(formula, variable string) bool {
	const equated = `\b(%[1]s\s*[!=]=\s*-?(true|false|\d+)|(true|false|\d+)\s*[!=]=\s*%[1]s)\b`
	const operand = `\b%[1]s\s*[-+*/<>]=?\s*[-\w(]|[\w)]\s*[-+*/<>]=?\s*%[1]s($|[^\w.[(])`
	formula = regexp.MustCompile(`'[^']*'|"[^"]*"`).ReplaceAllString(formula, "''")
	return regexp.MustCompile(fmt.Sprintf(equated+"|"+operand, regexp.QuoteMeta(variable))).MatchString(formula)
}
