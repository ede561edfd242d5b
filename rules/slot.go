package rules

// Slot is a message that counts towards a person's limit on a channel.
type Slot struct {
	Channel string
	Message string // the same in every attempt
	Until   int64  // when it stops counting, Unix milliseconds
}

// slotFields is the number of encoded fields of a [Slot].
const slotFields = 3

// WriteSlots writes a list of slots.
func WriteSlots(w *SnapshotWriter, slots []Slot) {
	w.List(slotFields * len(slots))
	for _, s := range slots {
		w.Text(s.Channel)
		w.Text(s.Message)
		w.Int(s.Until)
	}
}

// ReadSlots reads what [WriteSlots] wrote.
func ReadSlots(r *SnapshotReader) (slots []Slot) {
	for range r.List() / slotFields {
		slots = append(slots, Slot{r.Text(), r.Text(), r.Int()})
	}
	return slots
}
