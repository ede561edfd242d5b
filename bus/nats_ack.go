package bus

import (
	"bytes"
	"strconv"
)

// parsePlainAck reads an acknowledgement of the usual form, {"stream":"S","seq":1} with or
// without a domain, without the cost of encoding/json. It reports false for any other.
func parsePlainAck(data []byte) (pubReply, bool) {
	stream, rest, ok := cutPlainString(data, `{"stream":"`)
	if !ok {
		return pubReply{}, false
	}
	if _, after, found := cutPlainString(rest, `,"domain":"`); found {
		rest = after
	}
	rest, hasSeq := bytes.CutPrefix(rest, []byte(`,"seq":`))
	digits, closed := bytes.CutSuffix(rest, []byte("}"))
	if !hasSeq || !closed {
		return pubReply{}, false
	}
	seq, err := strconv.ParseUint(string(digits), 10, 64)
	return pubReply{Stream: string(stream), Seq: seq}, err == nil
}

// cutPlainString cuts a prefix that opens a JSON string, and that string if it has no escapes.
func cutPlainString(data []byte, prefix string) (value, rest []byte, ok bool) {
	if rest, ok = bytes.CutPrefix(data, []byte(prefix)); !ok {
		return nil, nil, false
	}
	value, rest, ok = bytes.Cut(rest, []byte(`"`))
	return value, rest, ok && bytes.IndexByte(value, '\\') < 0
}
