package audience

import (
	"fmt"
	"regexp"
	"strings"
)

// aggregated reads an aggregate's input: a path, or {formula: CEL}.
func (p *parser) aggregated(c *Aggregate, n *parserNode) {
	what := string(c.Kind)
	if n.kind != parserMap {
		c.Property = p.path(n, what)
		return
	}
	m, _ := p.mapping(n, what)
	p.only(m, what, []string{"formula"})
	text := m.get("formula")
	if text == nil {
		if len(m.fields) == 0 {
			p.report(n.Place, what+" is empty", `write a path, or {formula: "properties.price * properties.quantity"}`)
		}
		return
	}
	c.Formula, _ = p.str(text, "formula")
	c.FormulaAt, c.FormulaText = text.Place, p.verbatim(text)
	if c.Formula != "" && strings.TrimSpace(c.Formula) == "" {
		p.report(text.Place, "formula is blank", "write a CEL expression, such as properties.price * properties.quantity")
	}
}

// Source returns the path, or the formula in parentheses.
func (c *Aggregate) Source() string {
	if c.Formula != "" {
		return "(" + c.Formula + ")"
	}
	return c.Property
}

func (c *Aggregate) canonicalSource() string {
	if c.Formula != "" {
		return canonicalObject{{"formula", canonicalText(c.Formula)}}.text()
	}
	return canonicalText(c.Property)
}

func schemaAggregated() schema {
	text := schemaText(1, StringMax)
	text["pattern"] = `\S`
	return schemaAnyOf(schemaRef("path"),
		schemaMapping("A CEL expression over the event's properties, context, traits and event.", schema{"formula": text}, "formula"))
}

// source lints an aggregate's path or formula.
func (j *judge) source(c *Aggregate) {
	if c.Formula != "" {
		if mixed := j.meaning.Expression(c.Formula).Mixed; mixed != "" {
			j.report(c.FormulaAt, fmt.Sprintf("CEL arithmetic on %s and an integer fails for every event", mixed),
				"an event's numbers are doubles: write 2.0 for 2, and double(size(x)) for size(x)")
		}
		j.unpairedRows(c)
		return
	}
	if formula, ok := arithmeticPath(c.Property); ok {
		j.report(c.Place, fmt.Sprintf("%q is read as the name of one property, not as arithmetic", c.Property),
			fmt.Sprintf("write %s: {formula: %q}", c.Kind, formula))
		return
	}
	j.path(c.Place, c.Property)
	j.unfilteredRows(c)
	j.eventTime(c)
}

// unpairedRows warns about a formula over the rows of the list that per goes through. Only
// a path is paired with its row's key.
func (j *judge) unpairedRows(c *Aggregate) {
	if c.Per == nil {
		return
	}
	for end, char := range c.Per.Path {
		list := c.Per.Path[:end]
		if char == '.' && (strings.Contains(c.Formula, "."+list+".map(") || strings.Contains(c.Formula, "."+list+".filter(")) {
			j.report(c.FormulaAt, fmt.Sprintf("every group of %s receives the formula's result for all rows of %s", c.Per.Path, list),
				fmt.Sprintf("to group each row by itself, send its amount as a property and write a path, such as %s.total", list))
			return
		}
	}
}

// A minus or a slash counts as an operator only beside a space: unit-price and km/h are names.
var (
	arithmeticOperator = regexp.MustCompile(`[\w)]\s*[*+]\s*[\w(-]|[\w)]\s+[-/]\s+[\w(-]|^-[A-Za-z_]`)
	arithmeticText     = regexp.MustCompile(`^[\w\s.()*+/-]+$`)
	arithmeticOperand  = regexp.MustCompile(`[\w.]+`)
	adjacentOperands   = regexp.MustCompile(`[\w)]\s+[\w(]`)
)

// arithmeticPath returns the formula that a path such as "price * quantity" was meant as.
func arithmeticPath(path string) (formula string, ok bool) {
	if !arithmeticOperator.MatchString(path) || !arithmeticText.MatchString(path) || adjacentOperands.MatchString(path) {
		return "", false
	}
	return arithmeticOperand.ReplaceAllStringFunc(path, func(operand string) string {
		top, _, nested := strings.Cut(operand, ".")
		_, number := ParseNumber(operand)
		switch {
		case number && !nested:
			return operand + ".0"
		case number, nested && (top == "properties" || top == "context" || top == "traits"):
			return operand
		}
		return "properties." + operand
	}), true
}
