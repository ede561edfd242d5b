package rules

import "github.com/usher-audiences/usher/rules/membership"

// Deadline returns the next instant at which time alone may change something.
func (e *Evaluator) Deadline() int64 { return e.state.Deadline(e.set, e.idle, e.now) }

// Expire fires the deadlines that are due: it touches their conditions, and queues their decisions. It reports
// whether a session ended.
func (e *Evaluator) Expire() (ended bool) {
	st := e.state
	e.expiring = true
	if e.sessionEndsNow() {
		e.sessionEnded = true
		e.touchScoped()
		e.markEnded()
	}
	for i := range st.records {
		if st.records[i].next <= e.now {
			e.touch(st.records[i].cond)
		}
	}
	e.set.sessionIndex.pass(e)
	for i := range st.members {
		if st.members[i].wake <= e.now {
			e.mark(st.members[i].decision)
		}
	}
	return e.sessionEnded
}

// sessionEndsNow reports whether the latest session times out at the current instant.
func (e *Evaluator) sessionEndsNow() bool {
	sessions := e.state.sessions
	return len(sessions) > 0 && later(sessions[len(sessions)-1].last, e.idle) == e.now
}

// sessionEnd returns when the open session ends, or Never if none is open.
func (e *Evaluator) sessionEnd() int64 {
	if v := e.openSession(); v != nil {
		return later(v.last, e.idle)
	}
	return membership.Never
}

// markEnded queues the user's audiences that have on_session_end: exit.
func (e *Evaluator) markEnded() {
	for i := range e.state.members {
		if rec := &e.state.members[i]; (rec.member || rec.bySchedule) && e.set.decisions[rec.decision].exitsWithSession() {
			e.mark(rec.decision)
		}
	}
}

// touchScoped touches the conditions that depend on the open session.
func (e *Evaluator) touchScoped() {
	for i := range e.state.records {
		if c := e.state.records[i].cond; e.set.conds[c].scoped {
			e.touch(c)
		}
	}
	e.touchAll(e.set.sessionIndex.all)
}
