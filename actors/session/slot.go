package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// A channel's limit is decided in the recipient's log, which orders the reservations of all senders. Slots follow a
// key's history at an identity merge, so a sender reads one key. They are no activity, and change no membership.

// applySlots grants, renews or releases the slots of a transfer, and drops those that have expired.
func (st *step) applySlots(t *rules.Transfer) {
	s := st.s
	if len(t.Slots) == 0 { // a backfill decodes only the head
		return
	}
	incoming := route{t.Link.Rank, append(slices.Clip(t.Passed), t.From)}
	if l, outgoing, follows := s.links().follow(s.key, t.Link.At, incoming); follows && t.From != "" {
		st.passSlots(t.Slots, l, outgoing)
		return
	}
	o := s.owning()
	o.slots = slices.Clone(o.slots)
	for _, slot := range t.Slots {
		used, held := s.usage(slot.Channel, slot.Message, st.in.At)
		o.slots = slices.DeleteFunc(o.slots, func(old rules.Slot) bool {
			sameSlot := old.Channel == slot.Channel && old.Message == slot.Message
			return old.Until <= st.in.At || sameSlot
		})
		if slot.Until > st.in.At && (held || used < t.Limit) {
			o.slots = append(o.slots, slot)
		}
		s.ownership = &o
	}
}

// usage counts the slots of a channel at an instant, and reports whether a message has one of them.
func (s *Session) usage(channel, message string, now int64) (used int, held bool) {
	for _, slot := range s.owning().slots {
		if slot.Channel == channel && slot.Until > now {
			used++
			held = held || slot.Message == message
		}
	}
	return used, held
}

// slotMessages returns the messages that have a slot of a channel at an instant.
func (s *Session) slotMessages(channel string, now int64) (messages []string) {
	for _, slot := range s.owning().slots {
		if slot.Channel == channel && slot.Until > now {
			messages = append(messages, slot.Message)
		}
	}
	return messages
}

// handOverSlots moves all of the key's slots to the user who gets its history. Their times do not matter, because a
// message that was sent while the link was on its way has reached the same person.
func (st *step) handOverSlots(l rules.Link, outgoing route) {
	if len(st.s.owning().slots) == 0 {
		return
	}
	o := st.s.owning()
	st.passSlots(o.slots, l, outgoing)
	o.slots = nil
	st.s.ownership = &o
}

// passSlots prepares the step's last transfer. A replay has no slots, and must give the others the same positions.
func (st *step) passSlots(slots []rules.Slot, l rules.Link, outgoing route) {
	st.passedSlots = &rules.Transfer{
		Kind: rules.SlotTransfer, To: l.User, From: st.s.key, Link: l, Passed: outgoing.passed[:len(outgoing.passed)-1],
		Slots: slots, Limit: audience.CapCountMax,
	}
}
