package audience

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Comparison is one path and the operators that its value must all satisfy. In where, a path is relative to
// properties unless it starts with "context." or "traits."; elsewhere the condition determines its root.
type Comparison struct {
	Place
	Path       string
	Operators  []Operator
	IgnoreCase bool
	// ExactCase is an explicit ci: false, which says that the comparison is meant as written. It changes no result.
	ExactCase bool
}

// Needs describes the operators for explanations.
func (c *Comparison) Needs() string { return operatorsText(c.Operators) }

// Op is an operator of the language.
type Op string

// The operators.
const (
	OpEq          Op = "eq"
	OpNeq         Op = "neq"
	OpGt          Op = "gt"
	OpGte         Op = "gte"
	OpLt          Op = "lt"
	OpLte         Op = "lte"
	OpBetween     Op = "between"
	OpIn          Op = "in"
	OpNotIn       Op = "not_in"
	OpContains    Op = "contains"
	OpNotContains Op = "not_contains"
	OpStartsWith  Op = "starts_with"
	OpEndsWith    Op = "ends_with"
	OpMatches     Op = "matches"
	OpExists      Op = "exists"
	OpBlank       Op = "blank"
	OpBefore      Op = "before"
	OpAfter       Op = "after"
	OpWithinLast  Op = "within_last"
	OpMoreThanAgo Op = "more_than_ago"
	OpWithinNext  Op = "within_next"
	OpIncludes    Op = "includes"     // as eq
	OpIncludesAny Op = "includes_any" // as in
	OpIncludesAll Op = "includes_all"
)

// TestsPresence reports whether the operator asks only whether there is a value. Its operand is a boolean, which
// the value is not compared with.
func (op Op) TestsPresence() bool { return op == OpExists || op == OpBlank }

// Operator is one operator with its operand. The operand's type depends on the operator:
//   - within_last, within_next, more_than_ago, and all but exists on a session's durations: [Millis]
//   - before, after: RFC 3339 text in UTC
//   - gt, gte, lt, lte: a float64, even if it was quoted; text only if it is not a number
//   - in and other list operators: []any of such values; for between, a pair of one type
//
// A non-empty Ref ("step.property") stands for a value of an earlier step of the sequence.
type Operator struct {
	Place
	Op      Op
	Operand any
	Ref     string
	// Version compares values as [SemVer]. The operands are text.
	Version bool
	// Yearly makes within_last and within_next test the anniversaries of a date, which
	// begin at midnight in Zone.
	Yearly bool
	// Zone is also where within_last, within_next and more_than_ago read a date without an offset.
	Zone TimeZone
	// BareDay says that the source has the date of after without a time. Like Place, it is not stored.
	BareDay bool
}

// operandType is the type of the compared value, as far as the definition determines it.
type operandType uint8

const (
	operandAny      operandType = iota // a trait, a property, a path of the context
	operandFixed                       // the same, without relative dates: first, last, a session's text
	operandNumber                      // an aggregate, or a session's number
	operandCount                       // a count: whole, 0 to CountMax
	operandHour                        // an hour: whole, 0 to 24
	operandDuration                    // a session's duration, age or idle time
)

// operandScope is the context in which operators are parsed.
type operandScope struct {
	what    string // names the value in messages
	value   operandType
	steps   *stepNames // of the enclosing sequence if ref is allowed; else nil
	event   bool       // the value is part of an event that where selects
	row     bool       // the value is part of a row that some tests
	text    bool       // the value is never a list of objects
	version bool       // the operands are versions
}

// operators returns the operators that fit the scope.
func (s operandScope) operators() []Op {
	ops := []Op{OpEq, OpNeq, OpGt, OpGte, OpLt, OpLte, OpBetween, OpIn, OpNotIn}
	switch s.value {
	case operandCount, operandHour:
		return ops
	case operandNumber, operandDuration:
		return append(ops, OpExists)
	}
	ops = append(ops, OpExists, OpBlank, OpContains, OpNotContains, OpStartsWith, OpEndsWith, OpMatches)
	ops = append(ops, OpBefore, OpAfter, OpIncludes, OpIncludesAny, OpIncludesAll)
	if !s.text {
		ops = append(ops, OpSome)
	}
	if s.value == operandAny {
		ops = append(ops, OpWithinLast, OpMoreThanAgo, OpWithinNext)
	}
	return ops
}

// words returns the keys that are valid in the scope.
func (s operandScope) words() []string {
	words := mapped(s.operators(), func(op Op) string { return string(op) })
	if s.value == operandAny || s.value == operandFixed {
		words = append(words, "ci")
	}
	words = append(words, s.modifiers()...)
	if s.steps != nil {
		words = append(words, "ref")
	}
	return words
}

// comparisonOf reads a value to compare with: a bare value is eq, a bare list
// is in, a mapping holds operators. Path and Place are the caller's.
func (p *parser) comparisonOf(n *parserNode, scope operandScope) Comparison {
	c := Comparison{Place: n.Place}
	op := OpEq
	switch n.kind {
	case parserMap:
		m, _ := p.mapping(n, scope.what)
		p.operatorsOf(&c, m, scope)
		return c
	case parserList:
		op = OpIn
	}
	c.Operators = []Operator{p.operator(n.Place, op, n, scope)}
	return c
}

// operatorsOf reads the operators among m's entries into c. It skips the keys in besides, which the caller
// reads.
func (p *parser) operatorsOf(c *Comparison, m parserMapping, scope operandScope, besides ...string) {
	words, misplaced := scope.words(), 0
	scope.version = scope.versioned(m)
	for _, f := range m.fields {
		switch {
		case slices.Contains(besides, f.name):
		case !slices.Contains(words, f.name):
			misplaced++
			p.misplaced(f, scope, append(words, besides...))
		case slices.Contains(scope.modifiers(), f.name):
		case f.name == "ci":
			c.IgnoreCase = p.boolean(f.value, "ci")
			c.ExactCase = !c.IgnoreCase
		case f.name == "ref":
			o := Operator{Place: f.Place, Op: OpEq}
			o.Ref = p.ref(f.value, scope)
			c.Operators = append(c.Operators, o)
		default:
			c.Operators = append(c.Operators, p.operator(f.Place, Op(f.name), f.value, scope))
		}
	}
	p.modifiers(c, m, scope)
	if m.get("ref") != nil && m.get("eq") != nil {
		p.report(m.Place, "ref and eq both set the value to compare with", "keep one")
	}
	if len(c.Operators) == 0 && misplaced == 0 && !m.bare {
		p.report(m.Place, scope.what+" has no comparison", "add an operator, such as "+scope.example())
	}
}

// misplaced reports a key that does not belong among the operators.
func (p *parser) misplaced(f parserField, scope operandScope, known []string) {
	all := operandScope{steps: scope.steps}.words()
	switch {
	case f.name == "ref" && strings.HasPrefix(f.value.text, "traits."):
		p.report(f.Place, "ref cannot read the user's traits", traitsRemedy)
	case f.name == "ref" && scope.row:
		p.report(f.Place, "ref is not allowed inside some", "compare a path through the list: products.id: {ref: view.id}")
	case f.name == "ref":
		p.report(f.Place, "ref is only allowed in the where of a sequence step", "")
	case len(f.name) >= 3 && allDigits(f.name[:3]):
		p.report(f.Place, fmt.Sprintf("unknown key %q: inside braces, a comma ends a number", ClipWord(f.name)), "write numbers without separators: 1500, not 1,500")
	case slices.Contains(all, f.name):
		p.report(f.Place, fmt.Sprintf("operator %q does not apply to %s", f.name, scope.what), "fitting: "+strings.Join(scope.words(), ", "))
	default:
		p.unknown(f.Place, "operator or key", f.name, known)
	}
}

// example returns an operator that fits the scope.
func (s operandScope) example() string {
	switch s.value {
	case operandNumber, operandCount:
		return "gte: 3"
	case operandHour:
		return "gte: 9"
	case operandDuration:
		return "gte: 5m"
	}
	return "blank: false"
}

// operators adds operators to out and returns it.
func (f canonicalForm) operators(operators []Operator, out canonicalObject) canonicalObject {
	for i := range operators {
		op, operand := f.operator(&operators[i])
		before := slices.IndexFunc(out, func(m canonicalMember) bool { return m.name == string(op) })
		if before < 0 {
			out.set(string(op), operand)
		} else if out[before].text != operand { // two synonyms with different operands
			out[before].text = canonicalArray(f.sorted([]string{out[before].text, operand}))
		}
	}
	f.modifiers(operators, &out)
	return out
}

// operator returns the canonical operator and operand.
func (f canonicalForm) operator(o *Operator) (op Op, operand string) {
	list, _ := o.Operand.([]any)
	members := canonicalTexts(list)
	switch {
	case o.Ref != "":
		operand = canonicalObject{{"ref", canonicalText(f.ref(o.Ref))}}.text()
	case o.Op == OpSome:
		operand = f.comparisons(o.Operand.(*Rows).Where)
	case list == nil:
		operand = canonicalText(o.Operand)
	default:
		if f.identity && slices.Contains([]Op{OpIn, OpNotIn, OpIncludesAny, OpIncludesAll}, o.Op) {
			members = slices.Compact(f.sorted(members))
		}
		operand = canonicalArray(members)
	}
	if !f.identity {
		return o.Op, operand
	}
	op, one := o.Op.plain(len(members))
	if one {
		operand = members[0]
	}
	return op, operand
}

// plain returns the simplest equivalent operator for an operand list of that length. If one is set, its
// operand is the list's only value.
func (op Op) plain(values int) (plain Op, one bool) {
	switch op {
	case OpIncludes:
		return OpEq, false
	case OpIncludesAny:
		op = OpIn
	}
	switch {
	case values != 1:
	case op == OpIn, op == OpIncludesAll:
		return OpEq, true
	case op == OpNotIn:
		return OpNeq, true
	}
	return op, false
}

// operatorsText describes operators for explanations.
func operatorsText(ops []Operator) string {
	return strings.Join(mapped(ops, modifiedText), " and ")
}

func operatorText(o Operator) string {
	// Equivalent conditions are shared, so they must have the same label.
	operand := o.Operand
	list, _ := operand.([]any)
	op, one := o.Op.plain(len(list))
	if one {
		operand = list[0]
	}
	sign := map[Op]string{OpEq: "=", OpNeq: "!=", OpGt: ">", OpGte: ">=", OpLt: "<", OpLte: "<="}[op]
	word := cmp.Or(sign, string(op))
	if op == OpBlank && operand == false {
		return "not blank"
	}
	if op == OpBlank {
		return word
	}
	if o.Ref != "" {
		return word + " " + o.Ref
	}
	return word + " " + OperandText(operand)
}

// OperandText formats an operand or a value for explanations.
func OperandText(operand any) string {
	switch x := operand.(type) {
	case float64:
		return strconv.FormatFloat(x, 'f', -1, 64)
	case []any:
		return "[" + strings.Join(mapped(x, OperandText), ", ") + "]"
	}
	return fmt.Sprint(operand)
}

// Values returns the operator's operand, or the members of its list.
func (o Operator) Values() []any {
	if list, ok := o.Operand.([]any); ok {
		return list
	}
	return []any{o.Operand}
}

// A modifier is a key beside operators that changes the meaning of some of them. The parser records it on
// each operator that it applies to.

// modifiers returns the modifiers that fit the scope.
func (s operandScope) modifiers() []string {
	var words []string
	if s.value == operandAny || s.value == operandFixed {
		words = append(words, "version")
	}
	if s.value == operandAny {
		words = append(words, "yearly", "tz")
	}
	if slices.Contains(s.operators(), OpSome) {
		words = append(words, "count")
	}
	return words
}

// modifiers applies the modifiers of m to the operators that were read into c.
func (p *parser) modifiers(c *Comparison, m parserMapping, scope operandScope) {
	if slices.Contains(scope.modifiers(), "version") {
		p.checkVersion(c, m)
	}
	if slices.Contains(scope.modifiers(), "yearly") {
		p.yearly(c, m, scope)
	}
	if slices.Contains(scope.modifiers(), "count") {
		p.rowCount(c, m)
	}
}

// modifiers adds the operators' modifiers to out.
func (f canonicalForm) modifiers(operators []Operator, out *canonicalObject) {
	canonicalSet(out, "version", len(operators) > 0 && operators[0].Version)
	f.yearly(operators, out)
	if rows := rowsOf(operators); rows != nil && rows.Count != nil {
		out.set("count", f.operators(rows.Count, nil).text())
	}
}

// modifiers warns about operators whose modifiers are missing or do not help.
func (l *linter) modifiers(operators []Operator) {
	for _, o := range operators {
		l.textOrder(o)
	}
	l.pastAndFuture(operators)
	if rows := rowsOf(operators); rows != nil {
		l.rows(rows)
	}
}

// modifiedText describes an operator with its modifiers.
func modifiedText(o Operator) string {
	if rows, ok := o.Operand.(*Rows); ok {
		return rows.String()
	}
	if o.Version {
		return "version " + operatorText(o)
	}
	if o.Yearly {
		return "anniversary " + operatorText(o) + o.Zone.label()
	}
	return operatorText(o) + o.Zone.label()
}
