package source

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// bigQueryField describes a column, a field of a struct, or a whole schema.
type bigQueryField struct {
	Name    string          `json:"name"`
	Type    string          `json:"type"`
	Mode    string          `json:"mode"`
	Fields  []bigQueryField `json:"fields"`
	Element struct {
		Type string `json:"type"`
	} `json:"rangeElementType"`
}

type bigQueryCell struct {
	Value jsontext.Value `json:"v"`
}

// bigQueryRecord is a row, or the value of a struct.
type bigQueryRecord struct {
	Fields []bigQueryCell `json:"f"`
}

func (r bigQueryRecord) cells() []jsontext.Value {
	cells := make([]jsontext.Value, len(r.Fields))
	for i, cell := range r.Fields {
		cells[i] = cell.Value
	}
	return cells
}

func (f bigQueryField) columns() []ResultColumn {
	columns := make([]ResultColumn, len(f.Fields))
	for i, field := range f.Fields {
		columns[i] = ResultColumn{Name: field.Name, Format: field.format(), Float: strings.HasPrefix(field.Type, "FLOAT")}
		columns[i].Zoneless = field.Type == "DATETIME"
	}
	return columns
}

func (f bigQueryField) format() cellFormat {
	if f.Mode == "REPEATED" {
		f.Mode = ""
		return repeatedCell(f.format())
	}
	switch f.Type {
	case "INTEGER", "INT64", "NUMERIC", "BIGNUMERIC":
		return scalar(DecimalCell)
	case "FLOAT", "FLOAT64":
		return scalar(FloatCell)
	case "BOOLEAN", "BOOL":
		return scalar(BooleanCell)
	case "JSON":
		return scalar(jsonCell)
	case "BYTES":
		return scalar(func(to []byte, text string) ([]byte, error) {
			data, err := base64.StdEncoding.DecodeString(text)
			return append(hex.AppendEncode(append(to, '"'), data), '"'), err
		})
	case "TIMESTAMP":
		return timeCell(time.RFC3339Nano, func(text string) (time.Time, error) {
			micros, err := strconv.ParseInt(text, 10, 64)
			return time.UnixMicro(micros), err
		})
	case "DATETIME":
		return timeCell(time.RFC3339Nano, func(text string) (time.Time, error) {
			return time.Parse("2006-01-02T15:04:05", strings.Replace(text, " ", "T", 1))
		})
	case "TIME":
		return timeCell(jsonvalue.TimeOfDay, func(text string) (time.Time, error) { return time.Parse(jsonvalue.TimeOfDay, text) })
	case "RECORD", "STRUCT":
		return recordCell(f.columns())
	case "RANGE":
		return rangeCell(bigQueryField{Type: f.Element.Type}.format())
	}
	return scalar(TextCell)
}

func repeatedCell(element cellFormat) cellFormat {
	return func(to []byte, cell jsontext.Value) ([]byte, error) {
		var items []bigQueryCell
		err := json.Unmarshal(cell, &items)
		to = append(to, '[')
		for i := 0; i < len(items) && err == nil; i++ {
			if i > 0 {
				to = append(to, ',')
			}
			to, err = element.append(to, items[i].Value)
		}
		return append(to, ']'), err
	}
}

func recordCell(fields []ResultColumn) cellFormat {
	return func(to []byte, cell jsontext.Value) ([]byte, error) {
		var record bigQueryRecord
		err := json.Unmarshal(cell, &record)
		if err == nil && len(record.Fields) != len(fields) {
			err = fmt.Errorf("a struct has %d values for %d fields", len(record.Fields), len(fields))
		}
		to = append(to, '{')
		for i := 0; i < len(fields) && err == nil; i++ {
			if i > 0 {
				to = append(to, ',')
			}
			to, err = fields[i].Format.append(append(jsonvalue.AppendText(to, []byte(fields[i].Name)), ':'), record.Fields[i].Value)
		}
		return append(to, '}'), err
	}
}

// rangeCell turns "[START, END)" into an object. An unbounded side is null.
func rangeCell(element cellFormat) cellFormat {
	bound := func(to []byte, text string) ([]byte, error) {
		if text == "UNBOUNDED" || text == "NULL" {
			return jsonvalue.AppendNull(to), nil
		}
		return element(to, jsonvalue.AppendText(nil, []byte(text)))
	}
	return scalar(func(to []byte, text string) ([]byte, error) {
		start, end, ok := strings.Cut(strings.Trim(text, "[)"), ", ")
		if !ok {
			return to, fmt.Errorf("%q is not a range", text)
		}
		to, err := bound(append(to, `{"start":`...), start)
		if err == nil {
			to, err = bound(append(to, `,"end":`...), end)
		}
		return append(to, '}'), err
	})
}
