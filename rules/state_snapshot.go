package rules

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// ErrSnapshot is returned for bytes that are not a snapshot, or belong to another rule set.
var ErrSnapshot = errors.New("rules: not a snapshot of this rule set")

// SnapshotWriter appends MessagePack values. The encoding is deterministic: maps are sorted, and every
// integer has its shortest form.
type SnapshotWriter struct {
	enc *msgpack.Encoder
	out []byte
}

// NewSnapshotWriter returns a writer that appends to dst.
func NewSnapshotWriter(dst []byte) *SnapshotWriter {
	w := &SnapshotWriter{out: dst}
	w.enc = msgpack.NewEncoder(appender{w})
	return w
}

// appender is the encoder's output. It cannot fail, so the encoder's errors are ignored.
type appender struct{ w *SnapshotWriter }

func (a appender) Write(p []byte) (int, error) {
	a.w.out = append(a.w.out, p...)
	return len(p), nil
}

func (a appender) WriteByte(c byte) error {
	a.w.out = append(a.w.out, c)
	return nil
}

// Bytes returns dst with the written values appended.
func (w *SnapshotWriter) Bytes() []byte { return w.out }

// List begins a list of n values.
func (w *SnapshotWriter) List(n int) { _ = w.enc.EncodeArrayLen(n) }

// Int writes an integer.
func (w *SnapshotWriter) Int(n int64) { _ = w.enc.EncodeInt(n) }

// Uint writes an unsigned integer.
func (w *SnapshotWriter) Uint(n uint64) { _ = w.enc.EncodeUint(n) }

// Bool writes a boolean.
func (w *SnapshotWriter) Bool(b bool) { _ = w.enc.EncodeBool(b) }

// Text writes a string.
func (w *SnapshotWriter) Text(s string) { _ = w.enc.EncodeString(s) }

// Plain writes a value of one of encoding/json's types.
func (w *SnapshotWriter) Plain(x any) {
	switch x := x.(type) {
	case bool:
		w.Bool(x)
	case float64:
		_ = w.enc.EncodeFloat64(x)
	case string:
		w.Text(x)
	case json.Number:
		_ = w.enc.EncodeBytes([]byte(x))
	case []any:
		w.List(len(x))
		for _, y := range x {
			w.Plain(y)
		}
	case map[string]any:
		_ = w.enc.EncodeMapLen(len(x))
		for _, k := range slices.Sorted(maps.Keys(x)) {
			w.Text(k)
			w.Plain(x[k])
		}
	default:
		_ = w.enc.EncodeNil()
	}
}

// SnapshotReader reads the output of a [SnapshotWriter]. After the first error, every method returns zero. It
// checks lengths against the remaining input, so it allocates in proportion to the input.
type SnapshotReader struct {
	dec *msgpack.Decoder
	src *bytes.Reader
	all []byte // what src reads
	err error
	// lenient skips conditions and audiences that the rule set does not have.
	lenient    bool
	signatures map[uint64]uint64 // by id, of a transfer's conditions
	revision   uint64            // of the rule set that wrote the transfer
}

// NewSnapshotReader returns a reader of src.
func NewSnapshotReader(src []byte) *SnapshotReader {
	r := bytes.NewReader(src)
	return &SnapshotReader{dec: msgpack.NewDecoder(r), src: r, all: src}
}

// Err returns the first error, which wraps [ErrSnapshot].
func (r *SnapshotReader) Err() error { return r.err }

// Fail sets the reader's error, unless it has one.
func (r *SnapshotReader) Fail(format string, args ...any) {
	if r.err == nil {
		at := r.src.Size() - int64(r.src.Len())
		r.err = fmt.Errorf("%w: %s at byte %d", ErrSnapshot, fmt.Sprintf(format, args...), at)
	}
}

// End fails unless everything was read, and returns Err.
func (r *SnapshotReader) End() error {
	if r.src.Len() > 0 {
		r.Fail("trailing data")
	}
	return r.err
}

func read[T any](r *SnapshotReader, decode func() (T, error)) T {
	var zero T
	if r.err != nil {
		return zero
	}
	x, err := decode()
	if err != nil {
		r.Fail("%v", err)
		return zero
	}
	return x
}

// rest returns the unread bytes, or none after an error. The most frequent values are decoded from them, because
// a sweep reads every stored snapshot, and the decoder takes several calls for each value.
func (r *SnapshotReader) rest() []byte {
	if r.err != nil {
		return nil
	}
	return r.all[len(r.all)-r.src.Len():]
}

func (r *SnapshotReader) skip(n int) { _, _ = r.src.Seek(int64(n), io.SeekCurrent) } // n is not negative

// unsigned reads an unsigned integer, if a complete one comes next.
func (r *SnapshotReader) unsigned() (n uint64, ok bool) {
	size := 0
	switch b := r.rest(); {
	case len(b) > 0 && b[0] <= msgpcode.PosFixedNumHigh:
		n = uint64(b[0])
	case len(b) > 2 && b[0] == msgpcode.Uint16:
		n, size = uint64(binary.BigEndian.Uint16(b[1:])), 2
	case len(b) > 4 && b[0] == msgpcode.Uint32:
		n, size = uint64(binary.BigEndian.Uint32(b[1:])), 4
	case len(b) > 8 && b[0] == msgpcode.Uint64:
		n, size = binary.BigEndian.Uint64(b[1:]), 8
	default:
		return 0, false
	}
	r.skip(1 + size)
	return n, true
}

// List reads the length of a list.
func (r *SnapshotReader) List() int {
	n := read(r, r.dec.DecodeArrayLen)
	if n < 0 || n > r.src.Len() {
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
	return isList(read(r, r.dec.PeekCode))
}

// Int reads an integer.
func (r *SnapshotReader) Int() int64 {
	if n, ok := r.unsigned(); ok {
		return int64(n)
	}
	return read(r, r.dec.DecodeInt64)
}

// Uint reads an unsigned integer.
func (r *SnapshotReader) Uint() uint64 {
	if n, ok := r.unsigned(); ok {
		return n
	}
	return read(r, r.dec.DecodeUint64)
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
func (r *SnapshotReader) Bool() bool { return read(r, r.dec.DecodeBool) }

// Text reads a string.
func (r *SnapshotReader) Text() string {
	n := read(r, r.dec.DecodeBytesLen)
	if n < 0 || n > r.src.Len() {
		r.Fail("a string longer than what is left")
		return ""
	}
	if r.err != nil || n == 0 {
		return ""
	}
	text := string(r.rest()[:n])
	r.skip(n)
	return text
}

// Plain reads a value of one of encoding/json's types, with at most depth levels.
func (r *SnapshotReader) Plain(depth int) any {
	c := read(r, r.dec.PeekCode)
	switch {
	case r.err != nil:
		return nil
	case depth == 0:
		r.Fail("nested too deep")
		return nil
	case c == msgpcode.Nil:
		read(r, func() (struct{}, error) { return struct{}{}, r.dec.DecodeNil() })
		return nil
	case c == msgpcode.True || c == msgpcode.False:
		return r.Bool()
	case c == msgpcode.Double:
		return read(r, r.dec.DecodeFloat64)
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
	n := read(r, r.dec.DecodeMapLen)
	if n < 0 || n > r.src.Len() {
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
