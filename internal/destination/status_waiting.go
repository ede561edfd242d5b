package destination

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// waitingCachedFor is how long a count of the waiting messages is used. It reads a page for each thousand of them.
const waitingCachedFor = time.Minute

// morning describes a campaign's deferred messages that are due at one instant.
type morning struct {
	messages uint64
	last     logEntry // of those messages
}

// mornings has a campaign's deferred messages by when they are due, in Unix milliseconds.
type mornings map[int64]morning

func (m mornings) total() (n uint64) {
	for at := range m {
		n += m[at].messages
	}
	return n
}

// waitingCache has the recent counts of the waiting messages.
type waitingCache struct {
	mu     sync.Mutex
	counts map[string]*waitingCount // by consumer and revision, so that a skip shows at once
}

type waitingCount struct {
	began time.Time
	done  chan struct{} // closed once the fields below are set

	mornings mornings
	err      error
}

// get returns a recent or running count, or else starts one. It does not keep one that fails.
func (c *waitingCache) get(key string, read func() (mornings, error)) *waitingCount {
	c.mu.Lock()
	defer c.mu.Unlock()
	expired := func(_ string, count *waitingCount) bool { return time.Since(count.began) >= waitingCachedFor }
	if count := c.counts[key]; count != nil && !expired(key, count) {
		return count
	}
	maps.DeleteFunc(c.counts, expired)
	count := &waitingCount{began: time.Now(), done: make(chan struct{})}
	c.counts[key] = count
	go func() {
		defer close(count.done)
		count.mornings, count.err = read()
		if count.err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			delete(c.counts, key)
		}
	}()
	return count
}

// waitingOf returns a campaign's waiting messages, which callers share. A count outlasts ctx, so that one which is too
// long for a scrape of the metrics serves the next.
func (s *Service) waitingOf(ctx context.Context, d *stored) (mornings, error) {
	count := s.waiting.get(d.durable()+" "+d.Revision, func() (mornings, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waitingCachedFor)
		defer cancel()
		return s.outcomeLog(d.durable()).countDeferred(ctx, d.skipUntil())
	})
	select {
	case <-count.done:
		return count.mornings, count.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// addWaiting adds the waiting messages to a campaign's status. A failure leaves its other figures usable.
func (s *Service) addWaiting(ctx context.Context, d *stored, status *Status) {
	waiting, err := s.waitingOf(ctx, d)
	if err != nil {
		s.log.Debug("the waiting messages were not counted", "destination", status.Name, "err", err)
		status.WaitingUnknown = true
		return
	}
	status.Waiting = waiting.total()
	if status.Waiting > 0 {
		earliest := slices.Min(slices.Collect(maps.Keys(waiting)))
		status.WaitingUntil = time.UnixMilli(earliest).UTC()
	}
}

// MayHaveWaiting reports whether messages wait for their sending hours, or could not be counted.
func (s *Status) MayHaveWaiting() bool { return s.Waiting > 0 || s.WaitingUnknown }

// WaitingText describes the messages that wait.
func (s *Status) WaitingText() string {
	if s.WaitingUnknown {
		return "an unknown number of messages waiting for the sending hours"
	}
	return counted(s.Waiting, "message") + " waiting for the sending hours"
}

// Unsent describes what a resume sends and a skip drops.
func (s *Status) Unsent() string {
	pending := counted(s.Pending, "pending transition")
	switch {
	case !s.MayHaveWaiting():
		return pending
	case s.Pending == 0:
		return s.WaitingText()
	}
	return pending + " and " + s.WaitingText()
}

// RestoreChoice says what each command does to a trigger that a restore has paused. It advises a resume if none of the
// backup's unsent messages can have been sent since.
func (s *Status) RestoreChoice(now time.Time) string {
	choice := "`usher destinations skip " + s.Name + "` drops the entries up to now, including " + s.Unsent() +
		"; `usher destinations resume " + s.Name + "` sends them, and repeats any that were sent since the backup"
	if s.Waiting == 0 {
		return choice
	}
	due := s.WaitingUntil.Format(time.RFC3339)
	switch {
	case !s.WaitingUntil.After(now):
		return choice + ". The first waiting message was due at " + due + ", so it may have been sent"
	case s.Pending > 0:
		return choice + ". No waiting message is due before " + due + ", but the pending ones may have been sent"
	}
	return choice + ". Use `resume`: nothing is pending, and no waiting message is due before " + due
}
