package destination

import (
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/broker/intake"
)

// After a gap in which events could not be stored, the order that cancels a reminder may still be with its producer.
// So a trigger holds back the entries that came from a wait. A node's response to the barrier says for how long.
//
// Entries that an event causes must not queue behind them. A held entry therefore leaves its user's lane, and does
// not count towards the window.

const (
	// gapWindowMax bounds the window together with the entries that are held after a gap.
	gapWindowMax = 100_000
	// A response holds entries for this long before a node is asked again: briefly while a gap may end at any time.
	openGapRecheck = 500 * time.Millisecond
	pastGapRecheck = 5 * time.Second
)

// gapView is the latest response about gaps. The zero value knows of none.
type gapView struct {
	latest atomic.Pointer[gapResponse]
}

type gapResponse struct {
	*intake.State
	ahead   time.Duration // of the servers' clock. It is rounded, so that all responses give an entry the same time
	recheck time.Time
}

func (v *gapView) observe(s *intake.State) {
	if s == nil {
		v.latest.Store(nil)
		return
	}
	now := time.Now()
	r := &gapResponse{State: s, ahead: s.Now.Sub(now).Truncate(time.Second), recheck: now.Add(pastGapRecheck)}
	if !s.OpenSince.IsZero() {
		r.recheck = now.Add(openGapRecheck)
	}
	v.latest.Store(r)
}

// gapWait returns until when an entry waits by the latest response, and when that must be checked again. Both are
// zero if no gap concerns it.
func (f *filter) gapWait(d *delivery) (until, recheck time.Time) {
	r := f.gaps.latest.Load()
	if r == nil || !d.followsWait() || d.gap.excused {
		return time.Time{}, time.Time{}
	}
	return r.WaitUntil(d.morningOr(d.stored), d.tooOldAt(f.cfg.MaxAge), d.ExpiresAt).Add(-r.ahead), r.recheck
}

func (r *record) followsWait() bool {
	return r.Type == usher.Entered && (r.Cause.ByTime() || r.wasDeferred())
}

// tooOldAt returns when an entry expires unsent, or zero for never.
func (r *record) tooOldAt(maxAge time.Duration) time.Time {
	if maxAge == 0 {
		return time.Time{}
	}
	return r.morningOr(r.At).Add(maxAge)
}

// heldUntil returns until when an entry is sure to wait, so that no node need be asked.
func (f *filter) heldUntil(d *delivery) time.Time {
	until, recheck := f.gapWait(d)
	if recheck.Before(until) {
		return recheck
	}
	return until
}

// gapHold is a delivery's part in a gap. The scheduler's mutex guards it.
type gapHold struct {
	counted bool // it has been held
	aside   bool // it is in no lane
	excused bool // there was no room to hold it
}

// gapRoom counts the deliveries that a scheduler has held. Its mutex guards it.
type gapRoom struct {
	used  int
	limit int // 0 until it is known
}

// holdsForGap reports whether a delivery is to be set aside. One that has failed stays, to keep its retries in order.
func (s *scheduler) holdsForGap(d *delivery, now time.Time) bool {
	return d.failures == 0 && s.filter.heldUntil(d).After(now)
}

// setAside takes the first delivery out of its lane if a gap holds it, and sets its due time. The caller holds s.mu.
func (s *scheduler) setAside(d *delivery) {
	if !s.holdsForGap(d, time.Now()) {
		return
	}
	if !d.gap.counted {
		if s.gapRoom.limit > 0 && s.gapRoom.used >= s.gapRoom.limit {
			s.excuse(d)
			return
		}
		s.gapRoom.used++
	}
	d.gap, d.due = gapHold{counted: true, aside: true}, s.filter.heldUntil(d)
	s.advance(d.Key)
}

// putBack appends a delivery that was set aside to its lane. The caller holds s.mu.
func (s *scheduler) putBack(d *delivery) {
	d.gap.aside = false
	s.enqueue(d)
}

func (s *scheduler) excuse(d *delivery) {
	d.gap.counted, d.gap.excused = false, true
	s.logFailure.Do(func() {
		s.log.Warn("too many entries are held after a gap; further ones are sent at once", "limit", s.gapRoom.limit)
	})
}

// heldForGap returns how many of a term's deliveries a gap has held. It keeps them few enough to leave the others
// room in the largest window.
func (s *scheduler) heldForGap(unacknowledged map[uint64]*delivery, windowMax int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	room := &s.gapRoom
	room.limit = max(windowMax-min(pendingMax, (windowMax+3)/4), 1)
	if room.used == 0 {
		return 0
	}
	room.used = 0
	for _, d := range unacknowledged {
		switch {
		case !d.gap.counted:
		case room.used >= room.limit && !d.busy: // the server has refused a larger window
			s.excuse(d)
		default:
			room.used++
		}
	}
	return room.used
}
