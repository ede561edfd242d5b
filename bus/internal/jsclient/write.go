package jsclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/nats-io/nats.go"
)

// Ack is the acknowledgement of a stored message.
type Ack struct {
	Error  *APIError `json:"error"`
	Stream string    `json:"stream"`
	Seq    uint64    `json:"seq"`
	// Duplicate says that a message with this Nats-Msg-Id was stored before.
	Duplicate bool `json:"duplicate"`
}

// Refused reports whether the compare-and-set definitely failed. A clustered server also says "wrong last
// sequence" with [CodeConflict] while another write to the subject is in flight, which leaves the outcome
// unknown.
func (r *Ack) Refused() bool { return r.Error != nil && r.Error.ErrCode == codeWrongLast }

var errEmptyReply = errors.New("empty acknowledgement")

// ParseAck decodes the response to a write. An error response is left in the result.
func ParseAck(data []byte) (Ack, error) {
	if plain, ok := parsePlainAck(data); ok {
		return plain, nil
	}
	var r Ack
	if len(data) == 0 {
		return r, errEmptyReply
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("response %q is not an acknowledgement: %w", data, err)
	}
	return r, nil
}

// Expecting returns a compare-and-set message, which is stored only if the last message on its subject has
// the sequence last. With 0, there must be none.
func Expecting(subj string, data []byte, last uint64) *nats.Msg {
	return &nats.Msg{Subject: subj, Data: data, Header: nats.Header{
		nats.ExpectedLastSubjSeqHdr: {strconv.FormatUint(last, 10)},
	}}
}

// Store stores a message, unless it is from [Expecting] and is refused. That is not an error: the [Ack] reports it.
func (r *Requester) Store(ctx context.Context, m *nats.Msg) (Ack, error) {
	return ReadAck(r.Request(ctx, m))
}

// ReadAck interprets the result of a write. Without an error, the message was either stored or refused.
func ReadAck(response *nats.Msg, err error) (Ack, error) {
	if err != nil {
		return Ack{}, err
	}
	r, err := ParseAck(response.Data)
	if err == nil && r.Error != nil && !r.Refused() {
		err = r.Error
	}
	return r, err
}

// parsePlainAck reads an acknowledgement of the usual form, {"stream":"S","seq":1} with or
// without a domain, without the cost of encoding/json. It reports false for any other.
func parsePlainAck(data []byte) (Ack, bool) {
	stream, rest, ok := cutPlainString(data, `{"stream":"`)
	if !ok {
		return Ack{}, false
	}
	if _, after, found := cutPlainString(rest, `,"domain":"`); found {
		rest = after
	}
	rest, hasSeq := bytes.CutPrefix(rest, []byte(`,"seq":`))
	digits, closed := bytes.CutSuffix(rest, []byte("}"))
	if !hasSeq || !closed {
		return Ack{}, false
	}
	seq, err := strconv.ParseUint(string(digits), 10, 64)
	return Ack{Stream: string(stream), Seq: seq}, err == nil
}

// cutPlainString cuts a prefix that opens a JSON string, and that string if it has no escapes.
func cutPlainString(data []byte, prefix string) (value, rest []byte, ok bool) {
	if rest, ok = bytes.CutPrefix(data, []byte(prefix)); !ok {
		return nil, nil, false
	}
	value, rest, ok = bytes.Cut(rest, []byte(`"`))
	return value, rest, ok && bytes.IndexByte(value, '\\') < 0
}

// pooledBodyMax is the largest buffer that a pooled write keeps.
const pooledBodyMax = 4096

// writePool reuses the messages of compare-and-set writes. A header map and a body would be the
// largest allocations of a transition.
var writePool sync.Pool

// PooledWrite is a message with the memory for two header values and a body.
type PooledWrite struct {
	Msg    nats.Msg
	Body   []byte // a buffer that the caller may reuse for Msg.Data
	values [2]string
}

// NewPooledWrite returns a message that is stored only if the last one on its subject has that sequence.
func NewPooledWrite(subj string, last uint64) *PooledWrite {
	w, ok := writePool.Get().(*PooledWrite)
	if !ok {
		w = &PooledWrite{Msg: nats.Msg{Header: nats.Header{}}}
	}
	w.Msg.Subject, w.values[0] = subj, strconv.FormatUint(last, 10)
	w.Msg.Header[nats.ExpectedLastSubjSeqHdr] = w.values[:1:1]
	return w
}

// SetHeader sets the second header.
func (w *PooledWrite) SetHeader(name, value string) {
	w.values[1] = value
	w.Msg.Header[name] = w.values[1:]
}

// release returns a write to the pool once it is sent. A write is never sent twice, and the next
// one finds its memory in the CPU's cache.
func (w *PooledWrite) release() {
	if cap(w.Body) > pooledBodyMax {
		w.Body = nil
	}
	clear(w.Msg.Header)
	w.Msg.Data = nil
	writePool.Put(w)
}
