package address

import "github.com/usher-audiences/usher/bus/subject"

// Any node serves these requests. It derives the keys, so a client needs no secret.
const (
	// SubjectChange takes a [ChangeRequest]. The response is empty, and follows once the logs have stored the change:
	// no later attempt to send misses it.
	SubjectChange = subject.AdminPrefix + "addresses.change"
	// SubjectRead takes a [ReadRequest].
	SubjectRead = subject.AdminPrefix + "addresses.read"

	// BatchMax bounds the addresses of a request.
	BatchMax = 1000
)

// ChangeRequest applies one change to some [Canonical] addresses. An opt-out's time that is 0 or in the future means now.
type ChangeRequest struct {
	Addresses []string `json:"addresses"`
	Change    Change   `json:"change"`
	// OptOutTimes replaces the times of the change's opt-outs, for the addresses that it has.
	OptOutTimes map[string]int64 `json:"optOutTimes,omitempty"`
}

// ChangeAt returns the change of one address, with each opt-out dated no later than now.
func (r *ChangeRequest) ChangeAt(canonical string, now int64) *Change {
	change := r.Change
	change.OptOuts = make(map[string]int64, len(r.Change.OptOuts))
	for consent, at := range r.Change.OptOuts { // the order does not matter
		if own, has := r.OptOutTimes[canonical]; has {
			at = own
		}
		if at <= 0 || at > now {
			at = now
		}
		change.OptOuts[consent] = at
	}
	return &change
}

// ReadRequest asks for the records of some [Canonical] addresses, after every message that is in their logs.
type ReadRequest struct {
	Addresses []string `json:"addresses"`
}

// ReadResponse has a status for each address of a [ReadRequest], in its order.
type ReadResponse struct {
	Records []Status `json:"records"`
}

// Status is an address's record with the use of its limits.
type Status struct {
	Record
	// Slots counts the messages that count towards a limit, by channel.
	Slots map[string]int `json:"slots,omitempty"`
	// HasSlot says that one of them is the message for which a sender asks.
	HasSlot bool `json:"hasSlot,omitempty"`
}
