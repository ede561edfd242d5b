package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// importEvents applies an import message. Like late events, those from before a sign-in follow
// its link. A backfill takes none: the message was planned for other conditions.
func (st *step) importEvents(e *rules.Event) *membership.Rejection {
	s, rest := st.s, linkRef{} // the wait for the import's next message
	if e.UserID != "" {
		s.isUsers()
		s.see(e.UserID, "")
	}
	if s.replayed {
		return nil
	}
	st.importing = true
	if e.Import.More {
		st.await(rest)
		s.wait.until = st.in.At + mergeTimeout // await has just copied it
	} else {
		st.arrived(rest)
	}
	im := st.ev.Import(e.Import, s.imported)
	st.passOnImported(im)
	newest, own := im.Next()
	for at, ok := im.Next(); ok; at, ok = im.Next() {
		newest = at
		im.Count()
	}
	var rejection *membership.Rejection
	if s.imported, rejection = im.End(); rejection != nil {
		return rejection
	}
	if own {
		if e.UserID != "" {
			st.forward(newest, st.in.At)
		}
		s.see(e.UserID, e.AnonymousID)
		st.ev.Greet()
	}
	st.evaluate(st.onMessage(membership.CauseImport))
	if !e.Import.More {
		st.answered(rest)
	}
	return nil
}

// passOnImported gives each user that the key signed in as the events up to that sign-in.
// Events from before the oldest link that the key remembers are dropped.
func (st *step) passOnImported(im *rules.Importer) {
	ls := st.s.links()
	for first, ok := im.Next(); ok; first, ok = im.Next() {
		l, way, signedIn := ls.along(st.s.key, first, route{})
		if !signedIn && !ls.forgot(first) {
			return
		}
		until := l.At
		if !signedIn {
			until = ls.since
		}
		past := st.ev.Alone(func() {
			for at, ok := im.Next(); ok && at <= until; at, ok = im.Next() {
				im.Count()
			}
		})
		if signedIn {
			st.passOn(past, l, way, nil, true)
		}
	}
}
