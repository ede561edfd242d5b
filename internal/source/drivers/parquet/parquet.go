// Package parquet lets package source read Parquet files.
package parquet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

func init() { source.RegisterParquet(read) }

// The library decodes pages. Records are assembled here from repetition and definition
// levels, because the library's own records lose the logical types of nested values
// and the digits of decimals.

var errLevels = errors.New("the columns of the file do not have the same rows")

// field is a node of a Parquet schema.
type field struct {
	*format.SchemaElement
	children []*field
	leaves   []*leaf
	// The levels at which the field is present and at which it repeats.
	definition, repetition int
}

// leaf is the position in one column of the current row group.
type leaf struct {
	index  int
	pages  parquet.Pages
	page   parquet.Page
	values parquet.ValueReader
	buffer [128]parquet.Value
	unread []parquet.Value
}

// peek returns the next value, or nil at the end of the row group.
func (l *leaf) peek() (*parquet.Value, error) {
	for len(l.unread) == 0 {
		if l.values == nil {
			parquet.Release(l.page)
			var err error
			if l.page, err = l.pages.ReadPage(); errors.Is(err, io.EOF) {
				return nil, nil //nolint:nilnil // documented
			} else if err != nil {
				return nil, err
			}
			l.values = l.page.Values()
		}
		n, err := l.values.ReadValues(l.buffer[:])
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		l.unread = l.buffer[:n]
		if err != nil || n == 0 {
			l.values = nil
		}
	}
	return &l.unread[0], nil
}

func (l *leaf) take() (parquet.Value, error) {
	v, err := l.peek()
	if v == nil {
		return parquet.Value{}, cmp.Or(err, errLevels)
	}
	l.unread = l.unread[1:]
	return *v, nil
}

// schemaParser builds the tree of fields from the file's depth-first list.
type schemaParser struct {
	rest   []format.SchemaElement
	leaves int
}

func (p *schemaParser) field(parent *field) *field {
	f := &field{SchemaElement: &p.rest[0]}
	p.rest = p.rest[1:]
	if parent != nil {
		f.definition, f.repetition = parent.definition, parent.repetition
		if f.is(format.Optional) || f.is(format.Repeated) {
			f.definition++
		}
		if f.is(format.Repeated) {
			f.repetition++
		}
	}
	if f.NumChildren.V == 0 && f.Type.Valid {
		f.leaves = []*leaf{{index: p.leaves}}
		p.leaves++
	}
	for range f.NumChildren.V {
		child := p.field(f)
		f.children, f.leaves = append(f.children, child), append(f.leaves, child.leaves...)
	}
	return f
}

func (f *field) is(r format.FieldRepetitionType) bool {
	return f.RepetitionType.Valid && f.RepetitionType.V == r
}

func (f *field) converted(types ...deprecated.ConvertedType) bool {
	return f.ConvertedType.Valid && slices.Contains(types, f.ConvertedType.V)
}

func (f *field) hasVariant() bool {
	_, ok := f.LogicalType.Value.(*format.VariantType)
	return ok || slices.ContainsFunc(f.children, (*field).hasVariant)
}

// absent reports whether the field is null or empty here, and if so consumes that fact.
func (f *field) absent() (bool, error) {
	if len(f.leaves) == 0 {
		return true, nil
	}
	v, err := f.leaves[0].peek()
	if v == nil || v.DefinitionLevel() >= f.definition {
		return false, err
	}
	for _, l := range f.leaves {
		if _, err := l.take(); err != nil {
			return false, err
		}
	}
	return true, nil
}

// repeat calls item for each occurrence of a repeated field.
func (f *field) repeat(item func() error) error {
	if absent, err := f.absent(); absent || err != nil {
		return err
	}
	for {
		if err := item(); err != nil {
			return err
		}
		if v, err := f.leaves[0].peek(); v == nil || v.RepetitionLevel() < f.repetition {
			return err
		}
	}
}

// appendList appends the occurrences of a repeated field as a JSON array.
func (f *field) appendList(to []byte, item func([]byte) ([]byte, error)) ([]byte, error) {
	to = append(to, '[')
	start := len(to)
	err := f.repeat(func() (err error) {
		if len(to) > start {
			to = append(to, ',')
		}
		if to, err = item(to); err == nil && len(to)-start > 16*source.RowMax {
			return source.ErrLong
		}
		return err
	})
	return append(to, ']'), err
}

// appendValue appends the field's next value as JSON.
func (f *field) appendValue(to []byte) ([]byte, error) {
	if f.is(format.Repeated) {
		return f.appendList(to, f.appendPresent)
	}
	if absent, err := f.absent(); absent || err != nil {
		return jsonvalue.AppendNull(to), err
	}
	return f.appendPresent(to)
}

func (f *field) appendPresent(to []byte) ([]byte, error) {
	if len(f.children) == 0 {
		v, err := f.leaves[0].take()
		if err != nil {
			return nil, err
		}
		return f.appendScalar(to, v), nil
	}
	_, isList := f.LogicalType.Value.(*format.ListType)
	_, isMap := f.LogicalType.Value.(*format.MapType)
	isList, isMap = isList || f.converted(deprecated.List), isMap || f.converted(deprecated.Map, deprecated.MapKeyValue)
	inner := f.children[0]
	switch wraps := len(f.children) == 1 && inner.is(format.Repeated); {
	case wraps && isMap && len(inner.children) == 2:
		return inner.appendMap(to)
	case wraps && (isList || isMap) && len(inner.children) == 1 && inner.Name != "array" && inner.Name != f.Name+"_tuple":
		return inner.appendList(to, inner.children[0].appendValue) // a map without values is a list of its keys
	case wraps && isList: // the two-level form of older writers
		return inner.appendValue(to)
	}
	members := make(map[string]jsontext.Value, len(f.children))
	for _, child := range f.children {
		var err error
		if members[child.Name], err = child.appendValue(nil); err != nil {
			return nil, err
		}
	}
	return jsonvalue.AppendSorted(to, members)
}

// appendMap appends repeated pairs as an object. The last of equal keys wins.
func (f *field) appendMap(to []byte) ([]byte, error) {
	members := make(map[string]jsontext.Value)
	err := f.repeat(func() error {
		key, err := f.children[0].appendValue(nil)
		if err == nil {
			members[string(jsonvalue.Unquoted(key))], err = f.children[1].appendValue(nil)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return jsonvalue.AppendSorted(to, members)
}

// emptyPages accepts the zero bytes that some writers store for a page of nulls.
type emptyPages struct{ compress.Codec }

func (c emptyPages) Decode(dst, src []byte) ([]byte, error) {
	if len(src) == 0 {
		return dst[:0], nil
	}
	return c.Codec.Decode(dst, src)
}

// guarded turns a panic of the library on a damaged file into an error.
func guarded(call func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the Parquet file is damaged or unsupported: %v", cause)
		}
	}()
	return call()
}

// parquetTable is an open file with the values of its current row.
type parquetTable struct {
	source.Layout
	file     *parquet.File
	fields   []*field // nil for a column that is not read
	values   [][]byte
	variants *parquet.GenericReader[any] // the library decodes VARIANT columns; nil without any
}

func read(ctx context.Context, in source.File, each func(source.Row) error) ([]string, error) {
	var p parquetTable
	if err := guarded(func() error { return p.open(in) }); err != nil {
		return nil, err
	}
	if p.variants != nil {
		defer func() { _ = p.variants.Close() }() // it was only read
	}
	for _, group := range p.file.RowGroups() {
		if err := p.readGroup(ctx, group, each); err != nil {
			return nil, err
		}
	}
	return p.Names, nil
}

func (p *parquetTable) open(in source.File) (err error) {
	var codecs []compress.Codec
	for _, code := range []format.CompressionCodec{format.Snappy, format.Gzip, format.Brotli, format.Zstd, format.Lz4Raw} {
		codecs = append(codecs, emptyPages{parquet.LookupCompressionCodec(code)})
	}
	p.file, err = parquet.OpenFile(in.Bytes, in.Bytes.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.FileCompressionCodecs(codecs...))
	if err != nil {
		return fmt.Errorf("not a whole Parquet file: %w", err)
	}
	p.fields = (&schemaParser{rest: p.file.Metadata().Schema}).field(nil).children
	var columns []string
	for _, f := range p.fields {
		columns = append(columns, f.Name)
	}
	columns, extra := in.WithConstants(columns)
	if p.Layout, err = source.NewLayout(in.Table, columns); err != nil {
		return err
	}
	p.values = make([][]byte, len(p.fields))
	for _, value := range extra {
		text := jsonvalue.AppendNull(nil)
		if value != "" {
			text = jsonvalue.AppendText(nil, []byte(value))
		}
		p.values = append(p.values, text)
	}
	for i, f := range p.fields {
		if timestamp, ok := f.LogicalType.Value.(*format.TimestampType); ok {
			p.SetZoneless(i, !timestamp.IsAdjustedToUTC)
		}
		if !p.Reads(i) {
			p.fields[i] = nil
		} else if f.hasVariant() && p.variants == nil {
			p.variants = parquet.NewGenericReader[any](p.file, p.file.Schema())
		}
	}
	return nil
}

func (p *parquetTable) readGroup(ctx context.Context, group parquet.RowGroup, each func(source.Row) error) error {
	var leaves []*leaf
	for _, f := range p.fields {
		if f != nil {
			leaves = append(leaves, f.leaves...)
		}
	}
	for _, l := range leaves {
		*l = leaf{index: l.index, pages: group.ColumnChunks()[l.index].Pages()}
	}
	defer func() {
		for _, l := range leaves {
			_ = l.pages.Close() // they were only read
		}
	}()
	for range group.NumRows() {
		if err := cmp.Or(context.Cause(ctx), guarded(p.next)); err != nil {
			return err
		}
		key, bad := p.currentKey()
		row := source.Row{Bad: bad}
		if bad == nil {
			row = p.Row(key, func(to []byte, i int) []byte { return append(to, p.values[i]...) })
		}
		if err := each(row); err != nil {
			return err
		}
	}
	return nil
}

// next reads the values of one row.
func (p *parquetTable) next() (err error) {
	var decoded map[string]any
	if p.variants != nil {
		record := make([]any, 1)
		if n, err := p.variants.Read(record); n == 0 {
			return cmp.Or(err, errLevels)
		}
		decoded, _ = record[0].(map[string]any)
	}
	for i, f := range p.fields {
		switch {
		case f == nil:
		case decoded != nil && f.hasVariant():
			p.values[i], err = jsonvalue.AppendSorted(p.values[i][:0], decoded[f.Name])
		default:
			p.values[i], err = f.appendValue(p.values[i][:0])
		}
		if err != nil {
			return fmt.Errorf("column %s: %w", f.Name, err)
		}
	}
	return nil
}

func (p *parquetTable) currentKey() ([]byte, error) {
	key := source.KeyOf(&p.Layout, p.values)
	return source.KeyOfValue(key, key != nil && p.Key < len(p.fields) && p.fields[p.Key].inexact(key))
}
