package destination

import (
	"slices"
	"time"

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
	s.gatherUntil = time.Now().Add(gatherFor)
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

// gatherFor is how long after a load has dropped an entry its members wait for a full batch.
const gatherFor = 500 * time.Millisecond

// awaitsGathering reports whether d is an entry of a load that has yet to pass its first check.
func (d *delivery) awaitsGathering() bool { return d.began > 0 && !d.gathered }

// gather takes the members out of a load's request that is not full. If 2% of the entries are current, the check leaves
// one or two of a batch of 75. Those wait for the members of the next batches, and are checked again with them.
func (s *scheduler) gather(p *plan, now time.Time) {
	if s.limits.Items <= 1 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(p.settled, func(o outcome) bool { return o.awaitsGathering() }) {
		s.gatherUntil = now.Add(gatherFor)
	}
	full := len(p.send) >= s.limits.Items || len(p.later) > 0
	urgent := slices.ContainsFunc(p.send, func(d *delivery) bool { return !d.awaitsGathering() })
	for _, d := range p.send {
		d.gathered = true // also if it is sent, so that the halves of a failed batch stay apart
	}
	if !full && !urgent && now.Before(s.gatherUntil) {
		p.members = p.send
		p.send = nil
		p.items = nil
	}
}

// releaseMembers puts the gathered members first in the queue, once they fill a batch or no more are to be expected.
// Otherwise it returns when to ask again, if any wait. The caller holds s.mu.
func (s *scheduler) releaseMembers(now time.Time) time.Time {
	if len(s.members) == 0 {
		return time.Time{}
	}
	if len(s.untried) > 0 && s.untried[0].awaitsGathering() {
		s.gatherUntil = now.Add(gatherFor)
	}
	n := min(len(s.members), s.limits.Items)
	if n < s.limits.Items && now.Before(s.gatherUntil) {
		return s.gatherUntil
	}
	s.untried = slices.Insert(s.untried, 0, s.members[:n]...)
	s.members = slices.Delete(s.members, 0, n)
	return now
}

// startedWithList reports whether a consumer has the policy last_per_subject, as those of 0.7.0 and earlier may.
// The server takes a message off that policy's list even if no pull accepts it.
func startedWithList(info *jetstream.ConsumerInfo) bool {
	return info.Config.DeliverPolicy == jetstream.DeliverLastPerSubjectPolicy
}
