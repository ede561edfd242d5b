package audience

import (
	"regexp"
	"strconv"
	"strings"
)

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
