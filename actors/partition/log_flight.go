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
	before  mark // the place in the log before this message
	at      mark // its own
	pending int  // what it waits for
	given   int  // of it, transfers that are not yet stored
	gives   int  // inputs not yet stepped that may give something to other keys
	listed  bool // it is not done
	message Message

	prev, next *flight
}

// flightList holds the flights in log order.
type flightList struct {
	first, last *flight
	len         int
	bytes       int // of their messages
}

func (l *flightList) push(f *flight) {
	f.prev, f.listed = l.last, true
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
	f.prev, f.next, f.listed = nil, nil, false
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
func (m *Machine) floor() mark {
	if m.undone.first != nil {
		return m.undone.first.before
	}
	return m.read
}

// caughtUp reports whether everything up to a place in the log is done but for transfers,
// which may wait for another partition's log however long.
func (m *Machine) caughtUp(goal uint64) bool {
	for f := m.undone.first; f != nil && f.before.seq < goal; f = f.next {
		if f.pending > f.given {
			return false
		}
	}
	return m.read.seq >= goal
}

// hold counts one more thing that f waits for. A nil flight, or one that is
// done, waits for nothing.
func (f *flight) hold() {
	if f != nil && f.listed {
		f.pending++
	}
}

// release counts one thing less, and takes f out once it is done.
func (m *Machine) release(f *flight) {
	if f == nil || !f.listed {
		return
	}
	f.pending--
	if f.pending == 0 {
		m.undone.remove(f)
	}
}
