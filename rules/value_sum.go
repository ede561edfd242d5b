package rules

import (
	"math"
	"math/big"
	"strconv"
	"strings"
)

// decimal is an exact decimal number: the sum of its two parts. Ordinary amounts need only the first.
type decimal struct {
	micros int64    // millionths, less than microsMax in magnitude
	wide   *big.Int // units of 10^-widePlaces, or nil; never modified
}

const (
	microPlaces = 6
	microsInOne = 1e6
	microsMax   = 1e18
	widePlaces  = 324              // no float64 has more in its shortest decimal
	wideDigits  = widePlaces + 320 // enough for 2^32 times the largest float64
	wideBits    = 2400             // enough for wideDigits
)

// powersOfTen has 10^i at index i. It is never modified.
var powersOfTen = func() (powers [wideDigits]*big.Int) {
	powers[0] = big.NewInt(1)
	for i := 1; i < len(powers); i++ {
		powers[i] = new(big.Int).Mul(powers[i-1], big.NewInt(10))
	}
	return powers
}()

// decimalOf returns the shortest decimal that denotes x, which is what its sender wrote.
func decimalOf(x float64) decimal {
	// No two decimals of up to 15 digits denote the same float64.
	if micros := math.Round(x * microsInOne); math.Abs(micros) < 1e15 && micros/microsInOne == x {
		return decimal{micros: int64(micros)}
	}
	d, _ := parseDecimal(strconv.FormatFloat(x, 'e', -1, 64)) // addends are finite
	return d
}

// parseDecimal reads a number with an exponent, such as -2.5e3.
func parseDecimal(text string) (d decimal, ok bool) {
	mantissa, suffix, _ := strings.Cut(text, "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	exponent, err := strconv.Atoi(suffix)
	exponent -= len(fraction)
	digits := whole + fraction
	if err != nil || exponent < -widePlaces || exponent >= wideDigits-widePlaces-len(digits) {
		return decimal{}, false
	}
	n, ok := new(big.Int).SetString(digits, 10)
	switch shift := exponent + microPlaces; {
	case !ok:
		return decimal{}, false
	case shift >= 0 && math.Pow10(len(digits)+shift) <= microsMax:
		return decimal{micros: n.Int64() * powersOfTen[shift].Int64()}, true
	}
	return decimal{wide: n.Mul(n, powersOfTen[exponent+widePlaces])}, true
}

// String returns a text for [parseDecimal], the same for equal numbers.
func (d decimal) String() string {
	digits, places := strconv.FormatInt(d.micros, 10), microPlaces
	if d.wide != nil {
		digits, places = d.widened().String(), widePlaces
	}
	if digits == "0" {
		return "0e0"
	}
	short := strings.TrimRight(digits, "0")
	return short + "e" + strconv.Itoa(len(digits)-len(short)-places)
}

// widened returns the whole number in the units of wide.
func (d decimal) widened() *big.Int {
	n := new(big.Int).Mul(big.NewInt(d.micros), powersOfTen[widePlaces-microPlaces])
	if d.wide != nil {
		n.Add(n, d.wide)
	}
	return n
}

func (d decimal) plus(other decimal) decimal {
	d.micros += other.micros
	if d.wide == nil {
		d.wide = other.wide
	} else if other.wide != nil {
		d.wide = new(big.Int).Add(d.wide, other.wide)
	}
	if d.micros <= -microsMax || d.micros >= microsMax {
		return decimal{wide: d.widened()}
	}
	return d
}

func (d decimal) negated() decimal {
	if d.wide != nil {
		d.wide = new(big.Int).Neg(d.wide)
	}
	d.micros = -d.micros
	return d
}

// plusAll adds the numbers of some occurrences, or with sign -1 subtracts them.
func (d decimal) plusAll(numbers []uint64, sign float64) decimal {
	for _, bits := range numbers {
		d = d.plus(decimalOf(sign * math.Float64frombits(bits)))
	}
	return d
}

// over returns the float64 nearest to d divided by n. It is infinite beyond the range of float64.
func (d decimal) over(n int) float64 {
	if micros := float64(d.micros); d.wide == nil && math.Abs(micros) < 1<<53 {
		return micros / (float64(n) * microsInOne) // both are exact, so this rounds once
	}
	divisor := new(big.Int).Mul(big.NewInt(int64(n)), powersOfTen[widePlaces])
	quotient := new(big.Float).SetPrec(wideBits).SetInt(d.widened())
	x, _ := quotient.Quo(quotient, new(big.Float).SetInt(divisor)).Float64()
	return x
}

// total reads the fields of a lifetime total. Before evaluation 18 they were binary fractions to be added, and a
// last infinity multiplied them by 2^128.
func (r *SnapshotReader) total(fields int) (d decimal, ok bool) {
	sum := new(big.Float).SetPrec(wideBits)
	for range fields {
		field := r.Plain(1)
		if text, ok := field.(string); ok && fields == 1 {
			return parseDecimal(text)
		}
		switch x, ok := field.(float64); {
		case !ok || math.IsNaN(x) || sum.MantExp(nil) > wideBits:
			return decimal{}, false
		case math.IsInf(x, 0):
			sum.SetMantExp(sum, 128)
		default:
			sum.Add(sum, big.NewFloat(x))
		}
	}
	x, _ := sum.Float64()
	if math.Abs(x) >= 1e15 {
		return parseDecimal(sum.Text('f', 0) + "e0")
	}
	// The binary error of prices would stay forever. Unlike a sum of tiny numbers, it has no bits below 2^-60.
	if price := math.Round(x*1e4) / 1e4; math.Abs(x-price) <= 1e-10 && math.Mod(x, 0x1p-60) == 0 {
		x = price
	}
	return decimalOf(roundDecimal(x)), true
}

// roundComputed removes the error of binary arithmetic from a result: 100 - 99.9 is 0.0999999999999943 even in 15
// digits. It never rounds to zero, because a tiny result may be meant.
func roundComputed(x float64) float64 {
	if near := math.Round(x*1e9) / 1e9; near != 0 && math.Abs(x-near) <= 1e-12 {
		x = near
	}
	return roundDecimal(x)
}

// roundDecimal rounds a non-integer to 15 significant digits.
func roundDecimal(x float64) float64 {
	if x == math.Trunc(x) {
		return x
	}
	var text [24]byte
	y, err := strconv.ParseFloat(string(strconv.AppendFloat(text[:0], x, 'e', 14, 64)), 64)
	if err != nil {
		return x
	}
	return y
}

// roundedSum is a binary sum that is rounded at every number. It spares a look ahead through a window most exact
// divisions.
type roundedSum struct {
	value, magnitude float64 // of the numbers, and of them without their signs
	n                int
}

func (s *roundedSum) add(x float64) {
	s.value += x
	s.magnitude += math.Abs(x)
	s.n++
}

// off bounds the sum's error, and n times its average's error. It allows half a unit in the last place of the
// magnitude for every addition and conversion (Higham, "Accuracy and Stability of Numerical Algorithms",
// 4.2), doubled, plus the effect of [roundDecimal]. It is infinite if the bound does not apply: for no
// numbers, or very small or large ones.
func (s *roundedSum) off() float64 {
	if s.magnitude < 0x1p-900 || s.magnitude > 0x1p900 {
		return math.Inf(1)
	}
	return s.magnitude * float64(s.n+32) * 0x1p-52
}
