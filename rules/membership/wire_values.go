package membership

import (
	"maps"
	"math"
	"slices"
	"strconv"
)

// AppendValue appends a member of [Values] as JSON, exactly as [AppendEncoded] does, but
// without reflection for the common types.
func AppendValue(dst []byte, v any) []byte {
	switch v := v.(type) {
	case float64:
		if magnitude := math.Abs(v); magnitude == 0 || (magnitude >= 1e-6 && magnitude < 1e21) {
			return strconv.AppendFloat(dst, v, 'f', -1, 64)
		}
	case []any:
		dst = append(dst, '[')
		for i := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = AppendValue(dst, v[i])
		}
		return append(dst, ']')
	case map[string]any:
		return Values(v).AppendJSON(dst)
	}
	return appendPlain(dst, v)
}

// AppendJSON appends the values as a JSON object with sorted names.
func (v Values) AppendJSON(dst []byte) []byte {
	names := slices.AppendSeq(make([]string, 0, 16), maps.Keys(v))
	slices.Sort(names)
	dst = append(dst, '{')
	for i, name := range names {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = AppendValue(append(appendQuoted(dst, name), ':'), v[name])
	}
	return append(dst, '}')
}

// appendMarks appends the members inexact and omitted, unless they are empty.
func appendMarks(dst []byte, inexact, omitted []string) []byte {
	if len(inexact) > 0 {
		dst = AppendEncoded(append(dst, `,"inexact":`...), inexact)
	}
	if len(omitted) > 0 {
		dst = AppendEncoded(append(dst, `,"omitted":`...), omitted)
	}
	return dst
}

// appendData appends a transition's carried fields and their marks.
func (p *Published) appendData(dst []byte) []byte {
	if len(p.Data) > 0 {
		dst = p.Data.AppendJSON(append(dst, `,"data":`...))
	}
	return appendMarks(dst, p.Inexact, p.Omitted)
}

// AppendUpdate appends the message on usher.attributes.<key>, with the JSON object values in place of
// a.Values. The first compared bytes of the message are equal for equal values and marks.
func (a *Attributes) AppendUpdate(dst, values []byte) (out []byte, compared int) {
	from := len(dst)
	dst = appendQuoted(append(dst, `{"key":`...), string(a.Key))
	dst = appendMarks(append(append(dst, `,"attributes":`...), values...), a.Inexact, a.Omitted)
	if a.Identified {
		dst = append(dst, `,"identified":true`...)
	}
	compared = len(dst) - from
	dst = appendQuoted(append(dst, `,"position":`...), a.Position)
	dst = appendInstant(append(dst, `,"at":`...), a.At.UnixMilli())
	dst = append(dst, `,"expiresAt":`...)
	if a.ExpiresAt == nil {
		return append(dst, `null}`...), compared
	}
	return append(appendInstant(dst, a.ExpiresAt.UnixMilli()), '}'), compared
}
