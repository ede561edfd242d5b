package feed

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// response adapts an HTTP/2 response to net.Conn. Such a connection is shared and cannot be hijacked, so the
// request's goroutine must stay until the stream ends.
type response struct {
	net.Conn // nil: only the methods below are called

	mu   sync.Mutex // prevents writes after the handler has returned
	w    http.ResponseWriter
	open context.Context // ends with the stream or the request
	end  context.CancelFunc
}

func newResponse(request context.Context, w http.ResponseWriter) *response {
	open, end := context.WithCancel(request)
	return &response{w: w, open: open, end: end}
}

// Write implements [net.Conn]. It sets and clears its own deadline, because net/http resets an HTTP/2 stream
// at its write deadline even if it is idle.
func (r *response) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open.Err() != nil {
		return 0, net.ErrClosed
	}
	to := http.NewResponseController(r.w)
	if err := to.SetWriteDeadline(time.Now().Add(writeMax)); err != nil {
		return 0, err
	}
	n, err := r.w.Write(p)
	if err == nil {
		err = to.Flush()
	}
	if err != nil {
		return n, err
	}
	return n, to.SetWriteDeadline(time.Time{})
}

// SetWriteDeadline implements [net.Conn].
func (r *response) SetWriteDeadline(time.Time) error { return nil }

// Close implements [net.Conn].
func (r *response) Close() error {
	r.end()
	return nil
}

// wait returns when the stream has ended or the browser has gone, and no write is in progress.
func (r *response) wait() {
	<-r.open.Done()
	r.mu.Lock() // wait for a write in progress
	r.w = nil
	r.mu.Unlock()
}
