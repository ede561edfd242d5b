package bus

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// transitionBody returns the JSON of a transition, within the server's limit. It reuses the memory of buffer.
func (b *Bus) transitionBody(buffer []byte, p *partition.Publish) []byte {
	t := membership.Published{Transition: *p.Transition, N: p.N}
	body := appendTransition(buffer, &t)
	limit := int(b.nc.MaxPayload()) - transitionHeadersMax
	if len(body) > limit {
		return shortenTransition(&t, limit)
	}
	return body
}

// encoderPool holds *[membership.Encoder].
var encoderPool sync.Pool

// appendTransition appends a transition's JSON to dst.
func appendTransition(dst []byte, t *membership.Published) []byte {
	e, ok := encoderPool.Get().(*membership.Encoder)
	if !ok {
		e = new(membership.Encoder)
	}
	defer encoderPool.Put(e)
	return e.Append(dst, t)
}

const (
	// transitionHeadersMax is the space reserved in a message for its headers.
	transitionHeadersMax = 4096
	// observedMax is the length, in bytes, to which observed values are truncated if a transition is too
	// large.
	observedMax = 1024
)

// shortenTransition encodes a transition that exceeds limit bytes. It must not be refused for its size, so its
// reasons are truncated or omitted.
func shortenTransition(t *membership.Published, limit int) []byte {
	t.Because = slices.Clone(t.Because)
	for i := range t.Because {
		if text := fmt.Sprint(t.Because[i].Observed); len(text) > observedMax {
			t.Because[i].Observed = strings.ToValidUTF8(text[:observedMax], "") + "..."
		}
	}
	if body := t.AppendJSON(nil); len(body) <= limit {
		return body
	}
	t.Because = nil
	if body := t.AppendJSON(nil); len(body) <= limit {
		return body
	}
	// The server's max_payload is below the default. The membership must be stored nevertheless.
	t.Omitted = slices.AppendSeq(slices.Clone(t.Omitted), maps.Keys(t.Data))
	slices.Sort(t.Omitted)
	t.Data = nil
	return t.AppendJSON(nil)
}
