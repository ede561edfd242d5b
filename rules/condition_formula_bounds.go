package rules

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
)

// onlyBoundedBelow returns the variables that a formula reads only as the whole greater side of a comparison, as used
// in `used >= 0.8 * quota && plan == 'pro'`. A lower value of one of them cannot make the formula true.
func onlyBoundedBelow(formula ast.Expr) []string {
	var bounded, others []string
	var visit func(e ast.Expr)
	compare := func(greater, lesser ast.Expr) {
		others = append(others, identifiersOf(lesser)...)
		if greater.Kind() == ast.IdentKind {
			bounded = append(bounded, greater.AsIdent())
		} else {
			others = append(others, identifiersOf(greater)...)
		}
	}
	visit = func(e ast.Expr) {
		call := e.AsCall() // it has no name unless e is a call
		switch args := call.Args(); call.FunctionName() {
		case operators.LogicalAnd, operators.LogicalOr:
			for _, arg := range args {
				visit(arg)
			}
		case operators.Greater, operators.GreaterEquals:
			compare(args[0], args[1])
		case operators.Less, operators.LessEquals:
			compare(args[1], args[0])
		default:
			others = append(others, identifiersOf(e)...)
		}
	}
	visit(formula)
	return slices.DeleteFunc(bounded, func(name string) bool { return slices.Contains(others, name) })
}
