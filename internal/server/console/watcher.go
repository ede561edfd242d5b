package console

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

const (
	// pendingMax bounds what waits for one browser. One that reads no faster
	// connects anew, and is told how everything is.
	pendingMax = 32
	// heartbeat tells a page that the node is there, and finds browsers that have
	// gone.
	heartbeat = 2 * time.Second
	writeMax  = 10 * time.Second
	// watchersMax bounds the browsers that watch at a time.
	watchersMax = 100
)

// watcher is one browser that looks.
type watcher struct {
	news   chan message
	behind context.CancelFunc
}

// hear never waits.
func (w *watcher) hear(m message) {
	select {
	case w.news <- m:
	default:
		w.behind()
	}
}

// watch answers GET /console/live with server-sent events, for as long as the
// browser is there.
func (p *pulse) watch(closing context.Context) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(closing, cancel)()
		one := &watcher{make(chan message, pendingMax), cancel}
		known, ok := p.join(one)
		if !ok {
			refuse(w, http.StatusServiceUnavailable, "too many console pages are open on this node")
			return
		}
		defer p.leave(one)
		h := w.Header()
		h.Set("Content-Type", "text/event-stream")
		h.Set("Cache-Control", "no-store")
		h.Set("X-Accel-Buffering", "no") // nginx buffers the stream otherwise
		s := stream{w, http.NewResponseController(w)}
		_ = s.control.SetReadDeadline(time.Time{}) // a browser that watches sends nothing more
		_ = s.run(ctx, known, one.news)            // it has gone, or connects again
	}
}

// join returns what is known already.
func (p *pulse) join(w *watcher) (known []message, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.watchers) == watchersMax {
		return nil, false
	}
	if len(p.watchers) == 0 {
		// A page begins with what was so then, and is told in a moment what is.
		delete(p.told, "figures")
		p.anew = true
	}
	for _, event := range beginning() {
		if m, is := p.told[event]; is {
			known = append(known, m)
		}
	}
	p.watchers[w] = struct{}{}
	select {
	case p.came <- struct{}{}:
	default: // it is known
	}
	return known, true
}

func (p *pulse) leave(w *watcher) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.watchers, w)
}

// stream writes server-sent events.
type stream struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

func (s stream) run(ctx context.Context, known []message, news <-chan message) error {
	if err := s.write("retry: 1000\n\n"); err != nil {
		return err
	}
	for _, m := range known {
		if err := s.send(m); err != nil {
			return err
		}
	}
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case m := <-news:
			err = s.send(m)
		case <-beat.C:
			err = s.write("event: beat\ndata: 0\n\n")
		}
		if err != nil {
			return err
		}
	}
}

// send writes one event. JSON has no line breaks.
func (s stream) send(m message) error {
	return s.write(fmt.Sprintf("event: %s\ndata: %s\n\n", m.event, m.data))
}

func (s stream) write(text string) error {
	if err := s.control.SetWriteDeadline(time.Now().Add(writeMax)); err != nil {
		return err
	}
	if _, err := s.w.Write([]byte(text)); err != nil {
		return err
	}
	return s.control.Flush()
}
