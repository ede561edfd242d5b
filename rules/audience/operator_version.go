package audience

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// versioned reports whether m has version: true, which decides how its operands are read.
func (s operandScope) versioned(m parserMapping) bool {
	flag := m.get("version")
	return flag != nil && flag.kind == parserBool && flag.truth && slices.Contains(s.modifiers(), "version")
}

// versionOperator reads an operator beside version: true. Its operands are text.
func (p *parser) versionOperator(at Place, op Op, n *parserNode, scope operandScope) Operator {
	o := Operator{Place: at, Op: op, Version: true}
	what := fmt.Sprintf("%s of %s", op, scope.what)
	switch op {
	case OpEq, OpNeq, OpGt, OpGte, OpLt, OpLte:
		o.Operand = p.version(n, what)
	case OpExists:
		o.Operand = p.boolean(n, what)
	case OpIn, OpNotIn, OpBetween:
		if p.is(n, parserList, what, "a list") && op == OpBetween && len(n.items) != 2 {
			p.report(n.Place, what+" must be a list of two: the lowest version and the highest", `as in between: ["1.2", "1.10"]; both bounds are inclusive`)
		}
		o.Operand = mapped(n.items, func(item *parserNode) any { return p.version(item, "a value in "+what) })
	default:
		p.report(at, fmt.Sprintf("operator %q does not compare versions", op), "beside version: true use eq, neq, gt, gte, lt, lte, between, in, not_in or exists")
	}
	return o
}

// version reads one version.
func (p *parser) version(n *parserNode, what string) string {
	text := n.text
	if n.kind == parserNumber {
		text = OperandText(n.number)
	} else if _, ok := p.str(n, what); !ok {
		return ""
	}
	v, ok := ParseSemVer(text)
	if written, _ := ParseSemVer(n.text); !ok {
		p.report(n.Place, fmt.Sprintf("%s: %q is not a version", what, ClipWord(n.text)), `write up to four numbers, as in "1.10", "v2.3.1" or "2.0.0-rc.1"`)
	} else if written != v {
		p.report(n.Place, fmt.Sprintf("%s: without quotes, %s is the number %s", what, ClipWord(n.text), text), fmt.Sprintf("quote it: %q", ClipWord(n.text)))
	}
	return text
}

// checkVersion validates the key version of m and the keys beside it.
func (p *parser) checkVersion(c *Comparison, m parserMapping) {
	if !p.boolean(m.get("version"), "version") {
		return
	}
	if ref := m.get("ref"); ref != nil {
		p.report(ref.Place, "ref cannot be compared as a version", "remove version: true")
	}
	if c.IgnoreCase {
		p.report(m.get("ci").Place, "ci has no effect on versions", "remove it")
	}
}

// ordersValues reports whether an operator compares by order.
func ordersValues(op Op) bool {
	return op == OpGt || op == OpGte || op == OpLt || op == OpLte || op == OpBetween
}

// textOrder warns about versions and numbers that an operator would order as text.
func (l *linter) textOrder(o Operator) {
	if o.Version || !ordersValues(o.Op) {
		return
	}
	for _, operand := range o.Values() {
		text, _ := operand.(string)
		if number, ok := numberLike(text); ok {
			l.report(o.Place, fmt.Sprintf("%q is not a number, so %s compares text, in which 9 comes after 10", ClipWord(text), o.Op), "write "+number+", and send the value as a plain number")
			return
		}
		if _, ok := ParseSemVer(text); ok && (strings.Contains(text, ".") || text[0] > '9') {
			l.report(o.Place, fmt.Sprintf("%s compares %q as text, in which 1.9.0 comes after 1.10.0", o.Op, ClipWord(text)), "to compare versions, add version: true beside "+string(o.Op))
			return
		}
	}
}

// versionPath warns about a value called a version that is ordered as a decimal number.
func (l *linter) versionPath(c *Comparison) {
	if !strings.HasSuffix(strings.ToLower(c.Path), "version") {
		return
	}
	for _, o := range c.Operators {
		fraction := func(x any) bool { n, ok := x.(float64); return ok && n != float64(int64(n)) }
		if ordersValues(o.Op) && slices.ContainsFunc(o.Values(), fraction) {
			l.report(o.Place, fmt.Sprintf("%s compares %s as a number: 1.9 is greater than 1.10, and 1.9.2 never matches", o.Op, c.Path),
				"to compare versions, quote the version and add version: true beside "+string(o.Op))
		}
	}
}

// reversedBounds reports whether the bounds of between are in the wrong order.
func reversedBounds(o Operator) bool {
	bounds := o.Values()
	if !o.Version {
		return reversed(bounds[0], bounds[1])
	}
	low, _ := ParseSemVer(fmt.Sprint(bounds[0]))
	high, _ := ParseSemVer(fmt.Sprint(bounds[1]))
	return low.Compare(high) > 0
}

// SemVer is a version as version: true reads it: Semantic Versioning 2.0, with an optional
// leading v, with leading zeros, and with one to four numbers. Missing ones are 0.
type SemVer struct {
	numbers    [4]string // without leading zeros, so 0 is empty
	prerelease string
}

// ParseSemVer reads a version, and reports whether the text is one.
func ParseSemVer(text string) (v SemVer, ok bool) {
	if text != "" && (text[0] == 'v' || text[0] == 'V') {
		text = text[1:]
	}
	text, build, built := strings.Cut(text, "+")
	text, prerelease, early := strings.Cut(text, "-")
	if built && !semVerIdentifiers(build) {
		return SemVer{}, false
	}
	if early && !semVerIdentifiers(prerelease) {
		return SemVer{}, false
	}
	v.prerelease = prerelease
	for i := range v.numbers {
		number, rest, more := strings.Cut(text, ".")
		if !allDigits(number) {
			break
		}
		v.numbers[i] = strings.TrimLeft(number, "0")
		text = rest
		if !more {
			return v, true
		}
	}
	return SemVer{}, false
}

func allDigits(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
}

func semVerIdentifiers(s string) bool {
	for identifier := range strings.SplitSeq(s, ".") {
		if identifier == "" || strings.ContainsAny(identifier, "_+") || strings.TrimLeft(identifier, parserNameLetters) != "" {
			return false
		}
	}
	return true
}

// Compare returns -1, 0 or 1 as v precedes, equals or follows w. Build metadata is ignored.
func (v SemVer) Compare(w SemVer) int {
	for i := range v.numbers {
		if sign := compareDigits(v.numbers[i], w.numbers[i]); sign != 0 {
			return sign
		}
	}
	a, b := v.prerelease, w.prerelease
	if a == "" || b == "" { // a release follows its prereleases
		return cmp.Compare(len(b), len(a))
	}
	for a != "" && b != "" {
		var x, y string
		x, a, _ = strings.Cut(a, ".")
		y, b, _ = strings.Cut(b, ".")
		if sign := compareIdentifiers(x, y); sign != 0 {
			return sign
		}
	}
	return cmp.Compare(len(a), len(b))
}

// compareDigits compares numbers of any length that have no leading zeros.
func compareDigits(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

func compareIdentifiers(a, b string) int {
	switch x, y := allDigits(a), allDigits(b); {
	case x && y:
		return compareDigits(strings.TrimLeft(a, "0"), strings.TrimLeft(b, "0"))
	case x:
		return -1
	case y:
		return 1
	}
	return cmp.Compare(a, b)
}
