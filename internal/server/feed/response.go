package feed

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// response adapts an HTTP/2 response to net.Conn. Such a connection is shared and cannot be hijacked, so the
// request's goroutine must stay until the stream ends.
type response struct {
	net.Conn // nil: only the methods below are called

	mu    sync.Mutex // prevents writes after the handler has returned
	w     http.ResponseWriter
	ended chan struct{}
	once  sync.Once
}

func newResponse(w http.ResponseWriter) *response {
	return &response{w: w, ended: make(chan struct{})}
}

// Write implements [net.Conn]. It sets and clears its own deadline, because net/http resets an HTTP/2 stream
// at its write deadline even if it is idle.
func (r *response) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.ended:
		return 0, net.ErrClosed
	default:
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
	r.once.Do(func() { close(r.ended) })
	return nil
}

// wait returns when the stream has ended or the browser has gone, and no write is in progress.
func (r *response) wait(gone <-chan struct{}) {
	select {
	case <-r.ended:
	case <-gone:
	}
	_ = r.Close() // returns nil
	r.mu.Lock()   // wait for a write in progress
	r.w = nil
	r.mu.Unlock()
}
