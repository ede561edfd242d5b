package partition

// flight is one message that was read and is not done: some session has not
// stepped it yet, or a transition, a rejection or a sweep that it caused is
// not acknowledged.
//
// It counts what it waits for. Whoever begins something for the message holds
// the flight (hold), and releases it when that is stepped or acknowledged
// (release); the reader itself holds it until all of that has begun.
// At 0 it leaves the list. The first of those left says how far everything is
// done: its before is the floor, and so the next checkpoint.
type flight struct {
	before      logPos // the place in the log before this message
	at          logPos // its own
	pending     int    // what it waits for
	transfers   int    // of it, transfers that are not yet stored
	mayTransfer int    // inputs not yet stepped that may give something to other keys
	inFlight    bool   // it is not done
	message     Message

	prev, next *flight
}

// flightList holds the flights in log order.
type flightList struct {
	first, last *flight
	len         int
	bytes       int // of their messages
}

func (l *flightList) push(f *flight) {
	f.prev, f.inFlight = l.last, true
	if l.last == nil {
		l.first = f
	} else {
		l.last.next = f
	}
	l.last = f
	l.len++
	l.bytes += len(f.message.Payload)
}

func (l *flightList) remove(f *flight) {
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
	f.prev, f.next, f.inFlight = nil, nil, false
	l.len--
	l.bytes -= len(f.message.Payload)
}

// backlog is messages that were read and cannot be taken yet.
type backlog struct {
	messages []Message
	bytes    int // of them
}

func (b *backlog) add(messages ...Message) {
	b.messages = append(b.messages, messages...)
	for i := range messages {
		b.bytes += len(messages[i].Payload)
	}
}

// floor is the last place in the log at and below which everything is done.
func (lr *logReader) floor() logPos {
	if lr.inFlight.first != nil {
		return lr.inFlight.first.before
	}
	return lr.read
}

// doneUpTo reports whether everything up to a place in the log is done but for transfers,
// which may wait for another partition's log however long.
func (lr *logReader) doneUpTo(goal uint64) bool {
	for f := lr.inFlight.first; f != nil && f.before.seq < goal; f = f.next {
		if f.pending > f.transfers {
			return false
		}
	}
	return lr.read.seq >= goal
}

// hold counts one more thing that f waits for. A nil flight, or one that is
// done, waits for nothing.
func (f *flight) hold() {
	if f != nil && f.inFlight {
		f.pending++
	}
}

// release counts one thing less, and takes f out once it is done.
func (lr *logReader) release(f *flight) {
	if f == nil || !f.inFlight {
		return
	}
	f.pending--
	if f.pending == 0 {
		lr.inFlight.remove(f)
	}
}

// steppedUpTo returns the last message at and before which none waits to be stepped
// that can give something.
func (lr *logReader) steppedUpTo() uint64 {
	for f := lr.inFlight.first; f != nil; f = f.next {
		if f.mayTransfer > 0 {
			return f.before.seq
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
// backlog of events delays deadlines but cannot starve them.
const deadlinesMin = 2

// pendingMax is the amount of pending work at which reading pauses.
func (lr *logReader) pendingMax() int {
	if lr.m.cfg.UndoneMax > 0 {
		return lr.m.cfg.UndoneMax
	}
	return min(max(lr.m.cfg.SessionsMax/4, pendingDefaultMin), pendingDefaultMax)
}

// pending counts the work that occupies memory beyond SessionsMax: unfinished messages and
// inputs, unacknowledged transitions, and sessions that wait for their turn to be evicted.
// The last do not count while evictions may all be waiting for another partition's log.
func (lr *logReader) pending() int {
	n := lr.inFlight.len + lr.m.cache.held + len(lr.backlog.messages) + lr.m.unacknowledged()
	if lr.m.merger.unstored < lr.m.cfg.SavesMax {
		n += max(0, lr.m.cache.lru.len-lr.m.cfg.SessionsMax)
	}
	return n
}

// deadlineBudget is how many deadlines the current message may fire. The rest stay due, and
// later messages fire them (rule 1).
func (lr *logReader) deadlineBudget() int { return max(lr.pendingMax()-lr.pending(), deadlinesMin) }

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
