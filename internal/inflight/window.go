// Package inflight bounds the events of one user that a producer sends while an
// earlier one may still be retried.
//
// A node deduplicates by a user's last 1,024 messageIds, so a retry that follows more
// events than that counts twice.
package inflight

import "sync"

// Max is the number of events of one key that are admitted before all of them must be
// released. It leaves most of the deduplication window to other producers.
const Max = 256

// Window admits events by key. The zero value is ready, and safe for concurrent use.
type Window struct {
	mu   sync.Mutex
	keys map[string]usage // only keys with unreleased events
}

type usage struct {
	admitted   int
	unreleased int
	drained    chan struct{} // nil unless awaited
}

// Admit returns nil if an event of key may be sent; the caller must then call Release
// once it will not send that event again. Otherwise it returns a channel that is closed
// when another attempt is worthwhile.
func (w *Window) Admit(key string) (full <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.keys == nil {
		w.keys = make(map[string]usage)
	}
	u := w.keys[key]
	if u.admitted < Max {
		u.admitted++
		u.unreleased++
	} else {
		if u.drained == nil {
			u.drained = make(chan struct{})
		}
		full = u.drained
	}
	w.keys[key] = u
	return full
}

// Release ends one admission of key.
func (w *Window) Release(key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	u := w.keys[key]
	if u.unreleased--; u.unreleased > 0 {
		w.keys[key] = u
		return
	}
	delete(w.keys, key)
	if u.drained != nil {
		close(u.drained)
	}
}
