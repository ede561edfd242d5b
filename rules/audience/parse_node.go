package audience

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// parserKind is the type of a document's node.
type parserKind uint8

const (
	parserNull parserKind = iota
	parserBool
	parserNumber
	parserString
	parserList
	parserMap
	// parserBroken is a node already reported; it raises no second error.
	parserBroken
)

// String names the kind as an error message does.
func (k parserKind) String() string {
	return [...]string{"nothing", "true or false", "a number", "text", "a list", "a mapping", "an error"}[k]
}

// parserNode is one value of a document, YAML or JSON, with aliases resolved.
type parserNode struct {
	Place
	kind   parserKind
	text   string // of a string; of other scalars, as written
	number float64
	truth  bool
	// unquoted is set for YAML without quotes, and unquotedKey for the value of such a key.
	unquoted, unquotedKey bool
	items                 []*parserNode
	fields                []parserField
}

// parserField is one entry of a mapping, in the order of the source.
type parserField struct {
	Place // of the name
	name  string
	value *parserNode
}

// plain returns the node as a plain value: nil, bool, float64, string, []any
// or map[string]any.
func (n *parserNode) plain() any {
	switch n.kind {
	case parserBool:
		return n.truth
	case parserNumber:
		return n.number
	case parserString:
		return n.text
	case parserList:
		return mapped(n.items, (*parserNode).plain)
	case parserMap:
		fields := make(map[string]any, len(n.fields))
		for _, f := range n.fields {
			fields[f.name] = f.value.plain()
		}
		return fields
	}
	return nil
}

// parserMapping is a mapping whose keys have been checked.
type parserMapping struct {
	Place
	fields []parserField
	bare   bool // it is a value, which needs no comparison
}

// mapping reads n as a mapping, and reports duplicate keys. It does not validate the keys' names.
func (p *parser) mapping(n *parserNode, what string) (parserMapping, bool) {
	if !p.is(n, parserMap, what, "a mapping") {
		return parserMapping{}, false
	}
	return parserMapping{Place: n.Place, fields: p.distinct(n.fields)}, true
}

// mappingOf is mapping that also reports unknown keys.
func (p *parser) mappingOf(n *parserNode, what string, known ...string) (parserMapping, bool) {
	m, ok := p.mapping(n, what)
	p.only(m, what, known)
	return m, ok
}

// distinct reports the fields with duplicate names, and returns the others.
func (p *parser) distinct(fields []parserField) []parserField {
	seen := make(map[string]Place, len(fields))
	out := make([]parserField, 0, len(fields))
	for _, f := range fields {
		if first, ok := seen[f.name]; ok {
			p.report(f.Place, fmt.Sprintf("duplicate key %q", ClipWord(f.name)), fmt.Sprintf("the first is on line %d; remove one", first.Line))
			continue
		}
		seen[f.name] = f.Place
		out = append(out, f)
	}
	return out
}

// get returns the value under name, or nil. See [parser.is] for reading an optional key.
func (m parserMapping) get(name string) *parserNode {
	for _, f := range m.fields {
		if f.name == name {
			return f.value
		}
	}
	return nil
}

// misspells reports whether some key of a definition is surely meant to be
// name.
func (m parserMapping) misspells(name string) bool {
	return slices.ContainsFunc(m.fields, func(f parserField) bool {
		return !slices.Contains(definitionKeys(), f.name) && NearestWord(f.name, definitionKeys()) == name
	})
}

// only reports every key of m that is not among known.
func (p *parser) only(m parserMapping, what string, known []string) {
	for _, f := range m.fields {
		if !slices.Contains(known, f.name) {
			p.unknown(f.Place, "key in "+what, f.name, known)
		}
	}
}

// is reports whether n is of a kind, and adds an error if it is of another. A nil node is an absent key, which is
// left to [parser.needs]. So the readers that begin with this check return their zero value for one.
func (p *parser) is(n *parserNode, kind parserKind, what, want string) bool {
	if n != nil && n.kind != kind {
		p.wrongKind(n, what, want)
	}
	return n != nil && n.kind == kind
}

// wrongKind reports that n has the wrong type.
func (p *parser) wrongKind(n *parserNode, what, want string) {
	if n.kind == parserBroken {
		return
	}
	remedy := ""
	if want == "a mapping" {
		remedy = parserExample(what)
	}
	if want == "text" && (n.kind == parserNumber || n.kind == parserBool) {
		remedy = fmt.Sprintf("quote it: %q", ClipWord(n.text))
	}
	if _, err := strconv.ParseFloat(n.text, 64); err == nil && strings.HasSuffix(want, "number") && n.kind == parserString {
		remedy = "write " + ClipWord(n.text) + ", without quotes"
	}
	if number, ok := numberLike(n.text); ok && strings.HasSuffix(want, "number") && n.kind == parserString {
		remedy = "write " + number
	}
	if n.kind == parserNull && slices.Contains(eventWords(), what) {
		remedy = `for any name write "*"`
	}
	if want == "true or false" && n.kind == parserString {
		remedy = "write true or false, without quotes"
	}
	if want == "a list" && n.kind != parserNull {
		remedy = "write [...] around it, or a line with - before each member"
	}
	if want == "a list" && n.kind == parserMap && len(n.fields) > 0 && strings.HasPrefix(n.fields[0].name, "-") {
		remedy = "add a space after the -"
	}
	if want == "a mapping" && n.kind == parserList && len(n.items) > 0 && what == "a condition" {
		remedy = "write all: or any: before the list"
	}
	if want == "a mapping" && n.kind == parserString && what == "a condition" {
		remedy = "name what it is, as in {event: " + ClipWord(n.text) + "}"
	}
	p.report(n.Place, fmt.Sprintf("%s must be %s, got %s", what, want, n.kind), remedy)
}

// list reads n as a list with at least one member.
func (p *parser) list(n *parserNode, what string) []*parserNode {
	if !p.is(n, parserList, what, "a list") {
		return nil
	}
	if len(n.items) == 0 {
		p.report(n.Place, what+" is empty", "add at least one item, or remove it")
	}
	return n.items
}

// str reads n as text of 1 to StringMax bytes.
func (p *parser) str(n *parserNode, what string) (string, bool) {
	if !p.is(n, parserString, what, "text") {
		return "", false
	}
	if n.text == "" {
		p.report(n.Place, what+" is empty", "")
		return "", false
	}
	if len(n.text) > StringMax {
		p.report(n.Place, fmt.Sprintf("%s has %d bytes: the limit is %d", what, len(n.text), StringMax), "")
		return "", false
	}
	return n.text, true
}

// word reads n as one of the words known.
func (p *parser) word(n *parserNode, what string, known ...string) (string, bool) {
	if !p.is(n, parserString, what, "one of "+strings.Join(known, ", ")) {
		return "", false
	}
	if !slices.Contains(known, n.text) {
		p.unknown(n.Place, what, n.text, known)
		return "", false
	}
	return n.text, true
}

// choice is word that returns the word's index, or 0.
func (p *parser) choice(n *parserNode, what string, known ...string) int {
	word, _ := p.word(n, what, known...)
	return max(0, slices.Index(known, word))
}

// boolean reads n as true or false.
func (p *parser) boolean(n *parserNode, what string) bool {
	return p.is(n, parserBool, what, "true or false") && n.truth
}

// whole reads n as a whole number from low to high.
func (p *parser) whole(n *parserNode, what string, low, high int) int {
	if !p.is(n, parserNumber, what, "a whole number") {
		return 0
	}
	if n.number != float64(int64(n.number)) || n.number < float64(low) || n.number > float64(high) {
		p.report(n.Place, fmt.Sprintf("%s must be a whole number from %d to %d, got %s", what, low, high, ClipWord(n.text)), "")
		return 0
	}
	return int(n.number)
}

// duration reads n as a duration longer than zero.
func (p *parser) duration(n *parserNode, what string) Millis {
	d, ok := p.span(n, what)
	if ok && d == 0 {
		p.report(n.Place, what+" must be longer than zero", "")
	}
	return d
}

// span reads n as a duration, which may be zero.
func (p *parser) span(n *parserNode, what string) (Millis, bool) {
	if n != nil && n.kind == parserNumber {
		return p.seconds(n, what)
	}
	if !p.is(n, parserString, what, "a duration, such as 10m or 1h30m") {
		return 0, false
	}
	d, err := ParseDuration(n.text)
	if err != nil {
		p.report(n.Place, fmt.Sprintf("%s: %q %v", what, ClipWord(n.text), err),
			"write it as 90s, 10m, 2h, 7d or 1h30m; a bare number is seconds")
	}
	return d, err == nil
}

// seconds reads a bare number as a duration.
func (p *parser) seconds(n *parserNode, what string) (Millis, bool) {
	ms := math.Round(n.number * float64(second))
	switch {
	case n.number < 0:
		p.report(n.Place, what+" is negative", "")
	case ms > float64(DurationMax):
		p.report(n.Place, what+" "+errDurationLong.Error(), "a bare number is seconds")
	case ms/float64(second) != n.number: // 1.001 is the double nearest to 1001/1000
		p.report(n.Place, what+" is not a whole number of milliseconds", "a bare number is seconds")
	default:
		return Millis(ms), true
	}
	return 0, false
}
