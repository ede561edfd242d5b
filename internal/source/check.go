package source

import (
	"regexp"
	"strings"
)

// check watches the text of one column for values that audiences cannot compare as
// the author of the file meant them. Reading those would be a guess, so it warns.
type check struct {
	column string
	done   bool
	yesNo  string // a value, while all are yes or no
	other  bool
}

var (
	pointNumber = regexp.MustCompile(`^[-+(]?[$€£¥]?-?(\d{1,3}([, '\x{a0}\x{202f}]\d{3})+|\d+)(\.\d+)?\)?[ \x{a0}]?[$€£¥]?$`)
	commaNumber = regexp.MustCompile(`^[-+(]?[$€£¥]?-?(\d{1,3}([. '\x{a0}\x{202f}]\d{3})+|\d+)(,\d+)?\)?[ \x{a0}]?[$€£¥]?$`)
	exponent    = regexp.MustCompile(`^-?\d(\.\d+)?[eE][-+]\d{1,2}$`)
	localDate   = regexp.MustCompile(`^(\d{1,2}[-/.]\d{1,2}[-/.]\d{4}|\d{1,2}/\d{1,2}/\d\d|\d\d\.\d\d\.\d\d|\d{4}/\d{1,2}/\d{1,2}|` +
		`\d{1,2}[- ][A-Z][a-z]{2,8}[- ]\d{2,4}|[A-Z][a-z]{2,8} \d{1,2}, \d{4})(,? \d{1,2}:.*)?$`)
)

func isNullMarker(text string) bool {
	switch text {
	case `\N`, "NULL", "null", "NaN", "nan", "NaT", "<NA>", "N/A", "n/a", "#N/A":
		return true
	}
	return false
}

func (c *check) inspect(in *input, text string) {
	if c.done {
		return
	}
	if !c.other {
		_, isBoolean := parseBoolean(text)
		c.yesNo, c.other = text, !isBoolean || !strings.ContainsAny(text[:1], "yYnN")
	}
	what, remedy := "", ""
	switch {
	case isNullMarker(text):
		what, remedy = "null", typeNullable
	case text[0] == ' ' || text[len(text)-1] == ' ':
		what, remedy = "padded", typeTrimmed
	case !mayBeLocal(text):
	case exponent.MatchString(text) || pointNumber.MatchString(text):
		what, remedy = "a number", typeNumber+" (1,234.5) or "+typeDecimalComma+" (1.234,5)"
	case commaNumber.MatchString(text):
		what, remedy = "a number", typeDecimalComma
	case localDate.MatchString(text):
		what, remedy = "a date", typeDateMDY+" or "+typeDateDMY
	}
	if what != "" {
		c.done = true
		c.warn(in, text, what, remedy)
	}
}

// mayBeLocal cheaply rules out plain numbers, ISO dates, phone numbers and most other text.
func mayBeLocal(text string) bool {
	digits, points := 0, 0
	for i := range min(len(text), 40) {
		switch b := text[i]; {
		case b >= '0' && b <= '9':
			digits++
		case b == '.':
			points++
		case b >= 'A' && b <= 'Z' || b >= 'a' && b <= 'z':
			return len(text) <= 40 && (digits > 0 && (b == 'e' || b == 'E') && text[i-1] <= '9' && text[i-1] >= '0' || startsDateWord(text[i:]))
		case b == '_' || b == '@' || b == '-' && i == 4 && digits == 4 || b == '+' && i == 0:
			return false
		}
	}
	plain := digits + min(points, 1)
	if text[0] == '-' {
		plain++
	}
	return digits > 0 && len(text) <= 40 && plain < len(text)
}

func startsDateWord(text string) bool {
	switch text[:min(3, len(text))] {
	case "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "AM", "PM", "UTC":
		return true
	}
	return false
}

func (c *check) finish(in *input) {
	if !c.done && !c.other && c.yesNo != "" {
		c.warn(in, c.yesNo, "a boolean", typeBoolean)
	}
}

func (c *check) warn(in *input, text, what, remedy string) {
	in.warn("column "+c.column, "column %s: %q is read as text as it stands; if it is %s, %s", c.column, text, what, declaration(c.column, remedy))
}
