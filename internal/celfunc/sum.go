package celfunc

import (
	"errors"
	"math"
	"math/big"
	"strconv"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

// CallsSum reports whether an expression calls a list's sum(). It then has to pass [CheckSumLevel] to be stored.
func CallsSum(root ast.Expr) (calls bool) {
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.CallKind && e.AsCall().FunctionName() == "sum" {
			calls = true
		}
	}))
	return calls
}

// CheckSumLevel refuses a level whose nodes may be unable to compile sum().
func CheckSumLevel(at level.Level) error {
	if at.HasListSum() {
		return nil
	}
	return at.Refuse(level.Level.HasListSum, "sum()")
}

// sum adds the decimals that the sender wrote, and rounds once, as the sum of events does.
func sum(list ref.Val) ref.Val {
	if checked := checkSize(list); types.IsError(checked) {
		return checked
	}
	total := new(big.Rat)
	for it := list.(traits.Lister).Iterator(); it.HasNext() == types.True; {
		x, err := addend(it.Next())
		if err != nil {
			return types.WrapErr(err)
		}
		exact, finite := new(big.Rat).SetString(strconv.FormatFloat(x, 'e', -1, 64))
		if !finite {
			return types.NewErr("sum takes finite numbers")
		}
		total.Add(total, exact)
	}
	nearest, _ := total.Float64()
	if math.IsInf(nearest, 0) {
		return types.NewErr("the sum is too large for a number")
	}
	return types.Double(nearest)
}

// addend returns what a member adds to a sum: nothing if it is no number, like an empty cell. A whole row is an
// error, because orders.sum() would otherwise say that nobody has spent anything.
func addend(member ref.Val) (float64, error) {
	switch member := member.(type) {
	case types.Double, types.Int, types.Uint:
		return float64(member.ConvertToType(types.DoubleType).(types.Double)), nil
	case types.String:
		if x, ok := audience.ParseNumber(string(member)); ok {
			return x, nil
		}
	case *types.Optional:
		if member.HasValue() {
			return addend(member.GetValue())
		}
	case traits.Lister, traits.Mapper:
		return 0, errors.New("sum takes a list of numbers, as in orders.map(o, o.total).sum()")
	}
	return 0, nil
}
