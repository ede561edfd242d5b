package gateway

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	// bodyMax bounds a decompressed request body, in bytes: the largest SDK batch of 4 MiB, plus its
	// envelope.
	bodyMax = 4<<20 + 64<<10
	// backlogMax replaces bodyMax for a server that cannot split its backlog.
	backlogMax = 16 << 20
	// drainMax is how much of a refused body is read and discarded. A client that is disconnected while
	// sending never sees the response, and retries.
	drainMax = 2 * backlogMax
	// memoryMax bounds the total size of the bodies in memory, in bytes.
	memoryMax = 256 << 20
	// chunk is the smallest step by which a body's buffer grows.
	chunk = 16 << 10
	// declaredMax is how much memory a Content-Length reserves before the body has arrived.
	declaredMax = 2 * chunk
	// addressMax is longer than any IP address with a zone and a port. Each event of a request gets a copy.
	addressMax = 100
)

var (
	errTooLarge = errors.New("the request body is too large")
	errBusy     = errors.New("the gateway is at its limit of 256 MiB of request bodies: retry later")
	errCut      = errors.New("the request body is cut off or is invalid gzip")
	errSlow     = errors.New("the request body did not arrive within the limit of 8 seconds")
)

// bodyBudget accounts for the memory of request bodies.
type bodyBudget struct{ used atomic.Int64 }

// reserve reserves n bytes, and reports whether they fit.
func (m *bodyBudget) reserve(n int64) bool {
	if m.used.Add(n) > memoryMax {
		m.used.Add(-n)
		return false
	}
	return true
}

// read reads a request's whole body, and decompresses it if it is gzip, regardless of the headers. The caller
// must always call free, which returns the memory. The error matches one of those above.
func (m *bodyBudget) read(r *http.Request, limit int) (body []byte, free func(), err error) {
	var taken int64
	free = func() { m.used.Add(-taken) }
	source, done, err := decompressed(r.Body)
	defer done()
	for err == nil {
		if len(body) == cap(body) {
			more := int64(min(max(chunk, cap(body)), limit+1-len(body)))
			if taken == 0 && r.ContentLength > 0 {
				more = min(r.ContentLength+1, declaredMax) // one byte more, to find the end
			}
			if !m.reserve(more) {
				return nil, free, errBusy
			}
			taken += more
			body = append(make([]byte, 0, taken), body...)
		}
		var n int
		n, err = source.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if len(body) > limit {
			_, _ = io.CopyN(io.Discard, r.Body, drainMax) // best effort
			return nil, free, fmt.Errorf("%w: the limit is %d MiB after decompression", errTooLarge, limit>>20)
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

// drainUnread discards the body of a request that is refused unread, unless its client waits to be asked for it.
func drainUnread(r *http.Request) {
	if r.Header.Get("Expect") == "" {
		_, _ = io.CopyN(io.Discard, r.Body, drainMax) // best effort
	}
}

// decompressed decompresses a body that starts with the gzip magic number. Call done after reading.
func decompressed(body io.Reader) (source io.Reader, done func(), err error) {
	buffered := bufio.NewReaderSize(body, 2) // only to peek; longer reads bypass it
	first, err := buffered.Peek(2)
	if errors.Is(err, io.EOF) {
		err = nil // the body has at most one byte
	}
	if err != nil || !bytes.Equal(first, []byte{0x1f, 0x8b}) {
		return buffered, func() {}, err
	}
	z, _ := gzipReaders.Get().(*gzip.Reader)
	if z == nil {
		z = new(gzip.Reader)
	}
	done = func() { gzipReaders.Put(z) }
	if err := z.Reset(bufio.NewReaderSize(buffered, chunk)); err != nil {
		return nil, done, err
	}
	z.Multistream(false) // ignore trailing data
	return z, done, nil
}

// gzipReaders pools the decompressors, which take 40 KB each.
var gzipReaders sync.Pool

// forwarded returns the first entry of an X-Forwarded header. Each proxy of a
// chain appends to the list, so the first entry is what the client saw.
func forwarded(r *http.Request, name string) string {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-"+name), ",")
	return strings.TrimSpace(first)
}

// publicAddress returns the scheme, and the host with its path prefix, at which
// the client of a request reaches the gateway.
func (g *Gateway) publicAddress(r *http.Request) (scheme, host string) {
	if u := g.cfg.PublicURL; u != nil {
		return u.Scheme, u.Host + strings.TrimRight(u.EscapedPath(), "/")
	}
	scheme = "http"
	proto := forwarded(r, "Proto")
	directTLS := proto == "" && r.TLS != nil
	if directTLS || strings.EqualFold(proto, "https") {
		scheme = "https"
	}
	host = cmp.Or(forwarded(r, "Host"), r.Host)
	prefix, _ := r.Context().Value(prefixKey{}).(string)
	if stripped := strings.Trim(forwarded(r, "Prefix"), "/"); stripped != "" && !strings.HasPrefix(prefix+"/", "/"+stripped+"/") {
		prefix = "/" + stripped + prefix
	}
	return scheme, host + prefix
}

// visitorAddress returns the IP address of the client, without a port.
func visitorAddress(r *http.Request) string {
	address := forwarded(r, "For")
	if address == "" || len(address) > addressMax {
		address = r.RemoteAddr
	}
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}
