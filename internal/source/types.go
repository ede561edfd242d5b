package source

import (
	"cmp"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/internal/source/formula"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/naming"
)

// The types that Table.Types can declare.
const (
	typeText         = "text"
	typeTrimmed      = "trimmed"
	typeNullable     = "nullable"
	typeEscaped      = "escaped"
	typeNumber       = "number"
	typeDecimalComma = "decimal-comma"
	typeBoolean      = "boolean"
	typeDateMDY      = "date-mdy"
	typeDateDMY      = "date-dmy"
	typeLocalTime    = "local-time"
	typeLocalMDY     = "local-mdy"
	typeLocalDMY     = "local-dmy"
	typeJSON         = "json"
)

func (t Table) checkTypes() error {
	known := []string{typeText, typeTrimmed, typeNullable, typeEscaped, typeNumber, typeDecimalComma, typeBoolean, typeDateMDY, typeDateDMY, typeJSON}
	known = append(known, typeLocalTime, typeLocalMDY, typeLocalDMY)
	known = append(known, textlist.Types()...)
	if id := cmp.Or(t.Key, t.UserColumn); textlist.IsType(t.typeOf(id)) {
		return fmt.Errorf("column %s holds the key, so it cannot be a list", id)
	}
	for _, column := range slices.Sorted(maps.Keys(t.Types)) {
		if !slices.Contains(known, t.Types[column]) {
			return fmt.Errorf("column %s: unknown type %q: expected one of %s", column, t.Types[column], strings.Join(known, ", "))
		}
	}
	return nil
}

// typeOf returns the declared type of a column, or "".
func (t Table) typeOf(column string) string {
	columns := slices.Sorted(maps.Keys(t.Types))
	if i := naming.Index(columns, column); i >= 0 {
		return t.Types[columns[i]]
	}
	return ""
}

// typeAmong is typeOf for one of a table's columns. A declaration that names another of them
// exactly does not apply to a column that only resembles it, such as ab for a_b.
func (t Table) typeAmong(columns []string, column string) string {
	t.Types = maps.Clone(t.Types)
	maps.DeleteFunc(t.Types, func(name, _ string) bool { return !strings.EqualFold(name, column) && naming.Has(columns, name) })
	return t.typeOf(column)
}

func memberNames(object []byte) []string { return slices.Collect(maps.Keys(objectOf(object))) }

// flagName returns a name that matches a column and needs no quotes in a shell.
func flagName(column string) string { return strings.ReplaceAll(column, " ", "_") }

// declaration tells the user how to declare a column's type.
func declaration(column, kind string) string {
	return fmt.Sprintf("declare --column-type %s=%s (%[1]s=%[3]s keeps it)", flagName(column), kind, typeText)
}

func convertValue(to []byte, value jsontext.Value, kind string) ([]byte, bool) {
	isNumberAlready := (kind == typeNumber || kind == typeDecimalComma) && value.Kind() == '0'
	if kind == "" || value.Kind() == 'n' || isNumberAlready {
		return append(to, value...), true
	}
	return convert(to, string(jsonvalue.Unquoted(value)), kind)
}

// convert appends text as a JSON value of a declared type.
func convert(to []byte, text, kind string) ([]byte, bool) {
	if kind == typeText {
		return jsonvalue.AppendText(to, []byte(text)), true
	}
	if kind == typeEscaped {
		text = unescape(text)
	}
	text = strings.TrimSpace(text)
	if text == "" {
		return jsonvalue.AppendNull(to), true
	}
	if kind != typeTrimmed && isNullMarker(text) {
		return jsonvalue.AppendNull(to), true
	}
	if textlist.IsType(kind) {
		return appendItems(to, text, kind)
	}
	switch kind {
	case typeNumber, typeDecimalComma:
		number, ok := parseNumber(narrow(text), kind == typeDecimalComma)
		return append(to, number...), ok
	case typeBoolean:
		truth, ok := parseBoolean(text)
		return strconv.AppendBool(to, truth), ok
	case typeDateMDY, typeDateDMY:
		return appendDate(to, narrow(text), kind == typeDateDMY)
	case typeLocalTime, typeLocalMDY, typeLocalDMY:
		return appendLocal(to, narrow(text), kind)
	case typeJSON:
		return jsonvalue.AppendJSON(to, []byte(text)), jsontext.Value(text).IsValid()
	default:
		return jsonvalue.AppendText(to, []byte(text)), true
	}
}

// appendItems appends a text's items as a list. A JSON list stays as it is, and a JSON object does not fit.
func appendItems(to []byte, text, kind string) ([]byte, bool) {
	if kind == textlist.Quoted && text == "{}" { // PostgreSQL's empty array
		return append(to, "[]"...), true
	}
	if value := jsontext.Value(text); (value.Kind() == '[' || value.Kind() == '{') && value.IsValid() {
		return jsonvalue.AppendJSON(to, value), value.Kind() == '['
	}
	to = append(to, '[')
	for i, item := range textlist.Split(text, kind) {
		if i > 0 {
			to = append(to, ',')
		}
		to = jsonvalue.AppendText(to, []byte(item))
	}
	return append(to, ']'), true
}

// unescape removes what keeps a spreadsheet from taking text for a formula or a number, as in
// '+47, '007 and ="007".
func unescape(text string) string {
	switch {
	case len(text) >= len(`=""`) && strings.HasPrefix(text, `="`) && strings.HasSuffix(text, `"`):
		return strings.ReplaceAll(text[2:len(text)-1], `""`, `"`)
	case len(text) > len("'90") && text[0] == '\'' && strings.Trim(text[1:], "0123456789") == "":
		return text[1:]
	}
	return formula.Unescape(text)
}

func isEscaped(text string) bool { return len(unescape(text)) < len(text) }

func isCurrency(unit string) bool {
	switch unit {
	case "USD", "EUR", "GBP", "CHF", "JPY", "CNY", "INR", "CAD", "AUD", "BRL", "MXN", "SEK", "NOK", "DKK", "PLN", "CZK", "kr", "zł", "₹", "R$":
		return true
	}
	return false
}

// isMeasure reports whether a unit may differ in scale from row to row, so that no type drops it.
func isMeasure(unit string) bool {
	switch unit {
	case "k", "K", "M", "g", "kg", "lb", "lbs", "cm", "km", "mi", "ms", "sec", "min", "hours", "days", "months", "years", "kB", "KB", "MB", "GB", "TB":
		return true
	}
	return false
}

// cutUnit removes a percent sign, a currency's code or a measure from a number.
func cutUnit(text string) (number, unit string) {
	first, last := strings.IndexAny(text, "0123456789"), strings.LastIndexAny(text, "0123456789")
	if first < 0 {
		return text, ""
	}
	unit = strings.TrimSpace(text[last+1:])
	if unit == "%" || isCurrency(unit) || isMeasure(unit) {
		return text[:last+1], unit
	}
	// Without the space, USD100 is more likely a code.
	unit, number, _ = strings.Cut(text, " ")
	if isCurrency(unit) {
		return number, unit
	}
	return text, ""
}

// parseNumber returns a number that has grouping, a currency or an exponent as exact JSON. 15% is 0.15,
// as in a spreadsheet.
func parseNumber(text string, decimalComma bool) (string, bool) {
	text, unit := cutUnit(strings.Replace(text, "\u2212", "-", 1))
	number, ok := parseDigits(text, decimalComma)
	if ok && unit == "%" {
		return DecimalOf(number + "e-2"), true
	}
	return number, ok && !isMeasure(unit)
}

// DecimalOf writes a valid number without its exponent.
func DecimalOf(text string) string {
	number, _ := new(big.Rat).SetString(text)
	digits, _ := number.FloatPrec()
	return number.FloatString(digits)
}

func parseDigits(text string, decimalComma bool) (string, bool) {
	pattern, point := pointNumber, '.'
	if decimalComma {
		pattern, point = commaNumber, ','
	}
	if unsigned := strings.TrimPrefix(text, "-"); strings.HasPrefix(unsigned, string(point)) {
		text = text[:len(text)-len(unsigned)] + "0" + unsigned
	}
	if plain := strings.Replace(text, string(point), ".", 1); exponent.MatchString(plain) {
		return DecimalOf(plain), true
	}
	if !pattern.MatchString(text) || strings.Contains(text, "(") != strings.Contains(text, ")") {
		return "", false
	}
	whole, fraction, _ := strings.Cut(strings.Map(func(r rune) rune {
		switch {
		case r == point:
			return '.'
		case r >= '0' && r <= '9':
			return r
		}
		return -1
	}, text), ".")
	whole = strings.TrimLeft(whole, "0")
	if whole == "" {
		whole = "0"
	}
	fraction = strings.TrimRight(fraction, "0")
	if fraction != "" {
		whole += "." + fraction
	}
	if strings.ContainsAny(text, "-(") && whole != "0" {
		whole = "-" + whole
	}
	return whole, true
}
