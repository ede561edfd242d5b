package sdkevent

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher/rules/membership"
)

// timeForm says how a timestamp was written.
type timeForm int

const (
	unreadable timeForm = iota
	standard            // as [membership.ParseTime] reads it
	localized           // with a locale's digits, separators or 12-hour clock
)

// timeTextMax is longer than a timestamp in any script, in bytes.
const timeTextMax = 160

// parseTime reads a JSON value as Unix milliseconds.
func parseTime(value []byte) (int64, timeForm) {
	text, ok := textOf(value)
	if !ok || len(text) > timeTextMax {
		return 0, unreadable
	}
	if ms, err := membership.ParseTime(text); err == nil {
		return ms, standard
	}
	if ms, err := membership.ParseTime(delocalize(text)); err == nil {
		return ms, localized
	}
	return 0, unreadable
}

// localTime matches an ISO 8601 pattern as a locale fills it in: with dots
// between hours, minutes and seconds, or with AM or PM around the fraction.
var localTime = regexp.MustCompile(`(?i)^(\d{4}-\d\d-\d\d)[T ](\d\d?)[:.](\d\d)[:.](\d\d)(?: ?([ap])\.? ?m\.?)?(?:[.,](\d+))?(?: ?([ap])\.? ?m\.?)? ?(Z|[+-][\d:]+)?$`)

// delocalize rewrites a localized timestamp in RFC 3339, as far as it can.
func delocalize(text string) string {
	text = strings.Map(asciiRune, text)
	m := localTime.FindStringSubmatch(text)
	if m == nil {
		return text
	}
	date, minute, second, fraction, zone := m[1], m[3], m[4], m[6], m[8]
	hour, _ := strconv.Atoi(m[2]) // one or two digits
	switch half := strings.ToLower(m[5] + m[7]); {
	case half == "a" && hour == 12:
		hour = 0
	case half == "p" && hour < 12:
		hour += 12
	}
	return fmt.Sprintf("%sT%02d:%s:%s.%s0%s", date, hour, minute, second, fraction, zone)
}

// asciiRune maps the digits, spaces and decimal separator of any script to
// ASCII, and drops direction marks.
func asciiRune(r rune) rune {
	switch {
	case r <= unicode.MaxASCII:
		return r
	case unicode.IsDigit(r):
		// Unicode encodes the digits of each script as a run from 0 to 9.
		zero := r
		for unicode.IsDigit(zero - 1) {
			zero--
		}
		return '0' + (r-zero)%10
	case unicode.IsSpace(r):
		return ' '
	case unicode.Is(unicode.Cf, r):
		return -1
	case r == '\u066b':
		return '.'
	default:
		return r
	}
}
