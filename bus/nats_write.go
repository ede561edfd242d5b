package bus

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

// pubReply is the acknowledgement of a stored message.
type pubReply struct {
	Error  *apiError `json:"error"`
	Stream string    `json:"stream"`
	Seq    uint64    `json:"seq"`
	// Duplicate says that a message with this Nats-Msg-Id was stored before.
	Duplicate bool `json:"duplicate"`
}

// refused reports whether the compare-and-set definitely failed. A clustered server also says "wrong last
// sequence" with [codeConflict] while another write to the subject is in flight, which leaves the outcome
// unknown.
func (r *pubReply) refused() bool { return r.Error != nil && r.Error.ErrCode == codeWrongLast }

var errEmptyReply = errors.New("empty acknowledgement")

func readPubReply(data []byte) (pubReply, error) {
	if plain, ok := parsePlainAck(data); ok {
		return plain, nil
	}
	var r pubReply
	if len(data) == 0 {
		return r, errEmptyReply
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("response %q is not an acknowledgement: %w", data, err)
	}
	return r, nil
}

// expecting returns a compare-and-set message, which is stored only if the last message on its subject has
// the sequence last. With 0, there must be none.
func expecting(subj string, data []byte, last uint64) *nats.Msg {
	return &nats.Msg{Subject: subj, Data: data, Header: nats.Header{
		nats.ExpectedLastSubjSeqHdr: {strconv.FormatUint(last, 10)},
	}}
}

// compareAndSet stores a message, unless it is from [expecting] and is refused. That is not an error: the reply reports it.
func (c *Conn) compareAndSet(ctx context.Context, m *nats.Msg) (pubReply, error) {
	return readSwapReply(c.requestWait(ctx, &c.limiters.appends, m))
}

// readSwapReply interprets the result of a compare-and-set request. Without an error, the message was either
// stored or refused.
func readSwapReply(response *nats.Msg, err error) (pubReply, error) {
	if err != nil {
		return pubReply{}, err
	}
	r, err := readPubReply(response.Data)
	if err == nil && r.Error != nil && !r.refused() {
		err = r.Error
	}
	return r, err
}

// storeWithRetry stores a message that is safe to store twice. A failed compare-and-set counts as success,
// because the write is then obsolete.
func (c *Conn) storeWithRetry(ctx context.Context, m *nats.Msg) error {
	_, err := retried(ctx, c, "store "+m.Subject, func() (pubReply, error) { return c.compareAndSet(ctx, m) })
	return err
}

// storeAll is storeWithRetry for independent messages. It sends them together, and then retries those in doubt.
func (c *Conn) storeAll(ctx context.Context, l *limiter, messages []*nats.Msg) error {
	inDoubt := make(chan *nats.Msg, len(messages)) // nil for a write that is done
	for _, m := range messages {
		c.request(l, m, func(response *nats.Msg, err error) {
			if _, err := readSwapReply(response, err); err != nil {
				inDoubt <- m
				return
			}
			inDoubt <- nil
		})
	}
	for range messages {
		select {
		case m := <-inDoubt:
			if m == nil {
				continue
			}
			if err := c.storeWithRetry(ctx, m); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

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

// pooledBodyMax is the largest buffer that a pooled write keeps.
const pooledBodyMax = 4096

// writePool reuses the messages of compare-and-set writes. A header map and a body would be the
// largest allocations of a transition.
var writePool sync.Pool

// pooledWrite is a message with the memory for two header values and a body.
type pooledWrite struct {
	msg    nats.Msg
	values [2]string
	body   []byte
}

// newWrite returns a message that is stored only if the last one on its subject has that sequence.
func newWrite(subj string, last uint64) *pooledWrite {
	w, ok := writePool.Get().(*pooledWrite)
	if !ok {
		w = &pooledWrite{msg: nats.Msg{Header: nats.Header{}}}
	}
	w.msg.Subject, w.values[0] = subj, strconv.FormatUint(last, 10)
	w.msg.Header[nats.ExpectedLastSubjSeqHdr] = w.values[:1:1]
	return w
}

// setHeader sets the second header.
func (w *pooledWrite) setHeader(name, value string) {
	w.values[1] = value
	w.msg.Header[name] = w.values[1:]
}

// release returns a write to the pool once it is sent. A write is never sent twice, and the next
// one finds its memory in the CPU's cache.
func (w *pooledWrite) release() {
	if cap(w.body) > pooledBodyMax {
		w.body = nil
	}
	clear(w.msg.Header)
	w.msg.Data = nil
	writePool.Put(w)
}
