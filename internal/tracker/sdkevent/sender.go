package sdkevent

import "bytes"

// Sender returns a text that stands for the ids which all events of the batch have. It is empty if the events
// differ in an id, or have none.
func (b *Batch) Sender() string {
	if len(b.Events) == 0 {
		return ""
	}
	first := &b.Events[0]
	for i := range b.Events {
		if e := &b.Events[i]; !bytes.Equal(e.userID, first.userID) || !bytes.Equal(e.anonymousID, first.anonymousID) {
			return ""
		}
	}
	return string(first.userID) + string(first.anonymousID)
}
