package console

import (
	"context"
	"net/http"
	"time"
)

const (
	// pendingMax bounds the messages queued for one browser. A slower browser is disconnected, and gets the
	// whole state when it reconnects.
	pendingMax = 32
	// heartbeat shows a page that the node is alive, and detects closed connections.
	heartbeat = 2 * time.Second
	writeMax  = 10 * time.Second
	// watchersMax bounds the open pages.
	watchersMax = 100
)

// watcher is the live stream of one open page.
type watcher struct {
	queue      chan message
	disconnect context.CancelFunc
}

// enqueue never blocks. It disconnects a watcher whose queue is full.
func (w *watcher) enqueue(m message) {
	select {
	case w.queue <- m:
	default:
		w.disconnect()
	}
}

// watch serves GET /console/live, as server-sent events, until the browser disconnects.
func (mon *monitor) watch(closing context.Context) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(closing, cancel)()
		one := &watcher{make(chan message, pendingMax), cancel}
		known, ok := mon.join(one)
		if !ok {
			writeError(w, http.StatusServiceUnavailable, "too many console pages are open on this node")
			return
		}
		defer mon.leave(one)
		h := w.Header()
		h.Set("Content-Type", "text/event-stream")
		h.Set("Cache-Control", "no-store")
		h.Set("X-Accel-Buffering", "no")     // nginx buffers the stream otherwise
		_ = stream(ctx, w, known, one.queue) // a browser that is still there reconnects
	}
}

// join registers a watcher, and returns the latest messages. It fails if there are too many watchers.
func (mon *monitor) join(w *watcher) (known message, ok bool) {
	mon.mu.Lock()
	defer mon.mu.Unlock()
	if len(mon.watchers) == watchersMax {
		return nil, false
	}
	if len(mon.watchers) == 0 {
		// Polling was paused. The page starts with the stale state, except for the figures, and the next poll
		// replaces it.
		delete(mon.latest, "figures")
		mon.stale = true
	}
	for _, event := range initialEvents() {
		known = append(known, mon.latest[event]...)
	}
	mon.watchers[w] = struct{}{}
	select {
	case mon.joined <- struct{}{}:
	default: // a signal is already pending
	}
	return known, true
}

func (mon *monitor) leave(w *watcher) {
	mon.mu.Lock()
	defer mon.mu.Unlock()
	delete(mon.watchers, w)
}

// stream writes the known events, and then the news and heartbeats until ctx ends.
func stream(ctx context.Context, w http.ResponseWriter, known message, news <-chan message) error {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // the browser sends nothing more
	beat := time.Tick(heartbeat)
	next := append(message("retry: 1000\n\n"), known...)
	for {
		if err := control.SetWriteDeadline(time.Now().Add(writeMax)); err != nil {
			return err
		}
		if _, err := w.Write(next); err != nil {
			return err
		}
		if err := control.Flush(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case next = <-news:
		case <-beat:
			next = newMessage("beat", 0)
		}
	}
}
