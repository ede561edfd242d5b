package session

import "github.com/usher-audiences/usher/rules"

// lastLink returns the key's latest link, or the zero value. Read it before a message with a user id drops the
// public ones: a server that knows only a message's key may send that as a user id.
func (s *Session) lastLink() rules.Link {
	if s.linked == nil || len(s.linked.known) == 0 {
		return rules.Link{}
	}
	return s.linked.known[len(s.linked.known)-1]
}

// forwardWithdrawals sends the withdrawals among a server's traits, which the key has just merged, along a link.
func (st *step) forwardWithdrawals(l rules.Link, traits map[string]any, public bool) {
	if l.User == "" || public {
		return
	}
	l.Public = false // a withdrawal counts from any source, so the user has nothing to distrust or to set aside
	outgoing, _ := route{}.extend(st.s.key, l)
	for _, history := range st.ev.ForwardedWithdrawals(traits, l.At, st.in.Seq, st.in.Partition) {
		st.sendHistory(history, l, outgoing, nil, nil, true)
	}
}
