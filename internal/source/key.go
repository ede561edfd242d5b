package source

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

var (
	floatKey   = regexp.MustCompile(`^-?\d+\.0+$`)
	commaKey   = regexp.MustCompile(`^-?\d+,00?$`)
	groupedKey = regexp.MustCompile(`^\d{1,3}(,\d{3})+(\.0+)?$`)
	roundedKey = regexp.MustCompile(`^-?\d([.,]\d+[eE]\+?|[eE]\+)\d{1,2}$`)
)

// keyFault is a sign that a program has changed an id while saving it.
type keyFault struct {
	problem string
	remedy  string // the column type that restores the id, if one does
}

// faultOf returns the zero value for an id that looks intact.
func faultOf(key string) keyFault {
	switch {
	case len(strings.TrimSpace(key)) < len(key):
		return keyFault{"has spaces around it", typeTrimmed}
	case isNullMarker(key):
		return keyFault{"looks like a missing value", typeNullable}
	case isEscaped(key):
		return keyFault{"looks escaped for a spreadsheet", typeEscaped}
	case strings.ContainsAny(key, "\u200b\u200e\u200f\u202a\u202c\u202d\u2060\ufeff"):
		return keyFault{"has an invisible character", ""}
	case isDecomposed(key):
		return keyFault{"has a decomposed Unicode character (NFD)", ""}
	case hasWideDigit(key) && isNumber(narrow(key), false):
		return keyFault{"has full-width digits", typeNumber}
	case hasWideDigit(key):
		return keyFault{"has full-width digits", ""}
	case key[0] > '9' || !strings.ContainsAny(key, ".,+"):
	case floatKey.MatchString(key) || groupedKey.MatchString(key):
		return keyFault{"looks like an id that was formatted as a number", typeNumber}
	case commaKey.MatchString(key):
		return keyFault{"looks like an id that was formatted as a number", typeDecimalComma}
	case roundedKey.MatchString(key):
		return keyFault{"has an exponent and may have lost digits", ""}
	}
	return keyFault{}
}

// KeyCheck warns of user ids that a spreadsheet or a data frame has probably changed, such as
// 1042.0 for 1042. It changes no id, because another spelling is another user. It is not safe
// for concurrent use.
type KeyCheck struct {
	table Table
	seen  map[keyFault]bool
}

// KeyCheck returns a check that reports to t.Warn, once for each kind of fault.
func (t Table) KeyCheck() *KeyCheck { return &KeyCheck{t, make(map[keyFault]bool)} }

// Inspect checks the text of an id, unless its column has a declared type. The column is ""
// where types cannot be declared.
func (c *KeyCheck) Inspect(column string, id []byte) {
	if len(id) == 0 {
		return
	}
	if isOrdinary(id) && (isLetter(id[0]) || bytes.IndexByte(id, '.') < 0) {
		return
	}
	key := string(id)
	fault := faultOf(key)
	if fault.problem == "" || c.seen[fault] || c.table.Warn == nil || c.table.typeOf(column) != "" {
		return
	}
	c.seen[fault] = true
	remedy := "export the ids as text, as events spell them"
	if column != "" && fault.remedy != "" {
		remedy = declaration(column, fault.remedy)
	}
	match := "user"
	if c.table.OfModel {
		match = "event"
	}
	c.table.Warn(fmt.Sprintf("%s: the key %q %s; it is used as it stands and may match no %s: %s", c.table, key, fault.problem, match, remedy))
}

var decimalKey = regexp.MustCompile(`^-?\d+(\.\d+)?([eE][-+]?\d{1,2})?$`)

// mayBeLongerNumber reports whether a key is a number with a fraction or an exponent, such as 7.00 or 1e+06.
func mayBeLongerNumber(key []byte) bool {
	return bytes.ContainsAny(key, ".eE") && decimalKey.Match(key)
}

// shortestNumber writes such a key without an exponent, and without zeros at the end of its fraction.
func shortestNumber(key []byte) []byte { return []byte(DecimalOf(string(key))) }

// typedKey applies a declared type to a key.
func typedKey(key []byte, kind string) ([]byte, error) {
	if (kind == typeNumber || kind == typeDecimalComma) && bytes.ContainsAny(key, "eE") {
		return nil, fmt.Errorf("the key %q has an exponent and may have lost digits", key)
	}
	value, ok := convert(nil, string(key), kind)
	if !ok {
		return nil, fmt.Errorf("the key %q is not of type %s", key, kind)
	}
	if string(value) == "null" || string(value) == `""` {
		return nil, ErrNoKey
	}
	return jsonvalue.Unquoted(value), nil
}
