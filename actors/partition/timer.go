package partition

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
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
	// awaited has copies of the deadlines that queries wait for. The index decides whether a key is still due.
	awaited keyindex.Queue

	armed     int64      // the earliest Arm since the last Clock; membership.Never if none
	tickSent  int64      // when the outstanding tick was appended, by the wall clock; 0 if none
	tickAfter int64      // no tick before this wall-clock time
	lead      *clockLead // nil unless ingestion time is ahead of the clock
}

// fireDue delivers a tick to each user with a deadline up to the flight's ingestion time, within the budget. The rest
// stay due, and later messages fire them. The order changes no result (rules 1 and 42).
//
// The tick carries the message's sequence minus one, so that it precedes the message's own input.
func (tm *timers) fireDue(f *flight) {
	tick := rules.Input{Kind: rules.TickInput, At: f.at.logTime, Seq: f.at.seq - 1}
	tm.fireAwaited(&tick, f)
	left := tm.budget(tm.spareWork())
	leftForVisitors := tm.budget(tm.spareForVisitors())

	fired := tm.fireVisitors(tm.visitors.due, leftForVisitors, &tick, f)
	left -= fired
	leftForVisitors -= fired
	left -= tm.fireOthers(tm.others.due, left, &tick, f)

	left -= tm.fireVisitors(tm.visitors.dueInCrowd, leftForVisitors, &tick, f)
	tm.fireOthers(tm.others.dueInCrowd, left, &tick, f)
}

// takeDue removes a deadline up to now from the index, and returns its key.
type takeDue func(now int64) (membership.UserKey, bool)

// fireVisitors fires up to most deadlines, whose transitions get the first turn.
func (tm *timers) fireVisitors(take takeDue, most int, tick *rules.Input, f *flight) (fired int) {
	for ; fired < most; fired++ {
		key, ok := take(tick.At)
		if !ok {
			break
		}
		tm.m.cache.deliver(key, *tick, f)
		e := tm.m.cache.entries[key]
		tm.promote(e)
		tm.m.publisher.expedite(e, FirstTurn)
	}
	return fired
}

// fireOthers fires up to most deadlines, unless the deferrable transitions of earlier ones fill the share.
func (tm *timers) fireOthers(take takeDue, most int, tick *rules.Input, f *flight) (fired int) {
	for ; fired < most && tm.m.publisher.deadlines < tm.share(); fired++ {
		key, ok := take(tick.At)
		if !ok {
			break
		}
		tm.m.cache.deliver(key, *tick, f)
	}
	return fired
}

// awaitedMax bounds the keys whose deadlines queries wait for. A further query has no effect until it is repeated.
const awaitedMax = 256

// hasten moves an entry's deadline to the front, if it is at or before an instant. It does not fire it (rule 42a).
func (tm *timers) hasten(e *entry, upTo int64) {
	if at := e.timer.At(); at <= upTo && tm.awaited.Len() < awaitedMax {
		tm.awaited.Set(string(e.key), at)
	}
}

// fireAwaited fires the deadlines that queries wait for. Like live events, they need no spare work.
func (tm *timers) fireAwaited(tick *rules.Input, f *flight) {
	for tm.awaited.MinValue() <= tick.At {
		key := membership.UserKey(tm.awaited.MinKey())
		tm.awaited.Delete(string(key))
		if tm.takeIfDue(key, tm.m.cache.entries[key], tick.At) {
			tm.m.cache.deliver(key, *tick, f)
			tm.m.publisher.expedite(tm.m.cache.entries[key], FirstTurn)
		}
	}
}

// A live event queues behind the unfinished loads, transitions and evictions of all partitions. So deadlines fire
// only up to a partition's share of deadlineWorkMax of those, and a burst is spread over many ticks.
const (
	deadlineWorkMax  = 256
	deadlineShareMin = 16
	// visitorReserve is the number of transitions that visitors' deadlines may have in flight when background work
	// has used up the share.
	visitorReserve = 8
	// busyTickDelay postpones the tick for overdue deadlines while the share is used up, in milliseconds. The tick
	// is not omitted, because other work may use the share indefinitely.
	busyTickDelay = 100
)

// share returns the partition's share of deadlineWorkMax.
func (tm *timers) share() int { return max(deadlineWorkMax/tm.m.cfg.Partitions, deadlineShareMin) }

// spareWork returns the unused part of the share. Transitions of other causes that may be waiting use none of it.
func (tm *timers) spareWork() int {
	pb := &tm.m.publisher
	transitions := pb.unacked - pb.live - pb.deferrable + pb.deadlines
	return tm.share() - tm.m.cache.loading - tm.m.cache.evicting - transitions
}

// spareForVisitors is spareWork with the visitors' reserve. That ends before their own saves could pause reading.
func (tm *timers) spareForVisitors() int {
	if tm.m.cache.loading+tm.m.cache.evicting >= tm.m.cfg.SavesMax/2 {
		return tm.spareWork()
	}
	pb := &tm.m.publisher
	urgent := pb.unacked - pb.live - pb.deferrable
	return max(tm.spareWork(), visitorReserve-urgent)
}

// budget returns how many deadlines the current message may fire, given the spare work.
func (tm *timers) budget(spare int) int {
	room := tm.m.log.pendingMax() - tm.m.log.pending()
	return max(min(spare, room), deadlinesMin)
}

// tickTimeout is the time, in milliseconds, after which a tick that has not come back through the log is
// appended again.
const tickTimeout = 1000

// appendRetry is the delay, in milliseconds, before retrying a tick, or an erasure's checkpoint, whose write
// is in doubt.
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

// pump appends a tick if a deadline is due by the wall clock, and arms the timer for the next one.
func (tm *timers) pump() {
	if tm.m.phase != running || !tm.m.log.opened || tm.m.backfiller.current.blocks() {
		return
	}
	next := tm.visitors.earliest()
	if tm.lead != nil {
		next = min(next, tm.m.log.read.logTime+leadStep)
	}
	other := tm.others.earliest()
	overdue := min(next, other) <= tm.m.log.read.logTime
	if min(next, other) == membership.Never || (overdue && tm.m.log.paused) {
		return // overdue deadlines wait for capacity, and another tick would fire hardly any
	}
	at := tm.tickTime(next, tm.spareForVisitors())
	if otherAt := tm.tickTime(other, tm.spareWork()); otherAt < at {
		next, at = other, otherAt
	}
	awaited := tm.awaited.MinValue()
	if awaitedAt := tm.tickTime(awaited, awaitedMax); awaitedAt < at {
		next, at = awaited, awaitedAt
	}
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

// tickTime returns when to append the tick for a deadline, by the wall clock.
func (tm *timers) tickTime(deadline int64, spare int) int64 {
	at := max(tm.lead.when(deadline), tm.tickAfter)
	if overdue := deadline <= tm.m.log.read.logTime; overdue && spare <= 0 {
		return max(at, tm.tickAfter+busyTickDelay)
	}
	return at
}

// arm requests a [Clock] at or before an instant.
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

// onTick handles a tick from the log; reading it has already advanced ingestion time. If the server's clock
// stamped it before its deadline, the next tick is delayed by the difference (rule 13).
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

// Ingestion time never goes back, so after a server's clock was briefly ahead it would stand still until the
// clock caught up. Instead, the owner appends ticks that carry a time, which advances at 90% of the clock's
// speed until the two meet. Events keep the age that they had when they were stored ([Occurred]). All of this
// is in the log, so a replay gives the same result.

// LeadMax is the largest lead, in milliseconds, of ingestion time over the server's clock for which ingestion
// time simply stands still.
const LeadMax = 5000

// LogTime returns the ingestion time at a message, given that of the previous one, in Unix milliseconds.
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

// Occurred returns the event time for a message's timestamp. While ingestion time leads by more than
// [LeadMax], it adds the lead, so that the event keeps its age.
func Occurred(timestamp, logTime int64, m *Message) int64 {
	lead := logTime - m.Time/int64(time.Millisecond)
	if timestamp == membership.Never || lead <= LeadMax {
		return timestamp
	}
	return timestamp + lead
}

// leadStep is the interval, in milliseconds, of the ticks that advance a leading ingestion time. An event
// just before such a tick can have its exit this much too early.
const leadStep = 1000

// clockLead is the point from which ticks advance a leading ingestion time.
type clockLead struct {
	wall    int64 // wall clock
	logTime int64 // ingestion time at that instant
}

// trackLead starts or ends a lead after the wall clock was updated.
func (tm *timers) trackLead() {
	switch {
	case tm.m.log.read.logTime-tm.m.now <= LeadMax:
		tm.lead = nil
	case tm.lead == nil || tm.m.log.read.logTime > tm.lead.at(tm.m.now):
		tm.lead = &clockLead{wall: tm.m.now, logTime: tm.m.log.read.logTime}
	}
}

// at converts wall-clock time to ingestion time.
func (l *clockLead) at(wall int64) int64 { return l.logTime + (wall-l.wall)*9/10 }

// when converts ingestion time to wall-clock time. Without a lead they are equal.
func (l *clockLead) when(logTime int64) int64 {
	if l == nil || logTime == membership.Never {
		return logTime
	}
	return l.wall + max(0, logTime-l.logTime)*10/9 + 1
}
