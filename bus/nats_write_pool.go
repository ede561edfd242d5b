package bus

import (
	"strconv"
	"sync"

	"github.com/nats-io/nats.go"
)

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
