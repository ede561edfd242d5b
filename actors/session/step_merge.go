package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// These are the parts of a step that only identity merges, imports, entities and channels need.

// prepareMerges notes what an event says about the user's identity, before it is counted. It returns the other
// ids that the event merges.
func (st *step) prepareMerges(e *rules.Event, eventTime int64) (others []membership.UserKey) {
	others = st.awaitMerges(e, eventTime)
	if e.UserID != "" {
		st.s.dropPublicLinks()
		st.s.noteAlias(e, others, eventTime)
		st.forwardRenamed(eventTime, st.in.At)
	} else if e.SetsTraits() {
		st.noteGuestTraits(e.Traits, e.Public, e.Verified)
	}
	return others
}

// forwardLateEvent sends an event to the user into whom the key was merged, if it happened before that merge. It
// reports whether it did. The rejection may also be that of an event that an import has already counted.
func (st *step) forwardLateEvent(
	e *rules.Event, others []membership.UserKey, eventTime int64,
) (forwarded bool, rejection *membership.Rejection) {
	countsAt, original, rejection := st.findImported(e)
	if rejection != nil {
		return false, rejection
	}
	count := func() { _, rejection = st.countEvent(e, eventTime) }
	if !st.forwardLate(countsAt, e.RetryID(), original, count) {
		return false, nil
	}
	st.sendLinks(e, others, eventTime) // the other id's history is forwarded along the same link
	return true, rejection
}

// sendClosingTransfers sends the transfers that follow from the step as a whole. traits and hadMerges are from
// before the input.
func (st *step) sendClosingTransfers(traits rules.Traits, hadMerges bool) {
	st.forwardOwned()
	if st.passedSlots != nil {
		st.send(st.passedSlots)
	}
	st.updateAddresses(traits, hadMerges)
}
