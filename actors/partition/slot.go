package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// EncodeReservation returns the transfer message that asks for a slot within a limit. It may be stored more than
// once. seen is the ingestion time of the state that the sender has read: a later erasure drops the message.
func EncodeReservation(key membership.UserKey, seen int64, slot rules.Slot, limit int) []byte {
	return EncodeRepeatable(&rules.Transfer{Kind: rules.SlotTransfer, To: key, Link: rules.Link{At: seen}, Slots: []rules.Slot{slot}, Limit: limit})
}

// EncodeRepeatable returns the message of a transfer that no step has sent. It is not deduplicated.
func EncodeRepeatable(t *rules.Transfer) []byte {
	return EncodeTransfer(&Transfer{Position: membership.Position{At: recallMark}, Payload: new(rules.RuleSet).AppendTransfer(nil, t)})
}
