package destination

import (
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// A mirror with from: members reads its audience's stored history, because the server's policy last_per_subject loses
// messages. Of the transitions up to its start, it sends only the entries that are still their record's last. The
// others precede the destination, so they have no count and no outcome.

// withdrawEntry skips the entry that an exit from before the start ends, if that still waits. This saves a read, and
// a place in a request. The caller holds s.mu.
func (s *subscription) withdrawEntry(t *term, exit *delivery) {
	if entry := t.held[exit.predecessor]; entry != nil && t.scheduler.withdraw(entry) {
		s.skip(t, entry, skipIgnored)
	}
}

// withdraw removes a delivery that waits for its first attempt, and reports whether it did.
func (s *scheduler) withdraw(d *delivery) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	lane := s.lanes[d.Key]
	if i := slices.Index(lane, d); i > 0 {
		s.lanes[d.Key] = slices.Delete(lane, i, i+1)
		return true
	}
	for i, waiting := range slices.Backward(s.untried) {
		if waiting == d {
			s.untried = slices.Delete(s.untried, i, i+1)
			s.advance(d.Key)
			return true
		}
	}
	return false
}

// startedWithList reports whether a consumer has the policy last_per_subject, as those of 0.7.0 and earlier may.
// The server takes a message off that policy's list even if no pull accepts it.
func startedWithList(info *jetstream.ConsumerInfo) bool {
	return info.Config.DeliverPolicy == jetstream.DeliverLastPerSubjectPolicy
}
