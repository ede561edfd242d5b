package partition

import "github.com/usher-audiences/usher/rules"

// flight is a message that was read and is not done: one of its inputs is not stepped, or a transition,
// transfer, rejection or sweep that it caused is unfinished.
//
// It is reference-counted. A job that starts work for the message calls hold, and [logReader.release] when
// that work has finished. The reader holds it until all such work has started. At zero the flight leaves the
// list. The position before the first remaining flight is the floor, which the next checkpoint stores.
type flight struct {
	before      logPos // position before this message
	at          logPos // position of this message
	pending     int    // reference count
	transfers   int    // references that are transfers not yet stored
	mayTransfer int    // unstepped inputs that may cause a transfer
	inFlight    bool   // not yet done
	message     Message

	prev, next *flight
}

// flightList holds the flights in log order.
type flightList struct {
	first, last *flight
	unstepped   *flight // no flight before it may still cause a transfer; nil if none may
	len         int
	bytes       int // total payload size
}

func (l *flightList) push(f *flight) {
	f.prev, f.inFlight = l.last, true
	if l.last == nil {
		l.first = f
	} else {
		l.last.next = f
	}
	l.last = f
	if l.unstepped == nil {
		l.unstepped = f
	}
	l.len++
	l.bytes += len(f.message.Payload)
}

func (l *flightList) remove(f *flight) {
	if l.unstepped == f {
		l.unstepped = f.next
	}
	if f.prev == nil {
		l.first = f.next
	} else {
		f.prev.next = f.next
	}
	if f.next == nil {
		l.last = f.prev
	} else {
		f.next.prev = f.prev
	}
	f.prev = nil
	f.next = nil
	f.inFlight = false
	l.len--
	l.bytes -= len(f.message.Payload)
}

// backlog holds the messages that arrived while reading was blocked.
type backlog struct {
	messages []Message
	bytes    int // total payload size
}

func (b *backlog) add(messages ...Message) {
	b.messages = append(b.messages, messages...)
	for i := range messages {
		b.bytes += len(messages[i].Payload)
	}
}

// floor returns the last position up to which every message is done.
func (lr *logReader) floor() logPos {
	if lr.inFlight.first != nil {
		return lr.inFlight.first.before
	}
	return lr.read
}

// doneUpTo reports whether every message up to goal is done, apart from its transfers, which may wait
// indefinitely for another partition's log, and from sweeps: a user gets a change before any later input or query.
func (lr *logReader) doneUpTo(goal uint64) bool {
	for f := lr.inFlight.first; f != nil && f.before.seq < goal; f = f.next {
		if f.pending > f.transfers && !lr.m.upgrader.holds(f) && !f.activated() {
			return false
		}
	}
	return lr.read.seq >= goal
}

// activated reports whether the flight is a rules message whose revision has become active.
func (f *flight) activated() bool { return f.at.revision != f.before.revision }

// hold adds a reference. It does nothing if f is nil or done.
func (f *flight) hold() {
	if f != nil && f.inFlight {
		f.pending++
	}
}

// holdForStep adds the reference of an input that is yet to be stepped.
func (f *flight) holdForStep(kind rules.InputKind) {
	f.hold()
	if mayTransfer(kind) {
		f.mayTransfer++
	}
}

// noteStepped records that such an input can cause no further transfer. The caller still has to release f.
func (f *flight) noteStepped(kind rules.InputKind) {
	if mayTransfer(kind) {
		f.mayTransfer--
	}
}

// release drops a reference, and removes f from the list when none is left.
func (lr *logReader) release(f *flight) {
	if f == nil || !f.inFlight {
		return
	}
	f.pending--
	if f.pending > 0 {
		return
	}
	lr.inFlight.remove(f)
	if f.message.Kind == EventMessage {
		lr.spareFlight = f
	}
}

// newFlight returns memory for a flight. That of an event is reused, because whatever refers to it also holds
// it. Rule changes and markers are referred to after they are done.
func (lr *logReader) newFlight() *flight {
	f := lr.spareFlight
	if f == nil {
		return new(flight)
	}
	lr.spareFlight = nil
	return f
}

// steppedUpTo returns the last sequence up to which no message can cause another transfer. It passes each
// flight only once, since thousands may be waiting for their transfers.
func (lr *logReader) steppedUpTo() uint64 {
	for l := &lr.inFlight; l.unstepped != nil; l.unstepped = l.unstepped.next {
		if l.unstepped.mayTransfer > 0 {
			return l.unstepped.before.seq
		}
	}
	return lr.read.seq
}

// pendingBytesMax bounds the size of the messages that are read and not done, as UndoneMax
// bounds their number: one may be as large as the server accepts.
const pendingBytesMax = 64 << 20

// The bounds of the default for UndoneMax, which is a quarter of SessionsMax.
const (
	pendingDefaultMin = 512
	pendingDefaultMax = 8192
)

// deadlinesMin is how many deadlines a message fires even without capacity, so that a
// backlog of events delays deadlines but cannot starve them. Visitors come first, and the others also
// wait while their own deferrable transitions fill the share.
const deadlinesMin = 2

// pendingMax is the amount of pending work at which reading pauses.
func (lr *logReader) pendingMax() int {
	if lr.m.cfg.UndoneMax > 0 {
		return lr.m.cfg.UndoneMax
	}
	return min(max(lr.m.cfg.SessionsMax/4, pendingDefaultMin), pendingDefaultMax)
}

// pending counts the work that occupies memory beyond SessionsMax: unfinished messages and
// inputs, unacknowledged transitions, and users that wait for their turn to be evicted.
// The last do not count while evictions may all be waiting for another partition's log.
func (lr *logReader) pending() int {
	n := lr.inFlight.len + lr.m.cache.held + len(lr.backlog.messages) + lr.m.unacknowledged()
	if lr.m.merger.unstored < lr.m.cfg.SavesMax {
		n += lr.m.cache.excess()
	}
	return n
}

// throttle pauses reading while too much is pending, and resumes it.
func (lr *logReader) throttle() {
	if lr.m.phase != running {
		return
	}
	load, most := lr.pending(), lr.pendingMax()
	size := lr.inFlight.bytes + lr.backlog.bytes
	switch {
	case !lr.paused && (load >= most || size >= pendingBytesMax):
		lr.paused = true
		lr.m.emit(Pause{})
	case lr.paused && load <= most/2 && size <= pendingBytesMax/2:
		lr.paused = false
		lr.m.emit(Resume{})
	}
}
