package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A key whose wait times out is evaluated without the other id's history, so its memberships may be wrong. It
// remembers the overdue links until their responses arrive. No decision reads them: they only tell a trigger to wait.
//
// A key with overdue links marks the histories and responses that it sends, because it may forward more. The
// recipient's link is then overdue too, until an unmarked history follows it. So the last key of a chain knows,
// wherever the wait timed out.
//
// A link can stay overdue for good, as when its id was erased. The reader must therefore not wait for the response,
// but for the partitions that would send it.

// overdue is a key's set of links along which history may still arrive, although the key no longer waits for it.
type overdue struct {
	refs  []linkRef
	since int64 // the ingestion time at which the latest was added; 0 without any
}

// giveUp makes an awaited link overdue. From level 24, other links to the same id stay overdue, because the order of
// waiting is not that of the responses: a partial history makes a key wait for an old link again, after a newer one.
func (st *step) giveUp(ref linkRef, at int64) {
	if ref.key == "" { // an import's next message
		return
	}
	refs := st.s.links().overdue.refs
	if !st.s.set.Level().KeepsOverdueLinks() {
		sameID := func(other linkRef) bool { return other.key == ref.key }
		refs = slices.DeleteFunc(slices.Clone(refs), sameID)
	}
	st.s.setOverdue(st.s.withOverdue(refs, ref), at)
}

// withOverdue adds a link to a set of overdue links. A full set drops the oldest link that has a successor to the
// same id, so that many links to one id do not displace the only link to another.
func (s *Session) withOverdue(refs []linkRef, ref linkRef) []linkRef {
	overflows := len(refs) == linksMax && !slices.Contains(refs, ref)
	if !overflows || !s.set.Level().KeepsOverdueLinks() {
		return withRef(refs, ref)
	}
	for i, old := range refs {
		sameID := func(other linkRef) bool { return other.key == old.key }
		if sameID(ref) || slices.ContainsFunc(refs[i+1:], sameID) {
			return withRef(slices.Concat(refs[:i], refs[i+1:]), ref)
		}
	}
	return withRef(refs, ref)
}

// trackOverdue updates the overdue links by a history or response. It must precede the forwarding of that history.
func (st *step) trackOverdue(t *rules.Transfer) {
	if st.s.inBackfill {
		return
	}
	from, o := linkRef{t.From, t.Link.At}, st.s.links().overdue
	switch i := slices.Index(o.refs, from); {
	case t.Overdue:
		st.s.setOverdue(st.s.withOverdue(o.refs, from), st.in.At)
	case i >= 0 && !isPartialHistory(t):
		st.s.setOverdue(slices.Delete(slices.Clone(o.refs), i, i+1), o.since)
	}
}

func (s *Session) setOverdue(refs []linkRef, since int64) {
	ls := s.links()
	ls.overdue = overdue{}
	if len(refs) > 0 {
		ls.overdue = overdue{refs, since}
	}
	s.linked = &ls
}

// marksOverdue reports whether a transfer must say that the key has overdue links. Those to its recipient do not
// count, or the two would keep each other's links overdue.
func (s *Session) marksOverdue(t *rules.Transfer) bool {
	if !isHistory(t) && !isEmptyResponse(t) {
		return false
	}
	return slices.ContainsFunc(s.links().overdue.refs, func(ref linkRef) bool { return ref.key != t.To })
}

func (o *overdue) write(w *rules.SnapshotWriter) {
	w.List(1 + 2*len(o.refs))
	w.Int(o.since)
	for _, ref := range o.refs {
		w.Text(string(ref.key))
		w.Int(ref.at)
	}
}

func (o *overdue) read(r *rules.SnapshotReader) {
	n := r.List()
	if n%2 != 1 || n/2 > linksMax {
		r.Fail("overdue links of %d fields", n)
		return
	}
	o.since = r.Int()
	for range n / 2 {
		o.refs = append(o.refs, linkRef{membership.UserKey(r.Text()), r.Int()})
	}
}
