package sdkevent

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// scanner reads JSON in one pass and returns values as slices of the body.
type scanner struct {
	d    jsontext.Decoder
	body []byte
}

// reset starts to scan text, whose values stand at the same offsets in body.
func (s *scanner) reset(text, body []byte) {
	s.body = body
	s.d.Reset(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// object calls member for each member, which must read the value. The name keeps
// its escapes, so an escaped name matches no known member.
func (s *scanner) object(member func(name []byte) error) error {
	if s.d.PeekKind() != '{' {
		return ErrNotJSON
	}
	if _, err := s.d.ReadToken(); err != nil {
		return err
	}
	for s.d.PeekKind() == '"' {
		name, err := s.value()
		if err != nil {
			return err
		}
		if err := member(name[1 : len(name)-1]); err != nil {
			return err
		}
	}
	_, err := s.d.ReadToken()
	return err
}

// array calls element for each element, which must read it.
func (s *scanner) array(element func() error) error {
	if _, err := s.d.ReadToken(); err != nil {
		return err
	}
	for s.d.PeekKind() != ']' {
		if err := element(); err != nil {
			return err
		}
	}
	_, err := s.d.ReadToken()
	return err
}

// value reads the next value and returns it as it stands in the body.
func (s *scanner) value() ([]byte, error) {
	value, err := s.d.ReadValue()
	if err != nil {
		return nil, err
	}
	end := s.offset()
	return s.body[end-len(value) : end : end], nil
}

// offset returns where the text that has been read ends.
func (s *scanner) offset() int { return int(s.d.InputOffset()) }

// eachMember calls visit for every member of an object, in order. It calls
// nothing for other values.
func eachMember(object []byte, visit func(name, value []byte)) {
	if len(object) == 0 {
		return
	}
	var s scanner
	s.reset(finite(object), object)
	_ = s.object(func(name []byte) error { // the object has been scanned before
		value, err := s.value()
		if err == nil {
			visit(name, value)
		}
		return err
	})
}

// lookup returns the value at a path of member names, or nil if it is absent.
func lookup(value []byte, path ...string) []byte {
	for _, name := range path {
		if !bytes.Contains(value, []byte(name)) {
			return nil
		}
		object := value
		value = nil
		eachMember(object, func(member, v []byte) {
			if string(member) == name {
				value = v
			}
		})
	}
	return unlessAbsent(value)
}

// unlessAbsent returns a value, or nil if it counts as missing.
func unlessAbsent(value []byte) []byte {
	if isAbsent(value) {
		return nil
	}
	return value
}

// isAbsent reports whether a value counts as missing: SDKs send null and "" for unknown values.
func isAbsent(value []byte) bool {
	return len(value) == 0 || string(value) == "null" || string(value) == `""`
}

// textOf returns a JSON string, or a number as it was written.
func textOf(value []byte) (string, bool) {
	if len(value) == 0 {
		return "", false
	}
	switch c := value[0]; {
	case c == '"' && bytes.IndexByte(value, '\\') < 0 && utf8.Valid(value):
		return string(value[1 : len(value)-1]), true
	case c == '"':
		var text string
		err := json.Unmarshal(value, &text)
		return text, err == nil
	case c == '-', '0' <= c && c <= '9':
		return string(value), true
	default:
		return "", false
	}
}

// memberName returns a name as the decoder reads it, from the text between its quotes.
func memberName(written []byte) string {
	if bytes.IndexByte(written, '\\') < 0 && utf8.Valid(written) {
		return string(written)
	}
	name, _ := textOf([]byte(`"` + string(written) + `"`))
	return name
}

func quote(text string) []byte {
	quoted, _ := json.Marshal(text) // cannot fail for a string
	return quoted
}

// object builds a JSON object member by member.
type object []byte

// add appends a member. A nil value adds nothing.
func (o *object) add(name string, value []byte) {
	if value == nil {
		return
	}
	if len(*o) == 0 {
		*o = append(*o, '{')
	}
	*o = append(appendName(*o, []byte(name)), value...)
}

// close returns the JSON text.
func (o *object) close() []byte {
	if len(*o) == 0 {
		return []byte("{}")
	}
	return append(*o, '}')
}

// memberSize returns the length of a member in an object, with the comma or brace that follows it.
func memberSize(name, value int) int { return len(`"":,`) + name + value }

func appendName(out, name []byte) []byte {
	out = append(appendComma(out), '"')
	out = append(out, name...)
	return append(out, '"', ':')
}

// appendComma appends a comma, unless an object or a list has just begun.
func appendComma(out []byte) []byte {
	if last := out[len(out)-1]; last == '{' || last == '[' {
		return out
	}
	return append(out, ',')
}

// finite replaces each NaN and Infinity outside a string with a number of the
// same length. Python writes them although JSON has neither; they must cost only
// the event that contains them, not its batch.
func finite(text []byte) []byte {
	if !bytes.Contains(text, []byte("NaN")) && !bytes.Contains(text, []byte("Infinity")) {
		return text
	}
	text = bytes.Clone(text)
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case inString:
		case bytes.HasPrefix(text[i:], []byte("NaN")):
			copy(text[i:], "1e9")
		case bytes.HasPrefix(text[i:], []byte("Infinity")):
			copy(text[i:], "1e000009")
		}
	}
	return text
}

// isEmpty reports whether a value is anything but an object with members.
func isEmpty(value []byte) bool {
	return len(value) == 0 || value[0] != '{' || !bytes.ContainsRune(value, '"')
}

// isWrongType reports whether a value is present, but no object.
func isWrongType(value []byte) bool { return len(value) > 0 && value[0] != '{' }

// hasMember reports whether an object has a member, whatever its value.
func hasMember(object []byte, name string) (found bool) {
	eachMember(object, func(written, _ []byte) { found = found || memberName(written) == name })
	return found
}
