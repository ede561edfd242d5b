package audit

import (
	"math/big"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

// ownArithmetic makes a program use [arithmetic] in place of the engine's operators.
func ownArithmetic() cel.ProgramOption {
	return cel.CustomDecoratorV2(func(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
		call, is := step.(interpreter.InterpretableCall)
		if !is {
			return step, nil
		}
		switch name := call.Function(); name {
		case operators.Add, operators.Subtract, operators.Multiply, operators.Divide:
			run := func(args ...ref.Val) ref.Val { return arithmetic(name, args[0], args[1]) }
			return interpreter.NewCall(call.ID(), name, call.OverloadID(), call.Args(), run), nil
		}
		return step, nil
	})
}

// arithmetic calculates exactly with two amounts, and rounds once. All else is as CEL defines it.
func arithmetic(operator string, x, y ref.Val) ref.Val {
	standard := standardArithmetic(operator, x, y)
	a, b := amount(x), amount(y)
	if a == nil || b == nil || a.Sign() == 0 || b.Sign() == 0 {
		return standard
	}
	exact := map[string]func(a, b *big.Rat) *big.Rat{operators.Add: a.Add, operators.Subtract: a.Sub, operators.Multiply: a.Mul, operators.Divide: a.Quo}
	nearest, _ := exact[operator](a, b).Float64()
	return types.Double(nearest)
}

func standardArithmetic(operator string, x, y ref.Val) ref.Val {
	if x, can := x.(traits.Adder); can && operator == operators.Add {
		return x.Add(y)
	}
	if x, can := x.(traits.Subtractor); can && operator == operators.Subtract {
		return x.Subtract(y)
	}
	if x, can := x.(traits.Multiplier); can && operator == operators.Multiply {
		return x.Multiply(y)
	}
	if x, can := x.(traits.Divider); can && operator == operators.Divide {
		return x.Divide(y)
	}
	return types.NewErr("no such overload: %s", operator)
}

// amount returns a double's shortest decimal if that has at most 15 digits besides a leading zero, and otherwise nil.
func amount(v ref.Val) *big.Rat {
	n, is := v.(types.Double)
	written := strconv.FormatFloat(float64(n), 'f', -1, 64)
	if digits := strings.Replace(strings.TrimLeft(written, "-0"), ".", "", 1); !is || len(digits) > 15 {
		return nil
	}
	exact, _ := new(big.Rat).SetString(written) // nil unless it is finite
	return exact
}
