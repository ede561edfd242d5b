package actors

import (
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
)

const (
	// stallAfter is how long ticks must fail before a partition counts as stalled.
	stallAfter = 2 * time.Second
	// stallExpiry ends a stall when no tick has failed for this long: a due tick is
	// retried every second at least, so none is due any more.
	stallExpiry = 5 * time.Second
)

// stall detects a log that rejects ticks. Time advances only through the log, so
// such a partition fires no timers. It is safe for concurrent use.
type stall struct {
	mu          sync.Mutex
	first, last time.Time // of the current run of failures; zero if there is none
}

func (s *stall) observe(in partition.TickAppended, now time.Time) {
	if in.Outcome == partition.Stored {
		s.clear()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) > stallExpiry {
		s.first = now
	}
	s.last = now
}

func (s *stall) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.first, s.last = time.Time{}, time.Time{}
}

func (s *stall) active(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last.Sub(s.first) >= stallAfter && now.Sub(s.last) <= stallExpiry
}
