package session

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/membership"
)

// fireDeadlines advances time to the input's ingestion time, with one evaluation at each deadline.
func (st *step) fireDeadlines() {
	s := st.s
	fired := s.at // the latest instant that was evaluated
	next := s.next
	for {
		// A deadline is after the last applied input, unless Config.Idle was shortened since. It is then due
		// at once.
		at := max(next, s.at+1)
		if expiry := s.anonymousExpiry(fired, min(at, st.in.At)); expiry != membership.Never {
			st.expire(expiry)
			return
		}
		if at > st.in.At {
			return
		}
		if at <= fired {
			panic(fmt.Sprintf("session %q: the deadline %d did not pass at %d", s.key, at, fired))
		}
		st.fireDeadline(at)
		fired = at
		next = st.deadline()
	}
}

// fireDeadline evaluates the user at a deadline.
func (st *step) fireDeadline(at int64) {
	st.ev.At(at)
	e := evaluation{at: at}
	if sessionEnded := st.ev.Expire(); sessionEnded {
		e.cause = membership.CauseSessionEnd
		e.sessionID = st.s.state.LatestSessionID()
	}
	awaitsUpgrade := st.revised != 0 && at >= st.revised // see [Session.firstRevised]
	waitIsOver := st.s.wait != nil && st.s.wait.until <= at
	switch {
	case awaitsUpgrade:
		st.emit(&e, st.ev.Defer(st.in.At+1))
	case waitIsOver:
		st.resume(e)
	default:
		st.evaluate(e)
	}
}
