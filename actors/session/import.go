package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// importEvents applies an import message. Like late events, those from before an identity merge follow its
// link. A backfill skips imports, because they were planned for other conditions.
func (st *step) importEvents(e *rules.Event) *membership.Rejection {
	s, rest := st.s, linkRef{} // the wait for the import's next message
	if e.UserID != "" {
		s.dropPublicLinks()
		s.recordIDs(e.UserID, "")
	}
	if s.inBackfill {
		return nil
	}
	st.beginImport()
	st.endStandingLink()
	if e.Import.More {
		st.await(rest)
		s.wait.until = st.in.At + rules.MergeTimeout // await has just copied it
	} else {
		st.stopAwaiting(rest)
	}
	im := st.ev.Import(e.Import)
	histories := st.countLinked(im)
	newest, own := im.Next()
	for at, ok := im.Next(); ok; at, ok = im.Next() {
		newest = at
		im.Count()
	}
	if rejection := im.End(); rejection != nil {
		return rejection
	}
	for _, p := range histories {
		st.sendHistory(p.state, p.link, p.route, nil, st.ev.Ledger().Between(p.first-1, p.last), true)
	}
	if own {
		if e.UserID != "" {
			st.forwardRenamed(newest, st.in.At)
		}
		s.recordIDs(e.UserID, e.AnonymousID)
		st.ev.InitKey()
	}
	st.evaluate(st.onMessage(membership.CauseImport))
	if !e.Import.More {
		st.applyResponse(rest)
	}
	return nil
}

// beginImport attributes the input's transitions, also the delayed ones, to an import.
func (st *step) beginImport() {
	st.importing = true
	st.ev.SetWaitCause(rules.ImportWait)
}

// importedHistory is the events of an import message that belong to a link's user.
type importedHistory struct {
	state       *rules.State
	link        rules.Link
	route       route
	first, last int64 // event times
}

// countLinked counts the imported events that each of the key's links covers, separately from the key's
// own. Events from before the oldest remembered link are dropped.
func (st *step) countLinked(im *rules.Importer) (histories []importedHistory) {
	ls := st.s.links()
	for first, ok := im.Next(); ok; first, ok = im.Next() {
		l, outgoing, merged := ls.follow(st.s.key, first, route{})
		if !merged && !ls.dropped(first) {
			break
		}
		until, last := l.At, first
		if !merged {
			until = ls.droppedUntil
		}
		history := st.ev.OnEmptyState(func() {
			for at, ok := im.Next(); ok && at <= until; at, ok = im.Next() {
				last = at
				im.Count()
			}
		})
		if merged {
			histories = append(histories, importedHistory{history, l, outgoing, first, last})
		}
	}
	return histories
}

// findImported is [rules.Evaluator.FindImported]. A call that sets traits or merges ids is never
// refused, but only listed.
func (st *step) findImported(e *rules.Event) (at int64, original *rules.ImportLedger, refused *membership.Rejection) {
	id := uint64(0)
	if e.MessageID != "" && st.s.imported != nil {
		id = hashID(e.MessageID)
	}
	at, original, refused = st.ev.FindImported(e, id)
	if refused != nil && (e.Call == audience.Identify || e.Call == audience.Alias) {
		st.rejected, refused = refused, nil
	}
	return at, original, refused
}
