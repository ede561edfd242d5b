package audience

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// operator reads one operator's operand.
func (p *parser) operator(at Place, op Op, n *parserNode, scope operandScope) Operator {
	if scope.version {
		return p.versionOperator(at, op, n, scope)
	}
	o := Operator{Place: at, Op: op}
	if n.kind == parserMap && len(n.fields) == 1 && n.fields[0].name == "ref" && opTakesRef(op) {
		if scope.steps == nil {
			p.misplaced(n.fields[0], scope, nil)
		} else {
			o.Ref = p.ref(n.fields[0].value, scope)
		}
		return o
	}
	what := fmt.Sprintf("%s of %s", op, scope.what)
	switch op {
	case OpBetween:
		o.Operand = p.between(n, what, scope)
	case OpIn, OpNotIn, OpIncludesAny, OpIncludesAll:
		o.Operand = p.operandList(n, what, scope)
	case OpSome:
		o.Operand = p.rows(n, scope)
	case OpExists, OpBlank:
		o.Operand = p.boolean(n, what)
	case OpContains, OpNotContains, OpStartsWith, OpEndsWith:
		p.textOperand(n, what)
		o.Operand = n.text
	case OpMatches:
		o.Operand = p.pattern(n, what)
	case OpBefore, OpAfter:
		o.Operand = p.instant(n, what).Format(time.RFC3339Nano)
		o.BareDay = op == OpAfter && len(n.text) == len(time.DateOnly) && n.text[4] == '-'
	case OpWithinLast, OpMoreThanAgo, OpWithinNext:
		o.Operand = p.duration(n, what)
	case OpGt, OpGte, OpLt, OpLte:
		o.Operand = p.ordered(n, what, scope)
	default:
		o.Operand = p.scalar(n, what, scope)
	}
	return o
}

// opTakesRef reports whether an operator's operand may be a reference.
func opTakesRef(op Op) bool {
	switch op {
	case OpEq, OpNeq, OpGt, OpGte, OpLt, OpLte, OpContains, OpNotContains, OpStartsWith, OpEndsWith, OpBefore, OpAfter, OpIncludes:
		return true
	}
	return false
}

// scalar reads an operand that is one value.
func (p *parser) scalar(n *parserNode, what string, scope operandScope) any {
	switch scope.value {
	case operandCount:
		p.whole(n, what, 0, CountMax)
		return n.number
	case operandHour:
		p.whole(n, what, 0, 24)
		return n.number
	case operandDuration:
		d, _ := p.span(n, what)
		return d
	case operandNumber:
		if n.kind != parserNumber {
			p.wrongKind(n, what, "a number")
		}
		return n.number
	}
	switch n.kind {
	case parserNumber, parserBool:
	case parserString:
		p.textOperand(n, what)
	case parserNull:
		p.report(n.Place, what+" is null, which never matches", "to test for a missing value, use exists: false")
	case parserList:
		p.report(n.Place, what+" must be one value, not a list", "use in: [...] for any of several values, or includes_all: [...] for all of them")
	default:
		p.wrongKind(n, what, "one value")
	}
	return n.plain()
}

// textOperand checks text to compare with; unlike a name it may be empty.
func (p *parser) textOperand(n *parserNode, what string) {
	if n.kind != parserString || n.text != "" {
		p.str(n, what)
	}
}

// ordered reads the operand of an ordering operator: a number, quoted or not, or other text.
func (p *parser) ordered(n *parserNode, what string, scope operandScope) any {
	if scope.value != operandDuration && n.kind == parserString {
		if number, ok := ParseNumber(n.text); ok {
			n = &parserNode{Place: n.Place, kind: parserNumber, number: number, text: n.text}
		}
	}
	if (scope.value == operandAny || scope.value == operandFixed) && n.kind != parserNumber && n.kind != parserString {
		p.wrongKind(n, what, "a number or text")
		return nil
	}
	return p.scalar(n, what, scope)
}

// between reads the two ends of a range.
func (p *parser) between(n *parserNode, what string, scope operandScope) any {
	if n.kind != parserList || len(n.items) != 2 {
		p.report(n.Place, what+" must be a list of two: the lowest value and the highest", "as in between: [10, 20]; both bounds are inclusive")
		return nil
	}
	low, high := p.ordered(n.items[0], what, scope), p.ordered(n.items[1], what, scope)
	_, number := low.(float64)
	if _, numbers := high.(float64); number != numbers && low != nil && high != nil {
		p.report(n.Place, what+" must have two bounds of one type: two numbers, or two non-numeric strings", "")
	}
	return []any{low, high}
}

// operandList reads an operand that is a list of values, which may be empty.
func (p *parser) operandList(n *parserNode, what string, scope operandScope) any {
	if n.kind != parserList {
		p.wrongKind(n, what, "a list")
	}
	return mapped(n.items, func(item *parserNode) any { return p.scalar(item, "a value in "+what, scope) })
}

// pattern reads a regular expression.
func (p *parser) pattern(n *parserNode, what string) string {
	text, ok := p.str(n, what)
	if !ok {
		return ""
	}
	if len(text) > PatternMax {
		p.report(n.Place, fmt.Sprintf("%s has %d bytes: the limit is %d", what, len(text), PatternMax), "")
		return ""
	}
	if _, err := regexp.Compile(text); err != nil {
		message := strings.TrimPrefix(err.Error(), "error parsing regexp: ")
		p.report(n.Place, what+" is not a regular expression: "+message, "the syntax is RE2's; it has no look-around and no back-references")
	}
	return text
}

// instant reads a date, as text or as a number of Unix time.
func (p *parser) instant(n *parserNode, what string) time.Time {
	text := n.text
	if n.kind == parserNumber {
		text = strconv.FormatFloat(n.number, 'f', -1, 64)
	} else if _, ok := p.str(n, what); !ok {
		return time.Time{}
	}
	at, ok := membership.ParseDate(text)
	if !ok {
		p.report(n.Place, fmt.Sprintf("%s: %q is not a date", what, ClipWord(text)), "write it as 2026-01-31, or with the time, 2026-01-31T09:30:00Z or 2026-01-31T09:30:00+02:00")
	}
	return at
}

// ref reads step.path, the value that an earlier step had.
func (p *parser) ref(n *parserNode, scope operandScope) string {
	text, ok := p.str(n, "ref")
	if !ok {
		return ""
	}
	step, path, _ := strings.Cut(text, ".")
	if path == "" {
		p.report(n.Place, fmt.Sprintf("ref %q names no property", ClipWord(text)), "write the name of an earlier step, a dot and the property: view.product_id")
		return ""
	}
	p.checkPath(n.Place, path, "the path of ref")
	switch {
	case step == "traits" && !slices.Contains(scope.steps.earlier, step):
		p.report(n.Place, "ref cannot read the user's traits", traitsRemedy)
	case len(scope.steps.earlier) == 0:
		p.report(n.Place, fmt.Sprintf("no earlier step is named %q", ClipWord(step)), "name one: {as: view, event: Product Viewed}")
	case !slices.Contains(scope.steps.earlier, step):
		p.unknown(n.Place, "earlier step", step, scope.steps.earlier)
	}
	return text
}
