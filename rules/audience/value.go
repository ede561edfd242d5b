package audience

import (
	"math"
	"strconv"
)

// exactDigits is how many digits a number may have and still be exact as an
// integer in a float64, with room to spare.
const exactDigits = 15

// ParseNumber reads text as a number, if it is written as JSON writes numbers,
// without an exponent: "120.00" and "-3" are numbers, "007", "1e3", "+31" and
// "1,200" are text.
func ParseNumber(text string) (number float64, ok bool) {
	first := 0
	if text != "" && text[0] == '-' {
		first = 1
	}
	mantissa, point := int64(0), -1
	for i := first; i < len(text); i++ {
		if c := text[i] - '0'; c <= 9 {
			mantissa = mantissa*10 + int64(c) // may overflow, but is then unused
		} else if text[i] == '.' && point < 0 {
			point = i
		} else {
			return 0, false
		}
	}
	whole, fraction := len(text)-first, 0
	if point >= 0 {
		whole, fraction = point-first, len(text)-point-1
	}
	if whole == 0 || whole > 1 && text[first] == '0' || point >= 0 && fraction == 0 {
		return 0, false
	}
	if whole+fraction > exactDigits {
		number, err := strconv.ParseFloat(text, 64)
		return number + 0, err == nil
	}
	number = float64(mantissa) / math.Pow10(fraction) // both exact: rounded once
	if first == 1 {
		number = 0 - number // minus zero is zero
	}
	return number, true
}
