package source

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/width"

	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/rules/membership"
)

// check watches the text of one column for values that audiences cannot compare as
// the author of the file meant them. Reading those would be a guess, so it warns.
type check struct {
	column string
	name   string // in the rows' objects
	done   bool
	parsed bool   // JSON text in the column is read anyway
	exact  bool   // the cells are unescaped already
	dated  bool   // the column is named like a date, and all its values so far may be dates
	timed  bool   // the column is the time of events, which may be written like 20270131
	bare   string // the first of those that is only digits
	yesNo  string // a word such as yes or WAHR, while all values are booleans
	other  bool
}

var (
	pointNumber = regexp.MustCompile(`^[-+(]?[$€£¥]?-?(\d{1,3}([, '\x{a0}\x{202f}]\d{3})+|\d+)(\.\d+)?\)?[ \x{a0}]?[$€£¥]?$`)
	commaNumber = regexp.MustCompile(`^[-+(]?[$€£¥]?-?(\d{1,3}([. '\x{a0}\x{202f}]\d{3})+|\d+)(,\d+)?\)?[ \x{a0}]?[$€£¥]?$`)
	exponent    = regexp.MustCompile(`^-?\d+(\.\d+)?[eE][-+]?\d{1,3}$`)
	otherList   = regexp.MustCompile(`^(\['.*'\]|\{'.*':.*\}|\{[^{}:]+,[^{}:]+\})$`) // of Python and PostgreSQL
	// dateLike matches the spellings of a day, with or without a weekday and a time.
	dateLike = regexp.MustCompile(`^(?i)((mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?(\d{1,2}[-/.] ?\d{1,2}[-/.] ?\d{4}|\d{1,2}/\d{1,2}/\d\d|\d\d\.\d\d\.\d\d|` +
		`\d{4}[-/年]\d{1,2}[-/月]\d{1,2}日?|\d{4}\.\d\d\.\d\d|\d{1,2}[- ]` + month + `[- ]\d{2,4}|` + month + ` \d{1,2},? (\d\d:.* )?\d{4})([T, ]+\d{1,2}:.*)?$`)
	compactDate = regexp.MustCompile(`^` + compact + `$`)
	// bareDate adds a spreadsheet's serial days, from 1927 to 2091, and the spellings like 31-01-27.
	bareDate  = regexp.MustCompile(`^(` + compact + `|[1-6]\d{4}(\.\d+)?|\d\d?[-.]\d\d?[-.]\d\d([T ]\d\d?:.*)?)$`)
	wordBreak = regexp.MustCompile(`([a-z])([A-Z])|[-_.]`)
	dateName  = regexp.MustCompile(`\b(date|dob|birthday|birthdate|datetime|timestamp)\b|datum$|\b(at|on|since|until|created|updated|expires|expiry|seen|event time)$`)
	countName = regexp.MustCompile(`\b(to date|id|count|seconds|minutes|hours|days)\b`)
)

const (
	month = `(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*`
	// compact matches 20270131, with or without a time.
	compact   = `(19|20)\d\d(0[1-9]|1[0-2])(0[1-9]|[12]\d|3[01])(\d{6})?`
	asISODate = "a date, write it like 2027-01-31 or 2027-01-31T09:30:00Z"
	// localMax is the length of the longest text that is taken for a number or a date.
	localMax = 48
)

func isNullMarker(text string) bool {
	switch text {
	case `\N`, "NULL", "null", "NaN", "nan", "NaT", "<NA>", "N/A", "n/a", "#N/A", "#REF!", "#VALUE!", "#DIV/0!", "#NAME?", "#NUM!", "#NULL!":
		return true
	}
	return false
}

// inspect checks one JSON value.
func (c *check) inspect(t *Table, at Place, value jsontext.Value) {
	if c.dated && !c.done {
		c.inspectDigits(bytes.Trim(value, `"`))
	}
	if c.done || value[0] != '"' || len(value) <= len(`""`) {
		return
	}
	if c.other && isOrdinary(value[1:len(value)-1]) {
		return
	}
	text := string(jsonvalue.Unquoted(value))
	if !c.other {
		_, isBoolean := parseBoolean(text)
		c.other = !isBoolean
		if _, isWord := booleanWord(text); isWord && !isLanguage(c.column, text) {
			c.yesNo = text
		}
	}
	if what, remedy := c.doubt(text); what != "" {
		c.done = true
		c.warn(t, at, text, what, remedy)
	}
}

// isOrdinary cheaply recognizes most of the cells that raise no doubt: words, codes, plain numbers and
// ISO dates. The text is not empty, and may have JSON escapes.
func isOrdinary(text []byte) bool {
	if len(text) >= len(time.DateOnly) && text[4] == '-' && text[7] == '-' && text[len(text)-1] != ' ' {
		_, ok := membership.ParseDate(string(text))
		return ok
	}
	var digits, letters, points, spaces, colons int
	for _, b := range text {
		switch {
		case isLetter(b):
			letters++
		case b >= '0' && b <= '9':
			digits++
		case b == '.':
			points++
		case b == ' ':
			spaces++
		case b == ':':
			colons++
		case b < ' ' || b == '\\' || b >= utf8.RuneSelf:
			return false
		}
	}
	first, last := text[0], text[len(text)-1]
	if isLetter(first) {
		isPhrase := digits == 0 && last != ' '
		return (spaces == 0 || isPhrase) && !isNullMarker(string(text))
	}
	const unitMax, uuidMin = 6, 32 // "months" is the longest unit, and a date without a time ends in its year
	mayBeUUID := spaces == 0 && len(text) >= uuidMin
	isStreetOrUUID := letters > unitMax && colons == 0 && (isLetter(last) || mayBeUUID)
	return first >= '0' && first <= '9' && (isStreetOrUUID || digits+min(points, 1) == len(text))
}

func isLetter(b byte) bool { return (b >= 'a' && b <= 'z') || (b >= 'A' && b <= 'Z') }

// namesDate reports whether a column is named like signup_date, createdAt or "Member Since".
func namesDate(column string) bool {
	words := strings.ToLower(wordBreak.ReplaceAllString(column, "$1 $2"))
	return dateName.MatchString(words) && !countName.MatchString(words)
}

// inspectDigits watches a column that is named like a date for dates that are only digits. They
// are valid numbers or codes too, so one number that is no date clears the column.
func (c *check) inspectDigits(text []byte) {
	switch {
	case len(text) == 0 || text[0] > '9':
	case len(text) >= len(time.DateOnly) && text[4] == '-': // like an ISO date
	case bareDate.Match(text):
		if c.bare == "" && (!c.timed || !compactDate.Match(text)) {
			c.bare = string(text)
		}
	case string(text) != "0" && len(bytes.Trim(text, "0123456789.")) == 0:
		c.dated = false
	}
}

// doubt returns what a text may be meant as, and the type that reads it so, if one does.
func (c *check) doubt(text string) (what, remedy string) {
	switch first := text[0]; {
	case isNullMarker(text):
		return "null", typeNullable
	case len(strings.Trim(text, " \t\u00a0")) < len(text):
		return "padded", typeTrimmed
	case isDecomposed(text):
		return "meant to equal typed text, save the file with composed Unicode characters (NFC)", ""
	case first == '\'' || first == '=':
		if !c.exact && isEscaped(text) {
			return "escaped for a spreadsheet", typeEscaped
		}
	case first == '[' || first == '{' || first == '"':
		if text == "{}" && !c.parsed {
			return "a list or an object", typeJSON + " or, beside lists like {a,b}, " + textlist.Quoted
		}
		if first != '"' && !c.parsed && jsontext.Value(text).IsValid() {
			return "a list or an object", typeJSON
		}
		if isQuotedList(text) && (otherList.MatchString(text) || len(textlist.Split(text, textlist.Quoted)) > 1) {
			return "a list", textlist.Quoted
		}
		if otherList.MatchString(text) {
			return "a list or an object, write it as JSON", ""
		}
	case hasWideDigit(text):
		return wideForm(text)
	case len(text) <= localMax:
		return localForm(text)
	}
	return "", ""
}

// isQuotedList reports whether a text has the quotes or brackets of a list. [new] is more likely one tag.
func isQuotedList(text string) bool {
	return strings.ContainsAny(text, `,"'{`) && textlist.TypeOf(text) == textlist.Quoted
}

// isDecomposed reports whether a text has, say, u and a combining diaeresis where keyboards write ü.
func isDecomposed(text string) bool {
	return norm.NFC.QuickSpanString(text) < len(text) && !norm.NFC.IsNormalString(text)
}

// hasWideDigit reports whether a text has a full-width digit, as East Asian input methods write them.
func hasWideDigit(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r >= '０' && r <= '９' })
}

// narrow replaces the full-width digits and signs of a number or a date.
func narrow(text string) string {
	if !hasWideDigit(text) {
		return text
	}
	return width.Fold.String(text)
}

// wideForm is localForm for full-width digits, with which even a plain number or an ISO date is only text.
func wideForm(text string) (what, remedy string) {
	text = narrow(text)
	what, remedy = localForm(text)
	switch {
	case what != "":
	case isNumber(text, false):
		return "a number", typeNumber
	case isDate(text, false):
		return "a date", typeDateMDY
	}
	return what, remedy
}

// localForm is doubt for numbers and dates.
func localForm(text string) (what, remedy string) {
	if len(text) >= len(time.DateOnly) && text[4] == '-' {
		if _, ok := membership.ParseDate(text); ok {
			return "", ""
		}
	}
	digits, unit := cutUnit(text)
	switch {
	case unit == "" && !mayBeLocal(text):
	case isMeasure(unit):
		if isNumber(digits, false) || isNumber(digits, true) {
			return "a number, write it without the unit", ""
		}
	case isNumber(text, false) && strings.Trim(text, "0123456789eE") != "": // 12e45 is more likely a code
		return "a number", typeNumber + " (1,234.5) or " + typeDecimalComma + " (1.234,5)"
	case isNumber(text, true) && strings.ContainsAny(text, ",."):
		return "a number", typeDecimalComma
	case !dateLike.MatchString(text):
	case isDate(text, false) || isDate(text, true):
		return "a date", typeDateMDY + " or " + typeDateDMY
	default:
		return asISODate, ""
	}
	return "", ""
}

func isNumber(text string, decimalComma bool) bool {
	_, ok := parseNumber(text, decimalComma)
	return ok
}

func isDate(text string, dayFirst bool) bool {
	_, ok := appendDate(nil, text, dayFirst)
	return ok
}

// mayBeLocal cheaply rules out plain numbers, phone numbers and most other text.
func mayBeLocal(text string) bool {
	digits, points := 0, 0
	for i := range len(text) {
		switch b := text[i]; {
		case b >= '0' && b <= '9':
			digits++
		case b == '.':
			points++
		case isLetter(b):
			afterDigit := i > 0 && text[i-1] <= '9' && text[i-1] >= '0'
			startsExponentOrTime := afterDigit && (b == 'e' || b == 'E' || b == 'T')
			return startsExponentOrTime || startsDateWord(text[i:]) || strings.Contains(text[:i], ":")
		case b == '_' || b == '@':
			return false
		case b == '+' && i == 0 && !isSigned(text): // a phone number
			return false
		}
	}
	unsigned := strings.TrimPrefix(text, "-")
	return digits > 0 && (digits+min(points, 1) < len(unsigned) || unsigned[0] == '.')
}

// isSigned tells a number with a plus sign from a phone number, which is longer.
func isSigned(text string) bool {
	return len(text) <= len("+123.45") && strings.ContainsAny(text, ".,")
}

func startsDateWord(text string) bool {
	switch text[:min(3, len(text))] {
	case "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
		"JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC":
		return strings.ContainsAny(text, "0123456789")
	}
	return false
}

func (c *check) finish(t *Table) {
	if !c.done && !c.other && c.yesNo != "" {
		c.warn(t, Place{}, c.yesNo, "a boolean", typeBoolean)
	}
	if !c.done && c.dated && c.bare != "" {
		keep := typeText
		if isNumber(c.bare, false) {
			keep = typeNumber
		}
		t.warn("column "+c.column, "column %s: %s is not read as a date; if it is %s; to keep it, declare --column-type %s=%s",
			c.column, c.bare, asISODate, flagName(c.column), keep)
	}
}

func (c *check) warn(t *Table, at Place, text, what, remedy string) {
	advice := ", " + declaration(c.column, remedy)
	if remedy == "" {
		advice = "; to keep it, declare --column-type " + flagName(c.column) + "=" + typeText
	}
	if remedy == textlist.Quoted {
		advice += "; " + textlist.FormulaCaveat
		t.suggest(Column{Name: c.column, As: c.name}, remedy)
	}
	t.warnAt(at, "column "+c.column, "column %s: %q is read as text as it stands; if it is %s%s", c.column, clip(text), what, advice)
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
	if t.Key != "" && len(t.Columns) == 0 && !t.Database() && all == strings.ToUpper(all) && all != lower {
		t.warn("case", "the names stay in upper case, and conditions in lower case do not match them; --columns %s reads them in lower case", flagName(lower))
	}
}
