package session

import (
	"cmp"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Output is the result of one step.
type Output struct {
	// Transitions are in position order. The caller may retain them.
	Transitions []membership.Transition
	// HeldOut are the transitions of audiences from which the user is held out. They have no
	// data and take no place in the order of positions. They must not be stored or delivered.
	HeldOut []membership.Transition
	// Transfers must be appended to their recipients' logs, in this order.
	Transfers []rules.EncodedTransfer
	// Left describes the part of the input that was rejected, such as data beyond a limit or a refused merge.
	// The rest was applied. It is nil if everything was.
	Left      *membership.Rejection
	Order     int   // of the next transition at the message's position, for a transfer that follows
	Next      int64 // next deadline, membership.Never if none
	Skipped   bool  // the input was at or before the applied position; nothing changed
	Duplicate bool  // the event's messageId or dedupId was seen before, so only time passed
	Anew      bool  // the state began empty: the key was unknown or had expired; set only with a retention
	Expired   int64 // when an anonymous visitor expired before the input; 0 if none did
	Uncopied  int   // entities that got no copy of the event, because it lacks their id
	Erase     bool  // the key is an entity whose owner was erased, and must be erased too
	// Ignored describes the trait values that their source may not set, or is nil. The input was valid.
	Ignored *membership.Rejection
}

// Scratch is reusable memory for a step's transitions, for callers that do not retain them. The zero value is
// ready to use.
type Scratch struct {
	transitions []membership.Transition
	reasons     []membership.Reason
}

// report fills in the result of a step that has succeeded.
func (st *step) report(out *Output) {
	out.Transitions = st.out
	out.HeldOut = st.heldOut
	out.Transfers = st.transfers
	out.Left = cmp.Or(st.rejected, st.refused)
	out.Order = st.order
	out.Next = st.s.next
	out.Duplicate = st.duplicate
	out.Anew = st.wasReset
	out.Expired = st.expired
	out.Uncopied = st.uncopied
	out.Erase = st.s.erasing()
	out.Ignored = st.ev.Ignored()
}
