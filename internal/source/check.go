package source

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// check watches the text of one column for values that audiences cannot compare as
// the author of the file meant them. Reading those would be a guess, so it warns.
type check struct {
	column string
	done   bool
	parsed bool   // JSON text in the column is read anyway
	exact  bool   // the cells are unescaped already
	yesNo  string // a value, while all are yes or no
	other  bool
}

var (
	pointNumber = regexp.MustCompile(`^[-+(]?[$€£¥]?-?(\d{1,3}([, '\x{a0}\x{202f}]\d{3})+|\d+)(\.\d+)?\)?[ \x{a0}]?[$€£¥]?$`)
	commaNumber = regexp.MustCompile(`^[-+(]?[$€£¥]?-?(\d{1,3}([. '\x{a0}\x{202f}]\d{3})+|\d+)(,\d+)?\)?[ \x{a0}]?[$€£¥]?$`)
	exponent    = regexp.MustCompile(`^-?\d+(\.\d+)?[eE][-+]?\d{1,3}$`)
	otherList   = regexp.MustCompile(`^(\['.*'\]|\{'.*':.*\}|\{[^{}:]+,[^{}:]+\})$`) // of Python and PostgreSQL
	localDate   = regexp.MustCompile(`^(\d{1,2}[-/.]\d{1,2}[-/.]\d{4}|\d{1,2}/\d{1,2}/\d\d|\d\d\.\d\d\.\d\d|\d{4}/\d{1,2}/\d{1,2}|` +
		`\d{1,2}[- ][A-Z][a-z]{2,8}[- ]\d{2,4}|[A-Z][a-z]{2,8} \d{1,2}, \d{4})(,? \d{1,2}:.*)?$`)
)

func isNullMarker(text string) bool {
	switch text {
	case `\N`, "NULL", "null", "NaN", "nan", "NaT", "<NA>", "N/A", "n/a", "#N/A", "#REF!", "#VALUE!", "#DIV/0!", "#NAME?", "#NUM!", "#NULL!":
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
	if what, remedy := c.doubt(text); what != "" {
		c.done = true
		c.warn(in, text, what, remedy)
	}
}

// doubt returns what a text may be meant as, and the type that reads it so, if one does.
func (c *check) doubt(text string) (what, remedy string) {
	switch first := text[0]; {
	case isNullMarker(text):
		return "null", typeNullable
	case first == ' ' || text[len(text)-1] == ' ':
		return "padded", typeTrimmed
	case first == '\'' || first == '=':
		if !c.exact && isEscaped(text) {
			return "escaped for a spreadsheet", typeEscaped
		}
	case first == '[' || first == '{':
		if !c.parsed && jsontext.Value(text).IsValid() {
			return "a list or an object", typeJSON
		}
		if otherList.MatchString(text) {
			return "a list or an object, write it as JSON", ""
		}
	case len(text) <= 40:
		return localForm(text)
	}
	return "", ""
}

// localForm is doubt for numbers and dates.
func localForm(text string) (what, remedy string) {
	digits, unit := cutUnit(text)
	switch {
	case len(digits) == len(text) && !mayBeLocal(text):
	case isMeasure(unit):
		if pointNumber.MatchString(digits) || commaNumber.MatchString(digits) {
			return "a number, write it without the unit", ""
		}
	case isNumber(text, false) && (unit != "" || strings.Trim(text, "0123456789eE") != ""): // 12e45 is more likely a code
		return "a number", typeNumber + " (1,234.5) or " + typeDecimalComma + " (1.234,5)"
	case isNumber(text, true) && strings.ContainsAny(text, ",."):
		return "a number", typeDecimalComma
	case localDate.MatchString(text):
		return "a date", typeDateMDY + " or " + typeDateDMY
	}
	return "", ""
}

func isNumber(text string, decimalComma bool) bool {
	_, ok := parseNumber(text, decimalComma)
	return ok
}

// mayBeLocal cheaply rules out plain numbers, ISO dates, phone numbers and most other text.
func mayBeLocal(text string) bool {
	digits, points := 0, 0
	for i := range len(text) {
		switch b := text[i]; {
		case b >= '0' && b <= '9':
			digits++
		case b == '.':
			points++
		case b >= 'A' && b <= 'Z' || b >= 'a' && b <= 'z':
			return digits > 0 && (b == 'e' || b == 'E') && text[i-1] <= '9' && text[i-1] >= '0' || startsDateWord(text[i:])
		case b == '_' || b == '@' || b == '-' && i == 4 && digits == 4 || b == '+' && i == 0:
			return false
		}
	}
	unsigned := strings.TrimPrefix(text, "-")
	return digits > 0 && (digits+min(points, 1) < len(unsigned) || unsigned[0] == '.')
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
	advice := ", " + declaration(c.column, remedy)
	if remedy == "" {
		advice = "; to keep it, declare --column-type " + flagName(c.column) + "=" + typeText
	}
	in.warn("column "+c.column, "column %s: %q is read as text as it stands; if it is %s%s", c.column, clip(text), what, advice)
}

// clip shortens a cell for a message.
func clip(text string) string {
	if short := fmt.Sprintf("%.60s", text); len(short) < len(text) {
		return short + "..."
	}
	return text
}

// checkCase warns of a table whose names are all in upper case, as warehouses export them. They are
// not changed, because the audiences of an existing sync may read them so.
func (t Table) checkCase(names []string) {
	all := strings.Join(names, ",")
	lower := strings.ToLower(all)
	if t.Warn != nil && t.Key != "" && len(t.Columns) == 0 && !t.Database() && all == strings.ToUpper(all) && all != lower {
		t.Warn(fmt.Sprintf("%s: the names stay in upper case, and conditions in lower case do not match them; --columns %s reads them in lower case", t, flagName(lower)))
	}
}
