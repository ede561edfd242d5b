package rules

import (
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
)

// trend says how a formula's result can move when one variable grows. True is greater than false. The zero trend is
// that of a formula that does not read the variable.
type trend uint8

const (
	rising trend = 1 << iota
	falling
	anyTrend = rising | falling // also if it is unknown
)

func (t trend) reversed() trend {
	if t == rising || t == falling {
		return anyTrend - t
	}
	return t
}

// scaled returns the trend after a multiplication by a number.
func (t trend) scaled(factor float64) trend {
	if factor < 0 {
		return t.reversed()
	}
	return t
}

// trends holds a formula's trend for each variable that it reads.
type trends map[string]trend

func trendsOf(formula ast.Expr) trends {
	all := make(trends)
	all.add(formula, rising)
	return all
}

// add includes a part of the formula, for which the whole has a trend.
func (all trends) add(e ast.Expr, t trend) {
	switch e.Kind() {
	case ast.CallKind:
		if all.addCall(e.AsCall(), t) {
			return
		}
	case ast.IdentKind:
		all[identifiersOf(e)[0]] |= t
		return
	}
	for _, name := range identifiersOf(e) {
		all[name] = anyTrend
	}
}

// addCall reports false, and adds nothing, if it does not know how a call follows its arguments.
func (all trends) addCall(call ast.CallExpr, t trend) bool {
	args := call.Args()
	switch call.FunctionName() {
	case operators.LogicalAnd, operators.LogicalOr, operators.Add, overloads.TypeConvertDouble, overloads.TypeConvertInt,
		"math.floor", "math.ceil", "math.round", "math.sqrt":
		all.addEach(args, t)
	case "math.@min", "math.@max": // of math.least and math.greatest, which pass more than two arguments as a list
		if args[0].Kind() == ast.ListKind {
			args = args[0].AsList().Elements()
		}
		all.addEach(args, t)
	case operators.LogicalNot, operators.Negate:
		all.add(args[0], t.reversed())
	case operators.Subtract, operators.Greater, operators.GreaterEquals:
		all.add(args[0], t)
		all.add(args[1], t.reversed())
	case operators.Less, operators.LessEquals:
		all.add(args[0], t.reversed())
		all.add(args[1], t)
	case operators.Multiply, operators.Divide:
		return all.addProduct(call, t)
	case operators.Conditional:
		all.addChoice(args[0], args[1], args[2], t)
	default:
		return false
	}
	return true
}

func (all trends) addEach(parts []ast.Expr, t trend) {
	for _, e := range parts {
		all.add(e, t)
	}
}

func (all trends) addProduct(call ast.CallExpr, t trend) bool {
	left, right := call.Args()[0], call.Args()[1]
	if factor, ok := literalNumber(right); ok {
		all.add(left, t.scaled(factor))
		return true
	}
	if factor, ok := literalNumber(left); ok && call.FunctionName() == operators.Multiply {
		all.add(right, t.scaled(factor))
		return true
	}
	return false
}

// addChoice includes `test ? yes : no`. Between two numbers, as in a score's points, the result follows the test.
func (all trends) addChoice(test, yes, no ast.Expr, t trend) {
	ifYes, yesIsNumber := literalNumber(yes)
	ifNo, noIsNumber := literalNumber(no)
	if yesIsNumber && noIsNumber {
		all.add(test, t.scaled(ifYes-ifNo))
		return
	}
	all.add(test, anyTrend)
	all.add(yes, t)
	all.add(no, t)
}

func literalNumber(e ast.Expr) (float64, bool) {
	switch n := e.AsLiteral().(type) {
	case types.Double:
		return float64(n), true
	case types.Int:
		return float64(n), true
	}
	return 0, false
}
