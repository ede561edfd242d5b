package api

import (
	"encoding/json"
	"io"

	"github.com/danielgtaylor/huma/v2"
	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
)

// Marshal encodes a response like [json.Marshal], except that a nil slice or map is
// empty instead of null, so that clients have one case less.
func Marshal(response any) ([]byte, error) {
	return jsonv2.Marshal(response, jsonv1.DefaultOptionsV1(), jsonv2.FormatNilSliceAsNull(false), jsonv2.FormatNilMapAsNull(false),
		jsonv2.WithMarshalers(numbers))
}

// numbers writes [json.Number], which the library would take for a string.
var numbers = jsonv2.MarshalToFunc(func(e *jsontext.Encoder, n json.Number) error { return e.WriteValue(jsontext.Value(n)) })

func jsonFormat() huma.Format {
	return huma.Format{Unmarshal: json.Unmarshal, Marshal: func(w io.Writer, v any) error {
		data, err := Marshal(v)
		if err == nil {
			_, err = w.Write(append(data, '\n'))
		}
		return err
	}}
}
