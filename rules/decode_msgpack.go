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

// transcoder converts one MessagePack value to JSON text, so that one decoder serves both encodings. Binary
// becomes text and a timestamp its RFC 3339 form; map keys must be strings. It allocates in proportion to the
// input, whatever lengths the input declares.
type transcoder struct {
	d     *msgpack.Decoder
	r     *bytes.Reader
	out   []byte
	depth int
}

func transcode(payload []byte) (string, *membership.Rejection) {
	r := bytes.NewReader(payload)
	d := msgpack.GetDecoder()
	defer msgpack.PutDecoder(d)
	d.Reset(r)
	t := transcoder{d: d, r: r, out: make([]byte, 0, len(payload)+len(payload)/4)}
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
	case msgpcode.IsExt(c):
		return t.instant()
	default:
		return t.scalar(c)
	}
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
		t.out = strconv.AppendFloat(t.out, f, 'g', -1, 64)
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
	if t.depth++; t.depth > depthMax {
		return &membership.Rejection{Reason: membership.ReasonTooDeep, Detail: "nested deeper than " + strconv.Itoa(depthMax)}
	}
	t.out = append(t.out, opening)
	for i := range n {
		if i > 0 {
			t.out = append(t.out, ',')
		}
		if rejection := item(); rejection != nil {
			return rejection
		}
	}
	t.out = append(t.out, closing)
	t.depth--
	return nil
}

// member copies a name and its value.
func (t *transcoder) member() *membership.Rejection {
	c, err := t.d.PeekCode()
	if err != nil || !msgpcode.IsString(c) && !msgpcode.IsBin(c) {
		return t.malformed("expected a name")
	}
	if rejection := t.text(); rejection != nil {
		return rejection
	}
	t.out = append(t.out, ':')
	return t.value()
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
	if id != timestampExtension || n != 4 && n != 8 && n != 12 {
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
