package partition

// undoneBytesMax bounds the size of the messages that are read and not done, as UndoneMax
// bounds their number: one may be as large as the server accepts.
const undoneBytesMax = 64 << 20

// The bounds of the default for UndoneMax, which is a quarter of SessionsMax.
const (
	undoneDefaultMin = 512
	undoneDefaultMax = 8192
)

// deadlinesMin is how many deadlines a message fires even without capacity, so that a
// backlog of events delays deadlines but cannot starve them.
const deadlinesMin = 2

// pendingMax is the amount of pending work at which reading pauses.
func (m *Machine) pendingMax() int {
	if m.cfg.UndoneMax > 0 {
		return m.cfg.UndoneMax
	}
	return min(max(m.cfg.SessionsMax/4, undoneDefaultMin), undoneDefaultMax)
}

// pending counts the work that occupies memory beyond SessionsMax: unfinished messages and
// inputs, unacknowledged transitions, and sessions that wait for their turn to be evicted.
// The last do not count while evictions may all be waiting for another partition's log.
func (m *Machine) pending() int {
	n := m.undone.len + m.held + len(m.backlog.messages) + m.unacked
	if m.giving < m.cfg.SavesMax {
		n += max(0, m.recent.len-m.cfg.SessionsMax)
	}
	return n
}

// deadlineBudget is how many deadlines the current message may fire. The rest stay due, and
// later messages fire them (rule 1).
func (m *Machine) deadlineBudget() int { return max(m.pendingMax()-m.pending(), deadlinesMin) }

// throttle pauses reading while too much is pending, and resumes it.
func (m *Machine) throttle() {
	if m.phase != running {
		return
	}
	load, most := m.pending(), m.pendingMax()
	size := m.undone.bytes + m.backlog.bytes
	switch {
	case !m.paused && (load >= most || size >= undoneBytesMax):
		m.paused = true
		m.emit(Pause{})
	case m.paused && load <= most/2 && size <= undoneBytesMax/2:
		m.paused = false
		m.emit(Resume{})
	}
}
