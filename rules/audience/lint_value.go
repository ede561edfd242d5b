package audience

import (
	"math"
	"slices"
	"strconv"
)

// domain is the set of values that a variable can have.
type domain uint8

const (
	anyDomain     domain = iota // any value, or none
	textDomain                  // text, or none
	numberDomain                // a number
	maybeNumber                 // a number, or none
	countDomain                 // a whole number from 0 on
	ordinalDomain               // a whole number from 1 on
	zeroOnly                    // 0
)

// variable is a value that conditions compare. Variables with the same name have the same value.
type variable struct {
	name    string
	domain  domain
	compare *Comparison
	// mayBeAbsent is set if there may be no session or event to supply the value. Every comparison is false
	// then.
	mayBeAbsent bool
}

// outcomesOf tries sample values until it has seen both results. It stops early because a long list operand gives as
// many samples, each compared with the whole list. It starts from the last samples, which lie outside that
// list.
func (l *linter) outcomesOf(v variable) outcomes {
	t := outcomes{fails: v.mayBeAbsent}
	test := l.test(v.compare)
	told := func(x any) bool {
		one := test.of(x)
		t.holds, t.fails = t.holds || one.holds, t.fails || one.fails
		return t.holds && t.fails
	}
	if v.domain == anyDomain && slices.ContainsFunc(likelySamples(v.compare), told) {
		return t
	}
	for _, x := range slices.Backward(samplesOf(v.domain, v.compare)) {
		if told(x) {
			break
		}
	}
	return t
}

// likelySamples returns a missing value and one of the operands. Most comparisons are decided by those two.
func likelySamples(c *Comparison) []any {
	for _, o := range c.Operators {
		for _, x := range o.Values() {
			switch x.(type) {
			case string, float64:
				return []any{nil, x}
			}
		}
	}
	return []any{nil}
}

// valueTest evaluates a comparison on sample values, operator by operator.
type valueTest []operatorTest

type operatorTest struct {
	ref           bool // it refers to an earlier step, so its result is unknown
	beyondSamples bool
	fits          func(value any) bool
}

func (l *linter) test(c *Comparison) valueTest {
	out := make(valueTest, len(c.Operators))
	for i := range c.Operators {
		out[i].ref = c.Operators[i].Ref != ""
		if !out[i].ref {
			out[i].fits = l.meaning.Test(&Comparison{Operators: c.Operators[i : i+1], IgnoreCase: c.IgnoreCase})
			out[i].beyondSamples = beyondSamples(c.Operators[i].Op) || c.Operators[i].Version
		}
	}
	return out
}

// of returns the comparison's outcomes for a value. An operator that samples cannot cover may go either way
// for any present value.
func (t valueTest) of(value any) outcomes {
	all := outcomes{holds: true}
	for i := range t {
		one := either()
		if !t[i].ref && (value == nil || !t[i].beyondSamples) {
			one = always(t[i].fits(value))
		}
		all.holds, all.fails = all.holds && one.holds, all.fails || one.fails
	}
	return all
}

// beyondSamples reports whether an operator may distinguish more values than samplesOf returns.
func beyondSamples(op Op) bool {
	switch op {
	case OpContains, OpNotContains, OpStartsWith, OpEndsWith, OpMatches, OpBefore, OpAfter, OpWithinLast, OpMoreThanAgo, OpWithinNext, OpIncludesAll, OpSome:
		return true
	}
	return false
}

// samplesOf returns one value of each class that the comparisons can distinguish: their operands, and values
// between and beyond them.
func samplesOf(of domain, compares ...*Comparison) []any {
	var numbers []float64
	var texts []string
	for _, c := range compares {
		for _, o := range c.Operators {
			for _, x := range o.Values() {
				switch x := x.(type) {
				case float64:
					numbers = append(numbers, x)
				case Millis:
					numbers = append(numbers, float64(x))
				case string:
					texts = append(texts, x)
				}
			}
		}
	}
	switch of {
	case zeroOnly:
		return []any{float64(0)}
	case numberDomain:
		return sampleNumbers(numbers)
	case maybeNumber:
		return append(sampleNumbers(numbers), nil)
	case countDomain:
		return wholeFrom(0, sampleNumbers(numbers))
	case ordinalDomain:
		return wholeFrom(1, sampleNumbers(numbers))
	case textDomain:
		return append(sampleTexts(texts, numbers), nil)
	}
	return append(append(sampleTexts(texts, numbers), sampleNumbers(numbers)...), nil, true, false, []any{})
}

// sampleNumbers returns the numbers, and values around and between them.
func sampleNumbers(of []float64) []any {
	of = append([]float64{0, 1}, of...)
	slices.Sort(of)
	of = slices.Compact(of)
	out := make([]any, 0, 6*len(of))
	for i, n := range of {
		out = append(out, n-1, math.Floor(n), n, math.Ceil(n), n+1)
		if i > 0 {
			out = append(out, of[i-1]+(n-of[i-1])/2)
		}
	}
	return out
}

func wholeFrom(least float64, numbers []any) []any {
	return slices.DeleteFunc(numbers, func(x any) bool { return x.(float64) < least || x.(float64) != math.Trunc(x.(float64)) })
}

// sampleTexts returns the strings, values around them, and the sample numbers as text.
func sampleTexts(of []string, numbers []float64) []any {
	var out []any
	for _, s := range append(slices.Clone(of), "", "\U0010ffff") {
		out = append(out, s, s+"\x00")
	}
	for _, n := range sampleNumbers(numbers) {
		out = append(out, strconv.FormatFloat(n.(float64), 'f', -1, 64))
	}
	return out
}

// operators warns about mistakes in operators that do not depend on the compared value.
func (l *linter) operators(operators []Operator) {
	l.modifiers(operators)
	for _, o := range operators {
		values := o.Values()
		if slices.ContainsFunc(values, inexact) {
			l.report(o.Place, "numbers are IEEE 754 doubles: integers of 2^53 or more lose precision", "if it is an identifier, compare it as text, in quotes")
		}
		if o.Op == OpBetween && len(values) == 2 && reversedBounds(o) {
			l.report(o.Place, "the bounds of between are reversed, so nothing matches", "put the lower bound first")
		}
		if says := ofEmpty(o.Op); says != "" && (o.Operand == "" || len(values) == 0) {
			l.report(o.Place, string(o.Op)+" of an empty "+says, "give a value to compare with, or remove the operator")
		}
	}
}

// inexact reports whether an operand is an integer too large for a float64 to represent exactly.
func inexact(operand any) bool {
	const exactMax = 1 << 53
	f, ok := operand.(float64)
	return ok && math.Abs(f) >= exactMax && f == math.Trunc(f)
}

// ofEmpty describes an operator's constant result with an empty operand, or returns "" if it has none.
func ofEmpty(op Op) string {
	switch op {
	case OpIn, OpIncludesAny:
		return "list is never true"
	case OpNotIn:
		return "list is always true"
	case OpIncludesAll:
		return "list is true of every value"
	case OpContains, OpStartsWith, OpEndsWith:
		return "text is true of every value"
	case OpNotContains:
		return "text is true of missing values only"
	}
	return ""
}

// reversed reports whether low is greater than high.
func reversed(low, high any) bool {
	switch low := low.(type) {
	case float64:
		high, ok := high.(float64)
		return ok && low > high
	case Millis:
		high, ok := high.(Millis)
		return ok && low > high
	case string:
		high, ok := high.(string)
		return ok && low > high
	}
	return false
}
