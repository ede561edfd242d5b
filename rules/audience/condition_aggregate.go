package audience

import (
	"fmt"
	"regexp"
	"strings"
)

// AggregateKind is the function that an [Aggregate] computes.
type AggregateKind string

// The aggregates.
const (
	Sum      AggregateKind = "sum"
	Avg      AggregateKind = "avg"
	Min      AggregateKind = "min"
	Max      AggregateKind = "max"
	Distinct AggregateKind = "distinct"
	First    AggregateKind = "first"
	Last     AggregateKind = "last"
)

// Aggregate is true while the aggregate of a property over the matching
// occurrences satisfies the operators.
type Aggregate struct {
	Place
	Kind       AggregateKind
	Property   string
	Match      Match
	Within     Window
	Since      *Match
	Operators  []Operator
	IgnoreCase bool
	ExactCase  bool // as in [Comparison]
	Per        *Per // nil unless the events are grouped
	// Formula is a CEL expression over the event that replaces Property, which is empty then.
	// FormulaAt and FormulaText locate it, as [Match.CELAt] and [Match.CELText] do.
	Formula                string
	FormulaAt, FormulaText Place
}

func aggregateKind() kind {
	return kind{
		words: []describedWord{
			{"sum", "The sum of a property over the matching events; 0 without any."},
			{"avg", "The average of a property over the matching events."},
			{"min", "The least value of a property over the matching events."},
			{"max", "The greatest value of a property over the matching events."},
			{"distinct", "How many different values a property has over the matching events."},
			{"first", "The property's value in the first matching event."},
			{"last", "The property's value in the latest matching event."},
		},
		examples: []string{
			"{sum: price, of: Product Added, since: Order Completed, gte: 100}", "{avg: price, of: Product Viewed, within: 1h, lt: 20}",
			"{min: price, of: Product Viewed, lt: 5}", "{max: price, of: Product Viewed, gt: 500}", "{distinct: category, of: Product Viewed, gte: 3}",
			"{first: category, of: Product Viewed, eq: shoes}", "{last: category, of: Product Viewed, within: lifetime, in: [shoes, hats], ci: true}",
		},
		read: readAggregate,
		schema: func(word string) schema {
			return schemaPer(word, schemaMapping("", schemaOperators(operandScope{value: AggregateKind(word).operand()}, schema{
				word: schemaAggregated(), "of": schemaRef("event"), "where": schemaRef("where"), "within": schemaRef("window"), "since": schemaRef("event"),
			}), word, "of"))
		},
	}
}

// operand returns the type of the aggregate's result.
func (k AggregateKind) operand() operandType {
	switch k {
	case Distinct:
		return operandCount
	case First, Last:
		return operandFixed
	}
	return operandNumber
}

func readAggregate(p *parser, word parserField, m parserMapping) Condition {
	c := &Aggregate{Place: m.Place, Kind: AggregateKind(word.name)}
	p.aggregated(c, word.value)
	c.Within = p.windowOf(m)
	c.Since = p.since(m)
	c.Per = p.per(m, word.name)
	if of := m.get("of"); of != nil {
		c.Match = p.matchValue(of, "of", m.get("where"), nil)
	} else {
		p.report(m.Place, word.name+" lacks \"of\"", "name the event that carries the property, as in of: Order Completed")
	}
	var compared Comparison
	p.operatorsOf(&compared, m, operandScope{what: word.name, value: c.Kind.operand()}, word.name, "of", "where", "within", "since", "per", "groups")
	c.Operators = compared.Operators
	c.IgnoreCase = compared.IgnoreCase
	c.ExactCase = compared.ExactCase
	return c
}

// Label names the aggregate, its events and the window.
func (c *Aggregate) Label() string {
	measure, events := string(c.Kind)+" "+c.Source(), c.Match.Label()+c.Within.label()+sinceLabel(c.Since)
	if c.Per != nil {
		return c.Per.label(events, measure, c.Operators)
	}
	return measure + " of " + events
}

// Needs returns the comparison as text.
func (c *Aggregate) Needs() string { return c.Per.needs(c.Operators) }

// Inner returns nil: an aggregate is a leaf.
func (c *Aggregate) Inner() []Condition { return nil }

// Events returns the aggregated events, and those of since.
func (c *Aggregate) Events() []*Match { return withSince(&c.Match, c.Since) }

func (c *Aggregate) canonical(f canonicalForm) string {
	out := f.operators(c.Operators, canonicalObject{{string(c.Kind), c.canonicalSource()}})
	out.set("of", f.match(&c.Match).text())
	f.letterCase(&out, c.IgnoreCase, c.ExactCase)
	f.occurrences(&out, c.Within, c.Since)
	c.Per.canonical(&out)
	return out.text()
}

func (c *Aggregate) lint(l *linter) analysis {
	possible := l.counted(&c.Match, c.Since)
	l.source(c)
	l.operators(c.Operators)
	l.noteSessionWindow(c.Place, c.Within)
	hasSlices := c.Within.Last >= day && !c.Within.Session && c.Since == nil && c.Per == nil
	if (c.Kind == Sum || c.Kind == Avg) && c.Within.Last > 0 && !hasSlices {
		l.note(c.Place, fmt.Sprintf("the %s over %s is exact up to %d events per user; beyond that, only the latest count", c.Kind, c.Within.Last, OccurrencesMax), "")
	}
	v := c.compared()
	if c.Per != nil {
		return l.grouped(c.Per, v, c.Within, possible)
	}
	t := analysis{ever: l.leaf(c, v), noHistory: l.test(v.compare).of(c.Kind.ofNone())}
	if !possible {
		t.ever = t.noHistory
	}
	t.noSession = t.ever
	if c.Within.Session {
		t.noSession = t.noHistory
	}
	return t
}

// ofNone returns the aggregate of no occurrences: 0, or nil for a missing value.
func (k AggregateKind) ofNone() any {
	if k == Sum || k == Distinct {
		return float64(0)
	}
	return nil
}

func (c *Aggregate) compared() variable {
	if c.Per != nil {
		return groupVariable(c, c.Kind == Distinct, c.Operators)
	}
	plain := *c
	plain.Operators, plain.IgnoreCase = nil, false
	domains := map[AggregateKind]domain{
		Sum: numberDomain, Avg: maybeNumber, Min: maybeNumber, Max: maybeNumber, Distinct: countDomain, First: anyDomain, Last: anyDomain,
	}
	return variable{name: CanonicalCondition(&plain), domain: domains[c.Kind], compare: &Comparison{Operators: c.Operators, IgnoreCase: c.IgnoreCase}}
}

// aggregated reads an aggregate's input: a path, or {formula: CEL}.
func (p *parser) aggregated(c *Aggregate, n *parserNode) {
	what := string(c.Kind)
	if n.kind != parserMap {
		c.Property = p.path(n, what)
		return
	}
	m, _ := p.mappingOf(n, what, "formula")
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
		schemaMapping("A CEL expression over the event's properties, context, traits, event and time.", schema{"formula": text}, "formula"))
}

// source lints an aggregate's path or formula.
func (l *linter) source(c *Aggregate) {
	if c.Formula != "" {
		if mixed := l.meaning.Expression(c.Formula).Mixed; mixed != "" {
			l.report(c.FormulaAt, fmt.Sprintf("CEL arithmetic on %s and an integer fails for every event", mixed),
				"an event's numbers are doubles: write 2.0 for 2, and double(size(x)) for size(x)")
		}
		l.unpairedRows(c)
		return
	}
	if formula, ok := arithmeticPath(c.Property); ok {
		l.report(c.Place, fmt.Sprintf("%q is read as the name of one property, not as arithmetic", c.Property),
			fmt.Sprintf("write %s: {formula: %q}", c.Kind, formula))
		return
	}
	l.path(c.Place, c.Property)
	l.unfilteredRows(c)
	l.eventTime(c)
}

// unpairedRows warns about a formula over the rows of the list that per goes through. Only
// a path is paired with its row's key.
func (l *linter) unpairedRows(c *Aggregate) {
	if c.Per == nil {
		return
	}
	for end, char := range c.Per.Path {
		list := c.Per.Path[:end]
		if char == '.' && (strings.Contains(c.Formula, "."+list+".map(") || strings.Contains(c.Formula, "."+list+".filter(")) {
			l.report(c.FormulaAt, fmt.Sprintf("every group of %s receives the formula's result for all rows of %s", c.Per.Path, list),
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
