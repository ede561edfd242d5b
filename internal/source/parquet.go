package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

// readParquet reads row after row. Lists and groups of columns stay such.
func readParquet(ctx context.Context, t Table, each func(Row) error) (names []string, err error) {
	err = opened(t, func(file *os.File, info os.FileInfo) error {
		f, err := parquet.OpenFile(file, info.Size())
		if err != nil {
			return err
		}
		fields := f.Schema().Fields()
		columns := make([]string, len(fields))
		for i, field := range fields {
			columns[i] = field.Name()
		}
		var o object
		if o.layout, err = t.layout(columns); err != nil {
			return err
		}
		names = o.names
		r := parquet.NewGenericReader[any](f, f.Schema())
		defer func() { _ = r.Close() }() // it was only read
		return parquetRows(ctx, r, fields, &o, each)
	})
	return names, err
}

func parquetRows(ctx context.Context, r *parquet.GenericReader[any], fields []parquet.Field, o *object, each func(Row) error) error {
	read := make([]any, 1)
	for n := 1; ctx.Err() == nil; n++ {
		read[0] = nil
		count, err := r.Read(read)
		if count == 0 && errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("row %d: %w", n, err)
		}
		values, ok := read[0].(map[string]any)
		if !ok {
			return fmt.Errorf("row %d is not a record", n)
		}
		value := func(to []byte, i int) []byte {
			text, err := json.Marshal(plain(fields[i], values[fields[i].Name()]), json.Deterministic(true))
			if err != nil { // NaN
				return appendNull(to)
			}
			return append(to, text...)
		}
		var key []byte
		var stored any
		if o.key >= 0 {
			stored = plain(fields[o.key], values[fields[o.key].Name()])
		}
		switch k := stored.(type) {
		case nil:
		case string:
			key = []byte(k)
		default:
			key = fmt.Append(nil, k)
		}
		if err := each(o.row(key, value)); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// plain returns a value as JSON should show it: the library gives instants and
// days as the numbers that are stored.
func plain(node parquet.Node, value any) any {
	switch v := value.(type) {
	case nil:
		return nil
	case []any:
		return plainList(node, v)
	case map[string]any:
		return plainGroup(node, v)
	case deprecated.Int96: // an instant, as Spark and Impala write it
		const unixEpoch = 2440588 // its Julian day
		return time.Unix((int64(v[2])-unixEpoch)*86400, int64(v[1])<<32|int64(v[0])).UTC()
	case float32:
		return finite(float64(v), v)
	case float64:
		return finite(v, v)
	}
	if !node.Leaf() || node.Type().LogicalType() == nil {
		return value
	}
	return logical(node, value)
}

// finite returns nil for what JSON cannot say.
func finite(f float64, value any) any {
	if f-f != 0 {
		return nil
	}
	return value
}

func logical(node parquet.Node, value any) any {
	switch kind := node.Type().LogicalType().Value.(type) {
	case *format.TimestampType:
		at, ok := value.(int64)
		if !ok {
			return value
		}
		switch kind.Unit.Value.(type) {
		case *format.MilliSeconds:
			return time.UnixMilli(at).UTC()
		case *format.MicroSeconds:
			return time.UnixMicro(at).UTC()
		default:
			return time.Unix(0, at).UTC()
		}
	case *format.DateType:
		if day, ok := value.(int32); ok {
			return time.Unix(int64(day)*86400, 0).UTC().Format(time.DateOnly)
		}
	case *format.UUIDType:
		if text, ok := value.([]byte); ok {
			if id, err := uuid.FromBytes(text); err == nil {
				return id.String()
			}
		}
	}
	return value
}

func plainList(node parquet.Node, list []any) any {
	element := node
	if !node.Leaf() && node.Type().LogicalType() != nil {
		if _, ok := node.Type().LogicalType().Value.(*format.ListType); ok {
			element = node.Fields()[0] // the group that repeats
			if !element.Leaf() && len(element.Fields()) == 1 {
				element = element.Fields()[0]
			}
		}
	}
	for i, v := range list {
		list[i] = plain(element, v)
	}
	return list
}

func plainGroup(node parquet.Node, group map[string]any) any {
	if node.Leaf() { // JSON
		return group
	}
	for _, field := range node.Fields() {
		if v, ok := group[field.Name()]; ok {
			group[field.Name()] = plain(field, v)
		}
	}
	return group
}
