package snowplow

import (
	"bytes"
	"errors"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

type (
	object = map[string]any
	number = jsonv1.Number
)

var errNotObject = errors.New("not a JSON object")

// lenient accepts what the decoder of events does.
var lenient = json.JoinOptions(jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))

// span locates a value in the text that is decoded, which saves a copy of it.
type span struct{ start, end int64 }

// UnmarshalJSONFrom implements [json.UnmarshalerFrom].
func (s *span) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	value, err := d.ReadValue()
	s.end = d.InputOffset()
	s.start = s.end - int64(len(value))
	return err
}

// decode reads a JSON document of the event. Null gives a nil object.
func (e *event) decode(text []byte) (object, error) {
	value, err := e.readValue(jsontext.NewDecoder(bytes.NewBuffer(text), lenient))
	if err != nil {
		return nil, err
	}
	members, isObject := value.(object)
	if !isObject && value != nil {
		return nil, errNotObject
	}
	return members, nil
}

// readValue counts the values that it reads, and keeps numbers as they were written. An empty object or array counts
// twice, because it takes more memory than a scalar.
func (e *event) readValue(d *jsontext.Decoder) (any, error) {
	token, err := d.ReadToken()
	if err != nil {
		return nil, err
	}
	e.values++
	switch token.Kind() {
	case '{':
		return e.readObject(d)
	case '[':
		return e.readArray(d)
	case '"':
		return token.String(), nil
	case '0':
		return number(token.String()), nil
	case 't', 'f':
		return token.Bool(), nil
	}
	return nil, nil
}

func (e *event) readObject(d *jsontext.Decoder) (object, error) {
	members := object{}
	if d.PeekKind() == '}' {
		e.values++
	}
	for {
		token, err := d.ReadToken()
		if err != nil || token.Kind() == '}' {
			return members, err
		}
		name := token.String()
		if members[name], err = e.readValue(d); err != nil {
			return nil, err
		}
	}
}

func (e *event) readArray(d *jsontext.Decoder) ([]any, error) {
	items := []any{}
	if d.PeekKind() == ']' {
		e.values++
	}
	for d.PeekKind() != ']' {
		item, err := e.readValue(d)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	_, err := d.ReadToken()
	return items, err
}

// encode fails only at the depth that a JSON parser refuses, because every value was decoded from JSON.
func encode(value any) ([]byte, error) {
	return json.Marshal(value, lenient, json.Deterministic(true), json.FormatNilMapAsNull(true))
}
