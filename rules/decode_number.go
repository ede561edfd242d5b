package rules

import (
	"math"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// exactDigits is how many digits a number may have and still be exact as an
// integer in a float64, with room to spare.
const exactDigits = 15

// float reads a number. A short one without an exponent is the quotient of an integer and a power of ten,
// both exact in a float64. The division then rounds once, and gives the result of strconv.ParseFloat in a
// single pass. Other numbers take the slow path.
func (sc *scanner) float() (float64, bool) {
	s, i := sc.s, sc.i
	negative := s[i] == '-'
	if negative {
		i++
	}
	first, point := i, -1
	mantissa := int64(0)
	for ; i < len(s); i++ {
		if c := s[i] - '0'; c <= 9 {
			mantissa = mantissa*10 + int64(c)
		} else if s[i] == '.' && point < 0 {
			point = i
		} else {
			break
		}
		if i-first > exactDigits {
			return sc.floatSlow()
		}
	}
	whole, fraction := i-first, 0
	if point >= 0 {
		whole, fraction = point-first, i-point-1
	}
	leadingZero := whole > 1 && s[first] == '0'
	trailingPoint := point >= 0 && fraction == 0
	exponent := i < len(s) && s[i]|' ' == 'e'
	if whole == 0 || leadingZero || trailingPoint || exponent {
		return sc.floatSlow()
	}
	sc.i = i
	f := float64(mantissa) / math.Pow10(fraction)
	if negative {
		f = -f
	}
	return f, true
}

func (sc *scanner) floatSlow() (float64, bool) {
	text, ok := sc.number()
	if !ok {
		return 0, false
	}
	f, _ := strconv.ParseFloat(text, 64) // range was checked by number
	return f, true
}

// number reads a number and returns its text. It checks the range, so that a message's validity does not
// depend on which values the rules read.
func (sc *scanner) number() (string, bool) {
	start := sc.i
	if sc.s[sc.i] == '-' {
		sc.i++
	}
	whole := sc.i
	digits := sc.digits()
	if digits == 0 {
		return "", sc.failLiteral(start)
	}
	if digits > 1 && sc.s[whole] == '0' {
		sc.i = whole + 1
		return "", sc.fail(membership.ReasonNotJSON, "number with a leading zero")
	}
	extreme := digits > 300
	if sc.i < len(sc.s) && sc.s[sc.i] == '.' {
		sc.i++
		if sc.digits() == 0 {
			return "", sc.fail(membership.ReasonNotJSON, "number without digits after its point")
		}
	}
	if sc.i < len(sc.s) && (sc.s[sc.i] == 'e' || sc.s[sc.i] == 'E') {
		extreme = true
		sc.i++
		if sc.i < len(sc.s) && (sc.s[sc.i] == '+' || sc.s[sc.i] == '-') {
			sc.i++
		}
		if sc.digits() == 0 {
			return "", sc.fail(membership.ReasonNotJSON, "number without digits in its exponent")
		}
	}
	text := sc.s[start:sc.i]
	if extreme {
		if _, err := strconv.ParseFloat(text, 64); err != nil {
			return "", sc.fail(membership.ReasonBadNumber, "number out of range")
		}
	}
	return text, true
}

func (sc *scanner) digits() int {
	start := sc.i
	for sc.i < len(sc.s) && '0' <= sc.s[sc.i] && sc.s[sc.i] <= '9' {
		sc.i++
	}
	return sc.i - start
}

// numberDigits returns the digits of a JSON integer if its float64 value f loses some, and otherwise "".
func numberDigits(number string, f float64) string {
	if len(number) <= exactDigits || strings.ContainsAny(number, ".eE") {
		return ""
	}
	var buf [32]byte
	if string(appendNumber(buf[:0], f)) == number {
		return ""
	}
	return number
}

// numberText converts a JSON number to text. An integer keeps all its digits, and 42.0 and 4.2e1 become 42.
func numberText(number string) string {
	if !strings.ContainsAny(number, ".eE") {
		return number
	}
	f, _ := strconv.ParseFloat(number, 64) // range was checked by number
	return strconv.FormatFloat(f, 'f', -1, 64)
}
