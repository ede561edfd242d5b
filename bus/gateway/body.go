package gateway

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
)

const (
	// bodyMax bounds a request after it was decompressed, in bytes: the largest
	// batch of an SDK is 4 MiB, and what stands around it.
	bodyMax = 4<<20 + 64<<10
	// drainMax is how much of a body that is too large is read all the same. A
	// client that is cut off while it sends does not see the answer, and sends
	// all of it again.
	drainMax = 16 << 20
	// memoryMax bounds the bodies that are held at a time, in bytes.
	memoryMax = 256 << 20
	// chunk is in what steps a body is given room.
	chunk = 16 << 10
	// declaredMax is how much memory a Content-Length reserves before the body has arrived.
	declaredMax = 2 * chunk
)

var (
	errTooLarge = errors.New("the request body is too large: the limit is 4 MiB after decompression")
	errBusy     = errors.New("the gateway is at its limit of 256 MiB of request bodies: retry later")
	errCut      = errors.New("the request body is cut off or is invalid gzip")
	errSlow     = errors.New("the request body did not arrive within the limit of 8 seconds")
)

// room is what is left of the memory for bodies.
type room struct{ used atomic.Int64 }

// take reserves n bytes, or does not.
func (m *room) take(n int64) bool {
	if m.used.Add(n) > memoryMax {
		m.used.Add(-n)
		return false
	}
	return true
}

// read reads a request's body whole, decompressed if it is gzip, whatever its
// headers say of it. The function returned gives the room back and is called in
// any case. The error is one of those above.
func (m *room) read(r *http.Request) (body []byte, free func(), err error) {
	var taken int64
	free = func() { m.used.Add(-taken) }
	source, done, err := unzipped(r.Body)
	defer done()
	for err == nil {
		if len(body) == cap(body) {
			more := int64(max(chunk, cap(body)))
			if taken == 0 && r.ContentLength > 0 {
				more = min(r.ContentLength+1, declaredMax) // one byte more, to find the end
			}
			if !m.take(more) {
				return nil, free, errBusy
			}
			taken += more
			body = append(make([]byte, 0, taken), body...)
		}
		var n int
		n, err = source.Read(body[len(body):cap(body)])
		if body = body[:len(body)+n]; len(body) > bodyMax {
			_, _ = io.CopyN(io.Discard, r.Body, drainMax) // as far as it goes
			return nil, free, errTooLarge
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return body, free, nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, free, errSlow
	default:
		return nil, free, errCut
	}
}

// unzipped decompresses what begins as gzip does. Done is called when all is
// read.
func unzipped(body io.Reader) (source io.Reader, done func(), err error) {
	buffered := bufio.NewReaderSize(body, 2) // only to peek; longer reads bypass it
	first, err := buffered.Peek(2)
	if errors.Is(err, io.EOF) {
		err = nil // no more than one byte
	}
	if err != nil || !bytes.Equal(first, []byte{0x1f, 0x8b}) {
		return buffered, func() {}, err
	}
	z, _ := unzippers.Get().(*gzip.Reader)
	if z == nil {
		z = new(gzip.Reader)
	}
	done = func() { unzippers.Put(z) }
	if err := z.Reset(bufio.NewReaderSize(buffered, chunk)); err != nil {
		return nil, done, err
	}
	z.Multistream(false) // nothing that follows counts
	return z, done, nil
}

// unzippers are kept, as each has 40 KB.
var unzippers sync.Pool
