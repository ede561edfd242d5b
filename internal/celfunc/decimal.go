package celfunc

import (
	"math"
	"math/big"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// In binary arithmetic 64.07 - 14.07 is just below 50. So the four operators take two amounts as the decimals that
// their senders wrote, and give the double nearest to the exact result. That result is again an amount if it is short
// enough, so a chain of operations collects no error, and comparisons need no tolerance.
//
// Any other double, such as 100.0 / 3.0, is already an approximation, or an id too long to be an amount. Arithmetic
// on it stays binary, which keeps every integer up to 2^53 exact.

const (
	// amountMax bounds an amount without its decimal point: no two decimals of up to 15 digits denote one double.
	amountMax = 1e15
	// exactMax bounds the integers whose sum a double still holds.
	exactMax = 1 << 52
)

// decimalArithmetic replaces CEL's operators. Their types and costs stay.
func decimalArithmetic() cel.ProgramOption {
	return cel.Functions( //nolint:staticcheck // its successor cannot replace a standard operator
		operator(operators.Add, traits.AdderType, func(x, y ref.Val) ref.Val { return x.(traits.Adder).Add(y) }),
		operator(operators.Subtract, traits.SubtractorType, func(x, y ref.Val) ref.Val { return x.(traits.Subtractor).Subtract(y) }),
		operator(operators.Multiply, traits.MultiplierType, func(x, y ref.Val) ref.Val { return x.(traits.Multiplier).Multiply(y) }),
		operator(operators.Divide, traits.DividerType, func(x, y ref.Val) ref.Val { return x.(traits.Divider).Divide(y) }),
	)
}

// operator returns an operator that gives the standard result, unless both operands are amounts.
func operator(name string, trait int, standard functions.BinaryOp) *functions.Overload {
	return &functions.Overload{Operator: name, OperandTrait: trait, Binary: func(x, y ref.Val) ref.Val {
		result := standard(x, y)
		if binary, ok := result.(types.Double); !ok || binary == 0 || math.IsInf(float64(binary), 0) || math.IsNaN(float64(binary)) {
			return result
		}
		a, b := amountOf(x), amountOf(y)
		if a.scale == 0 || b.scale == 0 {
			return result
		}
		return types.Double(calculate(name, a, b))
	}}
}

// amount is the decimal units / scale. Both are integers, and scale is a power of ten.
type amount struct{ units, scale float64 }

// amountOf returns the decimal of up to 15 digits and 15 places that denotes a double, or else the zero value.
func amountOf(v ref.Val) amount {
	double, ok := v.(types.Double)
	x := float64(double)
	for scale := 1.0; ok && scale <= amountMax; scale *= 10 {
		units := math.Round(x * scale)
		if math.Abs(units) >= amountMax {
			break
		}
		if units/scale == x {
			return amount{units, scale}
		}
	}
	return amount{}
}

// calculate returns the double nearest to an operator's exact result. A divisor is not zero.
func calculate(operator string, a, b amount) float64 {
	switch operator {
	case operators.Add:
		return fraction(product{a.units, b.scale}, product{b.units, a.scale}, product{a.scale, b.scale})
	case operators.Subtract:
		return fraction(product{a.units, b.scale}, product{-b.units, a.scale}, product{a.scale, b.scale})
	case operators.Multiply:
		return fraction(product{a.units, b.units}, product{}, product{a.scale, b.scale})
	default:
		return fraction(product{a.units, b.scale}, product{}, product{a.scale, b.units})
	}
}

// product is that of two integers.
type product [2]float64

func (p product) exact() *big.Int {
	n := big.NewInt(int64(p[0]))
	return n.Mul(n, big.NewInt(int64(p[1])))
}

// fraction returns the double nearest to (first + second) / divisor.
func fraction(first, second, divisor product) float64 {
	x := first[0] * first[1]
	y := second[0] * second[1]
	by := divisor[0] * divisor[1]
	if max(math.Abs(x), math.Abs(y), math.Abs(by)) < exactMax {
		return (x + y) / by // only the division rounds
	}
	sum := new(big.Int).Add(first.exact(), second.exact())
	nearest, _ := new(big.Rat).SetFrac(sum, divisor.exact()).Float64()
	return nearest
}
