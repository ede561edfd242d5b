package destination

import (
	"sync"
	"sync/atomic"
)

// A node's destinations share about 64 MB: payloadBudget for the bodies of pending
// transitions, and about 750 bytes for each transition of windowBudget.
const (
	payloadBudget = 16 << 20
	windowBudget  = 64 << 10
	// windowMin is the window that a destination has whatever the others use.
	windowMin = 128
	// openBudget is how many open entries a node keeps, at 56 bytes each. Its campaigns have equal shares.
	openBudget = 250_000
)

// host holds the resources that a node's stored destinations share. A webhook has none: its nil host grants
// everything.
type host struct {
	campaigns     atomic.Int64 // for which the node has the pin
	subscriptions sync.Map     // each *subscription by its consumer, except those of worker groups

	mu       sync.Mutex
	payloads int // bytes
	windows  int // transitions
	wakeup   chan struct{}
}

func newHost() *host { return &host{wakeup: make(chan struct{})} }

// active reports whether the node has the pin of any destination.
func (h *host) active() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.windows > 0
}

// openShare returns how many open entries a campaign may keep.
func (h *host) openShare() int { return openBudget / int(max(h.campaigns.Load(), 1)) }

// keepPayload reserves memory for a body. Without it, the body is read again for each attempt.
func (h *host) keepPayload(size int) bool {
	if h == nil {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.payloads+size > payloadBudget {
		return false
	}
	h.payloads += size
	return true
}

// release returns reserved bytes and a window.
func (h *host) release(payloads, window int) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.payloads, h.windows = h.payloads-payloads, h.windows-window
}

// resize returns the window, at most limit, of a destination that has one of the given size
// and holds some transitions. A window that is half full grows, but leaves at least its own
// size for the others.
func (h *host) resize(window, held, limit int) int {
	if h == nil {
		return limit
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	next := max(window, held, windowMin)
	switch share := (windowBudget - h.windows + window) / 2; {
	case held >= next/2 && share >= next+next/8:
		next = min(4*next, share)
	case held < next/8 && h.windows > windowBudget/2:
		next = max(next/2, windowMin)
	}
	next = min(next, limit)
	h.windows += next - window
	return next
}

// woken returns a channel that the next call of wake closes.
func (h *host) woken() <-chan struct{} {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.wakeup
}

// wake has the idle destinations poll and pull once. A node that has left may have held
// transitions, and a reconnection loses the waiting requests.
func (h *host) wake() {
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.wakeup)
	h.wakeup = make(chan struct{})
}
