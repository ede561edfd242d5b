package session

import (
	"maps"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// An e-mail address or phone number is one more key, which holds what concerns every id with that address: its record
// of refusals, and slots (rule 31). Only transfers reach it. It never has an event or a trait, so it joins no audience.

// applyToAddress applies a transfer to an address's key.
func (st *step) applyToAddress(t *rules.Transfer) *membership.Rejection {
	s := st.s
	s.lastMessageAt = st.in.At
	s.ownership = new(s.owning()) // a snapshot with a record has one
	if t.Kind != rules.AddressTransfer {
		st.applySlots(t)
		return nil
	}
	change, err := address.ChangeOf(t)
	if err != nil {
		return &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "change of an address: " + err.Error()}
	}
	record := s.addressRecord().With(change, st.in.At)
	s.record = nil
	if !record.Empty() {
		s.record = &record
	}
	return nil
}

func (s *Session) addressRecord() address.Record {
	if s.record == nil {
		return address.Record{}
	}
	return *s.record
}

// addressRetentionStart is [Session.RetentionStart] for an address, which expires as soon as it is empty.
func (s *Session) addressRetentionStart() int64 {
	if s.record != nil {
		return membership.Never
	}
	emptyFrom := s.lastMessageAt
	for _, slot := range s.owning().slots {
		emptyFrom = max(emptyFrom, slot.Until)
	}
	return emptyFrom - int64(s.retention)
}

// AddressStatus returns what an address's key holds as of now. The result shares no memory with the state.
func (s *Session) AddressStatus(now int64, channel, message string) address.Status {
	status := address.Status{Record: s.addressRecord(), Slots: map[string]int{}}
	status.OptOuts, status.Lists = maps.Clone(status.OptOuts), maps.Clone(status.Lists)
	now = max(now, s.at)
	for _, slot := range s.owning().slots {
		if slot.Until > now {
			status.Slots[slot.Channel]++
		}
	}
	_, status.HasSlot = s.usage(channel, message, now)
	return status
}
