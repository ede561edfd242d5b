package audience

import (
	"math"
	"regexp"
	"strconv"
	"strings"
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
	leadingZero := whole > 1 && text[first] == '0'
	trailingPoint := point >= 0 && fraction == 0
	if whole == 0 || leadingZero || trailingPoint {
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

var (
	// numberUnits splits off a sign, and a currency or a unit on either side.
	numberUnits = regexp.MustCompile(`^\s*([+-]?)(?:[A-Z]{0,2}\p{Sc}|[A-Z]{3} )?\s*(-?[\d.][\d.,_' \x{a0}]*?(?:[eE][+-]?\d+)?)([kKM]?)\s*(?:\p{Sc}|%|[A-Z]{3})?\s*$`)
	// groupedNumber is 1,000.50 or 1 000; commaNumber is 1.000,50 or 9,99 or 1.000.000.
	groupedNumber = regexp.MustCompile(`^-?[1-9]\d{0,2}([,_' \x{a0}]\d{3})+(\.\d+)?$`)
	commaNumber   = regexp.MustCompile(`^-?(\d+,\d+|[1-9]\d{0,2}([. \x{a0}]\d{3})+,\d+|[1-9]\d{0,2}(\.\d{3}){2,})$`)
)

// numberLike recognizes text that looks like a number but is not one in the language, such as "1,000" or
// "$500", and returns its valid spelling. Digits with leading zeros are taken for a code, which is meant as
// text.
func numberLike(text string) (plain string, ok bool) {
	parts := numberUnits.FindStringSubmatch(text)
	if _, number := ParseNumber(text); number || parts == nil || allDigits(text) {
		return "", false
	}
	digits := parts[2]
	switch {
	case groupedNumber.MatchString(digits):
		digits = strings.NewReplacer(",", "", "_", "", "'", "", " ", "", "\u00a0", "").Replace(digits)
	case commaNumber.MatchString(digits):
		digits = strings.NewReplacer(",", ".", ".", "", " ", "", "\u00a0", "").Replace(digits)
	}
	exponent := map[string]string{"k": "e3", "K": "e3", "M": "e6"}[parts[3]]
	number, err := strconv.ParseFloat(parts[1]+digits+exponent, 64)
	if _, version := ParseSemVer(text); err != nil || version {
		if version && commaNumber.MatchString(text) && strings.HasSuffix(text, "000") {
			return digits, true
		}
		return "", false
	}
	return OperandText(number), true
}
