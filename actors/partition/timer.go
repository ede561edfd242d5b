package partition

import (
	"encoding/json"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// tickLost is after how long, in milliseconds, a tick that has not come back
// through the log is given up and appended again.
const tickLost = 1000

// appendRetry is how long, in milliseconds, after a tick that could not be
// appended the next is tried, or a checkpoint in doubt that an erasure needs.
const appendRetry = 100

// onClock takes the wall clock's time. If it was set back, whatever waits for
// an instant waits as long as it would have: else nothing would be noticed
// until the clock has come again to where it was.
func (m *Machine) onClock(now int64) {
	if back := m.now - now; back > 0 {
		for _, at := range []*int64{&m.tickSent, &m.tickAfter, &m.placeAfter, &m.erasureAfter, &m.appendAt, &m.dropped.tickAfter} {
			*at = max(*at-back, 0)
		}
		m.lead = nil
		m.roundAt -= back
		if m.round != nil {
			m.round.began -= back
		}
	}
	m.now, m.armed = now, membership.Never
	m.follow()
}

// tick appends a tick to the log when a deadline is due by the wall clock and
// no message has carried log time there, one at a time; else it has itself
// woken at the next deadline.
func (m *Machine) tick() {
	if m.phase != running || !m.opened || m.replay.blocks() {
		return
	}
	next := m.timers.earliest()
	if m.lead != nil {
		next = min(next, m.read.logTime+leadStep)
	}
	if next == membership.Never || next <= m.read.logTime && m.paused {
		return // overdue deadlines wait for capacity, and another tick would fire hardly any
	}
	at := max(m.lead.when(next), m.tickAfter)
	if m.tickSent > 0 {
		at = max(at, m.tickSent+tickLost)
	}
	if at <= m.now {
		m.tickSent = m.now
		m.tickAfter = m.now + int64(m.cfg.TickEvery)
		t := AppendTick{At: next}
		if m.lead != nil {
			t.Now = m.lead.at(m.now)
		}
		m.emit(t)
		at = m.now + tickLost
	}
	m.arm(at)
}

// arm has the machine woken at an instant, or earlier.
func (m *Machine) arm(at int64) {
	if at < m.armed {
		m.armed = at
		m.emit(Arm{At: at})
	}
}

func (m *Machine) onTickAppended(in TickAppended) {
	switch {
	case in.Outcome == Stored:
	case in.Place != Place{}:
		m.placeAfter = m.now + appendRetry
	default:
		m.tickSent = 0
		m.tickAfter = m.now + appendRetry
	}
}

// tickRead takes a tick back from the log. Reading it has advanced log time;
// one that was stored before its deadline, by another clock, is appended again
// later by the difference (rule 13).
func (m *Machine) tickRead(f *flight) {
	var b tickBody
	err := json.Unmarshal(f.message.Payload, &b)
	m.recordRead(b.Erasures, f)
	if b.Place != (Place{}) {
		m.placeRead(b.Place, f)
		return
	}
	m.tickSent = 0
	if err != nil {
		m.reject(f, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "tick: " + err.Error()})
		return
	}
	if early := b.At - f.message.Time/int64(time.Millisecond); early > 0 && b.At > f.at.logTime {
		m.tickAfter = max(m.tickAfter, m.now+min(early, tickLost))
	}
}
