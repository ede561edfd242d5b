package rules

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"strconv"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/usher-audiences/usher/rules/membership"
)

// timestampExtension is MessagePack's predefined extension type for timestamps.
const timestampExtension = -1

// undefinedValue is JavaScript's undefined as msgpackr writes it: an extension of type 0 with one zero byte.
const undefinedValue = "\xd4\x00\x00"

// transcoder converts one MessagePack value to JSON text, so that one decoder serves both encodings. Binary
// and numeric keys become text, and a timestamp its RFC 3339 form. It allocates in proportion to the
// input, whatever lengths the input declares.
type transcoder struct {
	d      *msgpack.Decoder
	r      *bytes.Reader
	out    []byte
	depth  int
	legacy bool // see [membership.LegacyMessagePack]
}

func transcode(payload []byte, enc membership.Encoding) (string, *membership.Rejection) {
	r := bytes.NewReader(payload)
	d := msgpack.GetDecoder()
	defer msgpack.PutDecoder(d)
	d.Reset(r)
	t := transcoder{d: d, r: r, out: make([]byte, 0, len(payload)+len(payload)/4)}
	t.legacy = enc == membership.LegacyMessagePack
	if rejection := t.value(); rejection != nil {
		return "", rejection
	}
	if r.Len() > 0 {
		return "", t.malformed("unexpected data after the object")
	}
	return string(t.out), nil
}

func (t *transcoder) malformed(detail string) *membership.Rejection {
	at := strconv.FormatInt(t.r.Size()-int64(t.r.Len()), 10)
	return &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "MessagePack: " + detail + " at byte " + at}
}

func (t *transcoder) value() *membership.Rejection {
	c, err := t.d.PeekCode()
	switch {
	case err != nil:
		return t.malformed("unexpected end of data")
	case isMap(c):
		return t.collection('{', '}', t.d.DecodeMapLen, t.member)
	case isList(c):
		return t.collection('[', ']', t.d.DecodeArrayLen, t.value)
	case msgpcode.IsString(c) || msgpcode.IsBin(c):
		return t.text()
	case t.skipUndefined(): // in a list
		t.out = append(t.out, "null"...)
		return nil
	case msgpcode.IsExt(c):
		return t.instant()
	default:
		return t.scalar(c)
	}
}

// skipUndefined passes over the next value if it is undefined, and reports whether it was.
func (t *transcoder) skipUndefined() bool {
	var next [len(undefinedValue)]byte
	n, _ := t.r.ReadAt(next[:], t.r.Size()-int64(t.r.Len())) // short at the end of the data
	if t.legacy || string(next[:n]) != undefinedValue {
		return false
	}
	_, err := t.r.Seek(int64(n), io.SeekCurrent)
	return err == nil
}

// isNumberCode reports whether a code begins a number. The codes of floats and sized integers are consecutive.
func isNumberCode(c byte) bool {
	return msgpcode.IsFixedNum(c) || (c >= msgpcode.Float && c <= msgpcode.Int64)
}

func isMap(c byte) bool {
	return msgpcode.IsFixedMap(c) || c == msgpcode.Map16 || c == msgpcode.Map32
}

func isList(c byte) bool {
	return msgpcode.IsFixedArray(c) || c == msgpcode.Array16 || c == msgpcode.Array32
}

func (t *transcoder) scalar(c byte) *membership.Rejection {
	switch c {
	case msgpcode.Nil:
		t.out = append(t.out, "null"...)
		return t.check(t.d.DecodeNil())
	case msgpcode.True, msgpcode.False:
		b, err := t.d.DecodeBool()
		t.out = strconv.AppendBool(t.out, b)
		return t.check(err)
	case msgpcode.Float, msgpcode.Double:
		f, err := t.d.DecodeFloat64()
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return &membership.Rejection{Reason: membership.ReasonBadNumber, Detail: "NaN or Infinity"}
		}
		bits := 64
		if c == msgpcode.Float && !t.legacy && f != math.Trunc(f) { // a whole number may be an id, and keeps its digits
			bits = 32
		}
		t.out = strconv.AppendFloat(t.out, f, 'g', -1, bits)
		return t.check(err)
	case msgpcode.Uint64:
		n, err := t.d.DecodeUint64()
		t.out = strconv.AppendUint(t.out, n, 10)
		return t.check(err)
	default:
		n, err := t.d.DecodeInt64()
		t.out = strconv.AppendInt(t.out, n, 10)
		return t.check(err)
	}
}

func (t *transcoder) check(err error) *membership.Rejection {
	if err != nil {
		return t.malformed(err.Error())
	}
	return nil
}

// collection copies a map or a list, given the readers of its length and of one item.
func (t *transcoder) collection(opening, closing byte, length func() (int, error), item func() *membership.Rejection) *membership.Rejection {
	n, err := length()
	if err != nil {
		return t.malformed(err.Error())
	}
	t.depth++
	if t.depth > depthMax {
		return &membership.Rejection{Reason: membership.ReasonTooDeep, Detail: "nested deeper than " + strconv.Itoa(depthMax)}
	}
	t.out = append(t.out, opening)
	for range n {
		start := len(t.out)
		if rejection := item(); rejection != nil {
			return rejection
		}
		if len(t.out) > start {
			t.out = append(t.out, ',')
		}
	}
	t.out = append(bytes.TrimSuffix(t.out, []byte(",")), closing)
	t.depth--
	return nil
}

// member copies a name and its value. It omits an undefined one, as JSON does: null would delete a trait.
func (t *transcoder) member() *membership.Rejection {
	start := len(t.out)
	if rejection := t.name(); rejection != nil {
		return rejection
	}
	if t.skipUndefined() {
		t.out = t.out[:start]
		return nil
	}
	t.out = append(t.out, ':')
	return t.value()
}

// name copies a map's key as text.
func (t *transcoder) name() *membership.Rejection {
	c, err := t.d.PeekCode()
	if err == nil && (msgpcode.IsString(c) || msgpcode.IsBin(c)) {
		return t.text()
	}
	if err != nil || t.legacy || !isNumberCode(c) {
		return t.malformed("expected a name")
	}
	t.out = append(t.out, '"')
	rejection := t.scalar(c)
	t.out = append(t.out, '"')
	return rejection
}

// text copies a string or binary value, escaped. It checks the declared length against the remaining input.
func (t *transcoder) text() *membership.Rejection {
	n, err := t.d.DecodeBytesLen()
	if err != nil || n < 0 || n > t.r.Len() {
		return t.malformed("truncated string")
	}
	t.out = append(t.out, '"')
	for range n {
		c, _ := t.r.ReadByte()
		switch {
		case c == '"' || c == '\\':
			t.out = append(t.out, '\\', c)
		case c < ' ':
			t.out = append(t.out, `\u00`...)
			t.out = append(t.out, "0123456789abcdef"[c>>4], "0123456789abcdef"[c&15])
		default:
			t.out = append(t.out, c)
		}
	}
	t.out = append(t.out, '"')
	return nil
}

// instant copies a timestamp extension as text, and rejects other extensions.
func (t *transcoder) instant() *membership.Rejection {
	id, n, err := t.d.DecodeExtHeader()
	if err != nil || n < 0 || n > t.r.Len() {
		return t.malformed("truncated extension")
	}
	timestampSize := n == 4 || n == 8 || n == 12
	if id != timestampExtension || !timestampSize {
		return t.malformed("unknown extension")
	}
	var raw [12]byte
	_, err = io.ReadFull(t.r, raw[12-n:])
	t.out = append(t.out, '"')
	t.out = instantOf(raw, n).UTC().AppendFormat(t.out, time.RFC3339Nano)
	t.out = append(t.out, '"')
	return t.check(err)
}

// instantOf reads the three forms of the extension, right-aligned in raw: 32
// bits of seconds; 30 of nanoseconds and 34 of seconds; 32 and 64.
func instantOf(raw [12]byte, n int) time.Time {
	nanos := uint64(binary.BigEndian.Uint32(raw[:4]))
	seconds := binary.BigEndian.Uint64(raw[4:])
	if n == 8 {
		nanos, seconds = seconds>>34, seconds&(1<<34-1)
	}
	return time.Unix(int64(seconds), int64(nanos%1e9))
}
