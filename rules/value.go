package rules

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// valueKind is the type of a [value]. The language treats null as missing.
type valueKind uint8

const (
	missingValue valueKind = iota
	boolValue
	numberValue
	textValue
	listValue
	objectValue
)

// value is one extracted value, typed without boxing. Lists and objects are
// kept as the plain values of encoding/json.
type value struct {
	slot   int32 // the index of its path in the rule set, for an event's values
	kind   valueKind
	truth  bool
	number float64
	// text holds a string, or the digits of an integer that a float64 cannot represent.
	text string
	more any // []any of a list, map[string]any of an object
}

func (v *value) list() []any            { return v.more.([]any) }
func (v *value) object() map[string]any { return v.more.(map[string]any) }

// valueOf converts a plain value, which has one of encoding/json's types.
func valueOf(x any) value {
	switch x := x.(type) {
	case bool:
		return value{kind: boolValue, truth: x}
	case float64:
		return value{kind: numberValue, number: x}
	case json.Number:
		number, _ := x.Float64()
		return value{kind: numberValue, number: number, text: string(x)}
	case audience.Millis:
		return value{kind: numberValue, number: float64(x)}
	case int:
		return value{kind: numberValue, number: float64(x)}
	case int64:
		return value{kind: numberValue, number: float64(x)}
	case string:
		return value{kind: textValue, text: x}
	case []any:
		return value{kind: listValue, more: x}
	case map[string]any:
		return value{kind: objectValue, more: x}
	default:
		return value{}
	}
}

// plain is the inverse of valueOf. A number is a float64, or a [json.Number] if that would lose digits.
func (v *value) plain() any {
	switch v.kind {
	case boolValue:
		return v.truth
	case numberValue:
		if v.text != "" {
			return json.Number(v.text)
		}
		return v.number
	case textValue:
		return v.text
	default:
		return v.more
	}
}

// equal reports whether two values are deeply equal. For the eq operator, see [value.is].
func (v *value) equal(w *value) bool {
	if v.kind != w.kind || v.truth != w.truth || v.number != w.number || v.text != w.text {
		return false
	}
	switch v.kind {
	case listValue:
		return identical(v.more, w.more) || slices.EqualFunc(v.list(), w.list(), equalPlain)
	case objectValue:
		return identical(v.more, w.more) || maps.EqualFunc(v.object(), w.object(), equalPlain)
	default:
		return true
	}
}

func equalPlain(a, b any) bool {
	v, w := valueOf(a), valueOf(b)
	return v.equal(&w)
}

// scalar reports whether the value is a string, number or boolean.
func (v *value) scalar() bool {
	return v.kind == textValue || v.kind == numberValue || v.kind == boolValue
}

// Blank reports whether a value with one of encoding/json's types satisfies blank: true.
func Blank(x any) bool {
	v := valueOf(x)
	return v.blank()
}

// blank reports whether the value is missing or empty. A list is blank if all its members are, because a path through
// rows gives one member for each row.
func (v *value) blank() bool {
	switch v.kind {
	case missingValue:
		return true
	case textValue:
		return strings.TrimSpace(v.text) == ""
	case objectValue:
		return len(v.object()) == 0
	case listValue:
		return !slices.ContainsFunc(v.list(), func(x any) bool { return !Blank(x) })
	default:
		return false
	}
}

// scalars iterates over the scalar members of a list, or over the value itself if it is a scalar.
func (v *value) scalars(yield func(value) bool) {
	if v.kind != listValue {
		if v.scalar() {
			yield(*v)
		}
		return
	}
	for _, x := range v.list() {
		if member := valueOf(x); member.scalar() && !yield(member) {
			return
		}
	}
}

// each calls f with every member of a list that is not null; a single value is
// a list of one.
func (v *value) each(f func(member *value)) {
	if v.kind != listValue {
		if v.kind != missingValue {
			f(v)
		}
		return
	}
	for _, x := range v.list() {
		if x != nil {
			member := valueOf(x)
			f(&member)
		}
	}
}

// asText returns the text of a scalar. A number gives its shortest decimal form, and an integer all its
// digits.
func (v *value) asText() (text string, ok bool) {
	if v.kind == textValue {
		return v.text, true
	}
	if !v.scalar() {
		return "", false
	}
	return string(v.appendText(nil)), true
}

// appendText appends the text of a scalar.
func (v *value) appendText(dst []byte) []byte {
	switch {
	case v.kind == boolValue:
		return strconv.AppendBool(dst, v.truth)
	case v.kind == textValue || v.text != "":
		return append(dst, v.text...)
	default:
		return appendNumber(dst, v.number)
	}
}

// appendNumber appends the shortest decimal without an exponent; minus zero is
// zero.
func appendNumber(dst []byte, f float64) []byte {
	const exact = 1 << 53
	if whole := int64(f); -exact < f && f < exact && float64(whole) == f {
		return strconv.AppendInt(dst, whole, 10)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, 64)
}

// asNumber returns a number, or parses one from a string.
func (v *value) asNumber() (number float64, ok bool) {
	switch v.kind {
	case numberValue:
		return v.number, true
	case textValue:
		return audience.ParseNumber(v.text)
	default:
		return 0, false
	}
}

// distinctID returns the FNV-1a 64 hash by which distinct compares values: of a scalar's text, or of the JSON
// of a list or object. Two of n different values collide with a probability below n²/2^65.
func (v *value) distinctID() uint64 {
	var buf [32]byte
	text := buf[:0]
	if v.scalar() {
		text = v.appendText(text)
	} else {
		text = membership.AppendEncoded(text, v.plain())
	}
	const offset, prime = 14695981039346656037, 1099511628211
	id := uint64(offset)
	for _, c := range text {
		id = (id ^ uint64(c)) * prime
	}
	return id
}

// lookup returns the value at a path of an object. A member named like the whole path takes precedence over
// the nested value.
func lookup(object map[string]any, path string) value {
	if flat := object[path]; flat != nil {
		return valueOf(flat)
	}
	return stepwise(object, strings.Split(path, "."))
}

// stepwise follows a path through nested objects, and through the rows of lists.
func stepwise(x any, path []string) value {
	for i, name := range path {
		object, ok := x.(map[string]any)
		if !ok {
			if rows, ok := x.([]any); ok {
				return throughRows(rows, path[i:])
			}
			return value{}
		}
		x = object[name]
	}
	return valueOf(x)
}

// clonePlain copies a plain value deeply, strings included, so that nothing
// kept in a state holds a message's payload alive.
func clonePlain(x any) any {
	switch x := x.(type) {
	case string:
		return strings.Clone(x)
	case json.Number:
		return json.Number(strings.Clone(string(x)))
	case []any:
		out := make([]any, len(x))
		for i := range x {
			out[i] = clonePlain(x[i])
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(x))
		for k, v := range x {
			out[strings.Clone(k)] = clonePlain(v)
		}
		return out
	default:
		return x
	}
}
