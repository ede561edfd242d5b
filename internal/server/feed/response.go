package feed

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// response is the connection of a browser that speaks HTTP/2: its stream within
// one that others share. The request's goroutine has to stay for as long.
type response struct {
	net.Conn // none: what is not below is not called

	mu    sync.Mutex // nobody may write once the request has returned
	w     http.ResponseWriter
	ended chan struct{}
	once  sync.Once
}

func newResponse(w http.ResponseWriter) *response {
	return &response{w: w, ended: make(chan struct{})}
}

// Write implements [net.Conn]. The library ends a stream whose time is over also if
// nobody writes, so each Write has its own.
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

// wait returns when nobody writes any more: the stream has ended or the browser has
// gone.
func (r *response) wait(gone <-chan struct{}) {
	select {
	case <-r.ended:
	case <-gone:
	}
	_ = r.Close() // returns nil
	r.mu.Lock()   // until who writes has done so
	r.w = nil
	r.mu.Unlock()
}
