package rules

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// ErrSnapshot is returned for bytes that are not a snapshot, or belong to another rule set.
var ErrSnapshot = errors.New("rules: not a snapshot of this rule set")

// SnapshotWriter appends MessagePack values. The encoding is deterministic: maps are sorted, and every
// integer has its shortest form.
//
// The library takes an encoder and several calls for each value, so the writer has its own code, and the reader
// for the most frequent forms.
type SnapshotWriter struct{ out []byte }

// NewSnapshotWriter returns a writer that appends to dst.
func NewSnapshotWriter(dst []byte) *SnapshotWriter { return &SnapshotWriter{out: dst} }

// length writes a length with the code for 16 bits or, if it needs more, the one for 32.
func (w *SnapshotWriter) length(n int, code16, code32 byte) {
	if n <= math.MaxUint16 {
		w.out = binary.BigEndian.AppendUint16(append(w.out, code16), uint16(n))
		return
	}
	w.out = binary.BigEndian.AppendUint32(append(w.out, code32), uint32(n))
}

// Bytes returns dst with the written values appended.
func (w *SnapshotWriter) Bytes() []byte { return w.out }

// List begins a list of n values.
func (w *SnapshotWriter) List(n int) {
	if uint(n) <= uint(msgpcode.FixedArrayMask) {
		w.out = append(w.out, msgpcode.FixedArrayLow|byte(n))
		return
	}
	w.length(n, msgpcode.Array16, msgpcode.Array32)
}

// Int writes an integer.
func (w *SnapshotWriter) Int(n int64) {
	switch {
	case n >= 0:
		w.Uint(uint64(n))
	case n >= fixedIntMin:
		w.out = append(w.out, byte(n))
	case n >= math.MinInt8:
		w.out = append(w.out, msgpcode.Int8, byte(n))
	case n >= math.MinInt16:
		w.out = binary.BigEndian.AppendUint16(append(w.out, msgpcode.Int16), uint16(n))
	case n >= math.MinInt32:
		w.out = binary.BigEndian.AppendUint32(append(w.out, msgpcode.Int32), uint32(n))
	default:
		w.out = binary.BigEndian.AppendUint64(append(w.out, msgpcode.Int64), uint64(n))
	}
}

// fixedIntMin is the lowest integer that MessagePack writes in one byte.
const fixedIntMin = -32

// Uint writes an unsigned integer.
func (w *SnapshotWriter) Uint(n uint64) {
	switch {
	case n <= math.MaxInt8:
		w.out = append(w.out, byte(n))
	case n <= math.MaxUint8:
		w.out = append(w.out, msgpcode.Uint8, byte(n))
	case n <= math.MaxUint16:
		w.out = binary.BigEndian.AppendUint16(append(w.out, msgpcode.Uint16), uint16(n))
	case n <= math.MaxUint32:
		w.out = binary.BigEndian.AppendUint32(append(w.out, msgpcode.Uint32), uint32(n))
	default:
		w.out = binary.BigEndian.AppendUint64(append(w.out, msgpcode.Uint64), n)
	}
}

// Bool writes a boolean.
func (w *SnapshotWriter) Bool(b bool) {
	code := msgpcode.False
	if b {
		code = msgpcode.True
	}
	w.out = append(w.out, code)
}

// Text writes a string.
func (w *SnapshotWriter) Text(s string) {
	switch n := len(s); {
	case n <= int(msgpcode.FixedStrMask):
		w.out = append(w.out, msgpcode.FixedStrLow|byte(n))
	case n <= math.MaxUint8:
		w.out = append(w.out, msgpcode.Str8, byte(n))
	default:
		w.length(n, msgpcode.Str16, msgpcode.Str32)
	}
	w.out = append(w.out, s...)
}

// Binary writes a byte string, or nil for a nil slice.
func (w *SnapshotWriter) Binary(b []byte) {
	switch n := len(b); {
	case b == nil:
		w.out = append(w.out, msgpcode.Nil)
	case n <= math.MaxUint8:
		w.out = append(w.out, msgpcode.Bin8, byte(n))
	default:
		w.length(n, msgpcode.Bin16, msgpcode.Bin32)
	}
	w.out = append(w.out, b...)
}

// object begins a map of n pairs.
func (w *SnapshotWriter) object(n int) {
	if n <= int(msgpcode.FixedMapMask) {
		w.out = append(w.out, msgpcode.FixedMapLow|byte(n))
		return
	}
	w.length(n, msgpcode.Map16, msgpcode.Map32)
}

// Plain writes a value of one of encoding/json's types.
func (w *SnapshotWriter) Plain(x any) {
	switch x := x.(type) {
	case bool:
		w.Bool(x)
	case float64:
		w.out = binary.BigEndian.AppendUint64(append(w.out, msgpcode.Double), math.Float64bits(x))
	case string:
		w.Text(x)
	case json.Number:
		w.Binary([]byte(x))
	case []any:
		w.List(len(x))
		for _, y := range x {
			w.Plain(y)
		}
	case map[string]any:
		w.object(len(x))
		for _, k := range slices.Sorted(maps.Keys(x)) {
			w.Text(k)
			w.Plain(x[k])
		}
	default:
		w.out = append(w.out, msgpcode.Nil)
	}
}

// SnapshotReader reads the output of a [SnapshotWriter]. After the first error, every method returns zero. It
// checks lengths against the remaining input, so it allocates in proportion to the input.
type SnapshotReader struct {
	src    []byte
	at     int // offset of the next value; the end of src after an error
	err    error
	dec    *libraryDecoder // nil until a rare form needs it
	filter *TraitFilter    // nil if all traits are read
	// lenient skips conditions and audiences that the rule set does not have.
	lenient    bool
	signatures map[uint64]uint64      // by id, of a transfer's conditions
	revision   uint64                 // of the rule set that wrote the transfer
	selections []byte                 // of those conditions: see appendSelections
	successors map[uint64][]condIndex // cache of successorsOf
}

// NewSnapshotReader returns a reader of src.
func NewSnapshotReader(src []byte) *SnapshotReader { return &SnapshotReader{src: src} }

// Err returns the first error, which wraps [ErrSnapshot].
func (r *SnapshotReader) Err() error { return r.err }

// Fail sets the reader's error, unless it has one.
func (r *SnapshotReader) Fail(format string, args ...any) {
	if r.err == nil {
		r.err, r.at = fmt.Errorf("%w: %s at byte %d", ErrSnapshot, fmt.Sprintf(format, args...), r.at), len(r.src)
	}
}

// End fails unless everything was read, and returns Err.
func (r *SnapshotReader) End() error {
	if r.More() {
		r.Fail("trailing data")
	}
	return r.err
}

type libraryDecoder struct {
	msgpack.Decoder
	in bytes.Reader
}

// read decodes the next value with the library.
func read[T any](r *SnapshotReader, decode func(*msgpack.Decoder) (T, error)) T {
	var zero T
	if r.err != nil {
		return zero
	}
	if r.dec == nil {
		r.dec = new(libraryDecoder)
		r.dec.Reset(&r.dec.in)
	}
	r.dec.in.Reset(r.rest())
	x, err := decode(&r.dec.Decoder)
	r.at = len(r.src) - r.dec.in.Len()
	if err != nil {
		r.Fail("%v", err)
		return zero
	}
	return x
}

// More reports whether any input is left.
func (r *SnapshotReader) More() bool { return r.at < len(r.src) }

// rest returns the unread bytes.
func (r *SnapshotReader) rest() []byte { return r.src[r.at:] }

// peek returns the first byte of the next value.
func (r *SnapshotReader) peek() byte {
	if r.at < len(r.src) {
		return r.src[r.at]
	}
	r.Fail("EOF")
	return 0
}

// unsigned reads an unsigned integer, if a complete one comes next.
func (r *SnapshotReader) unsigned() (n uint64, ok bool) {
	size := 0
	switch b := r.rest(); {
	case len(b) > 0 && b[0] <= msgpcode.PosFixedNumHigh:
		n = uint64(b[0])
	case len(b) > 1 && b[0] == msgpcode.Uint8:
		n, size = uint64(b[1]), 1
	case len(b) > 2 && b[0] == msgpcode.Uint16:
		n, size = uint64(binary.BigEndian.Uint16(b[1:])), 2
	case len(b) > 4 && b[0] == msgpcode.Uint32:
		n, size = uint64(binary.BigEndian.Uint32(b[1:])), 4
	case len(b) > 8 && b[0] == msgpcode.Uint64:
		n, size = binary.BigEndian.Uint64(b[1:]), 8
	default:
		return 0, false
	}
	r.at += 1 + size
	return n, true
}

// List reads the length of a list.
func (r *SnapshotReader) List() int {
	var n int
	if c := r.peek(); msgpcode.IsFixedArray(c) {
		n, r.at = int(c&msgpcode.FixedArrayMask), r.at+1
	} else {
		n = read(r, (*msgpack.Decoder).DecodeArrayLen)
	}
	if n < 0 || n > len(r.rest()) {
		r.Fail("a list longer than what is left")
		return 0
	}
	return n
}

// Fields reads the length of a list that must be n.
func (r *SnapshotReader) Fields(n int) {
	if got := r.List(); got != n {
		r.Fail("a record of %d fields, not %d", got, n)
	}
}

// listFollows reports whether a list comes next.
func (r *SnapshotReader) listFollows() bool {
	return isList(r.peek())
}

// Int reads an integer.
func (r *SnapshotReader) Int() int64 {
	if n, ok := r.unsigned(); ok {
		return int64(n)
	}
	return read(r, (*msgpack.Decoder).DecodeInt64)
}

// Uint reads an unsigned integer.
func (r *SnapshotReader) Uint() uint64 {
	if n, ok := r.unsigned(); ok {
		return n
	}
	return read(r, (*msgpack.Decoder).DecodeUint64)
}

// Count reads an integer from 0 to limit.
func (r *SnapshotReader) Count(limit int64) int64 {
	n := r.Int()
	if n < 0 || n > limit {
		r.Fail("%d is not between 0 and %d", n, limit)
		return 0
	}
	return n
}

// Bool reads a boolean.
func (r *SnapshotReader) Bool() bool {
	if c := r.peek(); c == msgpcode.True || c == msgpcode.False {
		r.at++
		return c == msgpcode.True
	}
	return read(r, (*msgpack.Decoder).DecodeBool)
}

// Text reads a string.
func (r *SnapshotReader) Text() string { return string(r.Binary()) }

// Binary reads a string or a byte string, without copying it.
func (r *SnapshotReader) Binary() []byte {
	b, whole := r.BinaryPrefix()
	if !whole {
		r.Fail("a string longer than what is left")
		return nil
	}
	return b
}

// BinaryPrefix is [SnapshotReader.Binary] for input that may be truncated. It returns as much as there is.
func (r *SnapshotReader) BinaryPrefix() (b []byte, whole bool) {
	var n int
	switch c, rest := r.peek(), r.rest(); {
	case msgpcode.IsFixedString(c):
		n, r.at = int(c&msgpcode.FixedStrMask), r.at+1
	case len(rest) > 1 && (c == msgpcode.Str8 || c == msgpcode.Bin8):
		n, r.at = int(rest[1]), r.at+2
	case len(rest) > 2 && c == msgpcode.Bin16:
		n, r.at = int(binary.BigEndian.Uint16(rest[1:])), r.at+3
	default:
		n = read(r, (*msgpack.Decoder).DecodeBytesLen)
	}
	b = r.rest()[:min(max(n, 0), len(r.rest()))]
	r.at += len(b)
	return slices.Clip(b), len(b) == n && r.err == nil
}

// Plain reads a value of one of encoding/json's types, with at most depth levels.
func (r *SnapshotReader) Plain(depth int) any {
	c := r.peek()
	switch {
	case r.err != nil:
		return nil
	case depth == 0:
		r.Fail("nested too deep")
		return nil
	case c == msgpcode.Nil:
		r.at++
		return nil
	case c == msgpcode.True || c == msgpcode.False:
		return r.Bool()
	case c == msgpcode.Double && len(r.rest()) > 8:
		r.at += 9
		return math.Float64frombits(binary.BigEndian.Uint64(r.src[r.at-8:]))
	case msgpcode.IsString(c):
		return r.Text()
	case msgpcode.IsBin(c):
		return r.digits()
	case isList(c):
		return r.plainList(depth)
	case isMap(c):
		return r.plainObject(depth)
	default:
		r.Fail("not a plain value")
		return nil
	}
}

// skipPlain is Plain without the cost of building the usual values.
func (r *SnapshotReader) skipPlain() {
	switch c := r.peek(); {
	case msgpcode.IsString(c):
		r.Binary()
	case c == msgpcode.Double && len(r.rest()) > 8:
		r.at += 9
	default:
		r.Plain(depthMax)
	}
}

// digits reads an integer that has too many digits for a float64.
func (r *SnapshotReader) digits() any {
	text := r.Text()
	n, ok := audience.ParseNumber(text)
	if ok = ok && numberDigits(text, n) != ""; !ok {
		r.Fail("invalid big number %q", text)
		return nil
	}
	return json.Number(text)
}

func (r *SnapshotReader) plainList(depth int) any {
	out := make([]any, r.List())
	for i := range out {
		out[i] = r.Plain(depth - 1)
	}
	return out
}

func (r *SnapshotReader) plainObject(depth int) any {
	n := read(r, (*msgpack.Decoder).DecodeMapLen)
	if n < 0 || n > len(r.rest()) {
		r.Fail("a map longer than what is left")
		return nil
	}
	out := make(map[string]any, n)
	for range n {
		k := r.Text()
		out[k] = r.Plain(depth - 1)
		if r.err != nil {
			return nil
		}
	}
	return out
}
