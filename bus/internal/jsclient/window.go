package jsclient

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// windowMin lets a node make progress, and lets a replicated stream store messages in batches.
	windowMin = 64
	// windowStart is the size with which a burst begins. A timeout would come too late to limit the first round trip.
	windowStart = 256
	// timelyMax is the longest round trip that is still well below the shortest timeout after the window has doubled.
	timelyMax = TimeoutMin / 4
	// slowPerSlot is how many slower responses add one slot. A distant server is slow without being overloaded.
	slowPerSlot = 16
)

// window adapts a limiter's size to the server, as TCP's congestion window does.
//
// An unreplicated stream stores its whole queue before it acknowledges any of it, so a slow server looks silent. Each
// write that times out is read back and sent again. With a fixed size, that would lengthen the queue without end.
type window struct {
	size, sizeMax int
	halved        time.Time
	slow          int // responses beyond timelyMax that have not added a slot
}

// observe records the result of a request, and returns the change in size. queued says that others wait for a slot.
//
// An overload halves the size, once per round trip. Timely responses double it per round trip, so the timeouts of an
// election cost only a few of those. Other errors, such as a missing leader, say nothing about load.
func (w *window) observe(sent, now time.Time, queued bool, response *nats.Msg, err error) int {
	before := w.size
	switch {
	case sent.Before(w.halved): // it was queued behind the larger window
	case isOverload(response, err):
		w.size = max(w.size/2, windowMin)
		w.halved = now
	case !queued && w.size >= windowStart: // an unused size says nothing about the server at the next burst
		w.size = max(w.size-1, windowStart)
	case err != nil || w.size == w.sizeMax:
	case now.Sub(sent) <= timelyMax:
		w.size++
	default:
		w.slow++
		if w.slow == slowPerSlot {
			w.slow = 0
			w.size++
		}
	}
	return w.size - before
}

// isOverload reports whether a write timed out, or found the stream's queue full.
func isOverload(response *nats.Msg, err error) bool {
	if err != nil {
		return errors.Is(err, errTimeout)
	}
	return response.Header.Get("Status") == "429"
}

// adapt passes the result of a request to the limiter's window. It reports whether there is a new slot, which the
// caller must release.
func (l *limiter) adapt(sent time.Time, response *nats.Msg, err error) (grown bool) {
	if l.window == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	change := l.window.observe(sent, time.Now(), l.head < len(l.waiting), response, err)
	l.free += min(change, 0)
	return change > 0
}
