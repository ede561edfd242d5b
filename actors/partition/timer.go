package partition

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// timers fires users' deadlines. Deadlines fire only from the log, so that a replay gives the same
// result: when one is due by the wall clock, pump appends a tick, and whichever message first carries
// ingestion time past the deadline fires it (fireDue).
//
// Invariant: pump has one tick outstanding at a time, unless that one is presumed lost.
type timers struct {
	m *Machine
	timerIndex

	armed     int64      // the earliest Arm since the last Clock; membership.Never if none
	tickSent  int64      // when the outstanding tick was appended, by the wall clock; 0 if none
	tickAfter int64      // no tick before this wall-clock time
	lead      *clockLead // nil unless ingestion time is ahead of the clock
}

// fireDue delivers a tick to the keys that have a deadline at or before the
// flight's log time, earliest first, within the budget. It carries the sequence below
// the message's own, so that what the message itself brings to the key comes after.
func (tm *timers) fireDue(f *flight) {
	for range tm.m.log.deadlineBudget() {
		key, ok := tm.due(f.at.logTime)
		if !ok {
			return
		}
		in := rules.Input{Kind: rules.TickInput, At: f.at.logTime, Seq: f.at.seq - 1}
		tm.m.cache.deliver(key, in, f)
	}
}

// tickTimeout is after how long, in milliseconds, a tick that has not come back
// through the log is given up and appended again.
const tickTimeout = 1000

// appendRetry is how long, in milliseconds, after a tick that could not be
// appended the next is tried, or a checkpoint in doubt that an erasure needs.
const appendRetry = 100

func (tm *timers) rewindClock(back int64) {
	rewind(back, &tm.tickSent, &tm.tickAfter)
	tm.lead = nil
}

// onClock follows a [Clock], which uses up the last [Arm].
func (tm *timers) onClock() {
	tm.armed = membership.Never
	tm.trackLead()
}

// pump appends a tick to the log when a deadline is due by the wall clock and
// no message has carried log time there, one at a time; else it has itself
// woken at the next deadline.
func (tm *timers) pump() {
	if tm.m.phase != running || !tm.m.log.opened || tm.m.backfiller.current.blocks() {
		return
	}
	next := tm.earliest()
	if tm.lead != nil {
		next = min(next, tm.m.log.read.logTime+leadStep)
	}
	if next == membership.Never || next <= tm.m.log.read.logTime && tm.m.log.paused {
		return // overdue deadlines wait for capacity, and another tick would fire hardly any
	}
	at := max(tm.lead.when(next), tm.tickAfter)
	if tm.tickSent > 0 {
		at = max(at, tm.tickSent+tickTimeout)
	}
	if at <= tm.m.now {
		tm.tickSent = tm.m.now
		tm.tickAfter = tm.m.now + int64(tm.m.cfg.TickEvery)
		t := AppendTick{At: next}
		if tm.lead != nil {
			t.Now = tm.lead.at(tm.m.now)
		}
		tm.m.emit(t)
		at = tm.m.now + tickTimeout
	}
	tm.arm(at)
}

// arm has the machine woken at an instant, or earlier.
func (tm *timers) arm(at int64) {
	if at < tm.armed {
		tm.armed = at
		tm.m.emit(Arm{At: at})
	}
}

func (tm *timers) onTickAppended(in TickAppended) {
	switch {
	case in.Outcome == Stored:
	case in.Place != Place{}:
		tm.m.eraser.retryMarker()
	default:
		tm.tickSent = 0
		tm.tickAfter = tm.m.now + appendRetry
	}
}

// onTick takes a tick back from the log. Reading it has advanced log time;
// one that was stored before its deadline, by another clock, is appended again
// later by the difference (rule 13).
func (tm *timers) onTick(f *flight) {
	var b tickBody
	err := json.Unmarshal(f.message.Payload, &b)
	tm.m.eraser.onRecord(b.Erasures, f)
	if b.Place != (Place{}) {
		tm.m.eraser.onMarker(b.Place, f)
		return
	}
	tm.tickSent = 0
	if err != nil {
		tm.m.log.reject(f, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "tick: " + err.Error()})
		return
	}
	if early := b.At - f.message.Time/int64(time.Millisecond); early > 0 && b.At > f.at.logTime {
		tm.tickAfter = max(tm.tickAfter, tm.m.now+min(early, tickTimeout))
	}
}

// A clock that is ahead for a moment takes log time along, which never goes back. It
// would stand still until the clock has come there. So an owner that finds it ahead has
// it go on by ticks that say how late it is, at nine tenths of the clock's speed, until
// the clock has caught up. What happens meanwhile counts by how old it was when it was
// stored ([Occurred]). All of that is in the log, so that a replay finds the same.

// LeadMax is how far, in milliseconds, log time may be ahead of the clock that stamps
// the messages before anything is done about it: so far it stands still.
const LeadMax = 5000

// LogTime is log time at a message, by what it was before, in Unix milliseconds.
func LogTime(before int64, m *Message) int64 {
	at := max(before, m.Time/int64(time.Millisecond))
	if m.Kind != TickMessage || !bytes.Contains(m.Payload, []byte(`"now"`)) {
		return at
	}
	var b tickBody
	if err := json.Unmarshal(m.Payload, &b); err != nil {
		return at
	}
	return max(at, b.Now)
}

// Occurred is when something happened that a message has a timestamp of, in log time:
// that is as old as it was when the message was stored.
func Occurred(timestamp, logTime int64, m *Message) int64 {
	lead := logTime - m.Time/int64(time.Millisecond)
	if timestamp == membership.Never || lead <= LeadMax {
		return timestamp
	}
	return timestamp + lead
}

// leadStep is how far, in milliseconds, log time may fall behind itself while it goes on
// by ticks: so much too early are exits of who comes just before one.
const leadStep = 1000

// clockLead is where log time, being ahead, began to go on by itself.
type clockLead struct {
	wall    int64 // by the clock
	logTime int64 // then
}

// trackLead notices that log time is ahead, or is no more. The clock was just told.
func (tm *timers) trackLead() {
	switch {
	case tm.m.log.read.logTime-tm.m.now <= LeadMax:
		tm.lead = nil
	case tm.lead == nil || tm.m.log.read.logTime > tm.lead.at(tm.m.now):
		tm.lead = &clockLead{wall: tm.m.now, logTime: tm.m.log.read.logTime}
	}
}

// at is log time by the clock's.
func (l *clockLead) at(wall int64) int64 { return l.logTime + (wall-l.wall)*9/10 }

// when is when log time comes to an instant, by the clock.
func (l *clockLead) when(logTime int64) int64 {
	if l == nil || logTime == membership.Never {
		return logTime
	}
	return l.wall + max(0, logTime-l.logTime)*10/9 + 1
}
