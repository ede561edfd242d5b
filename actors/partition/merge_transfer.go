package partition

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Transfer is a log message that carries a link or history from one key to another, in the same or another
// partition. Sender and Position identify it, so every owner that steps the causing message writes the same
// transfer.
type Transfer struct {
	Sender   int // the partition whose owner wrote it
	Position membership.Position
	Payload  []byte // see [rules.RuleSet.DecodeTransfer]
}

// AppendTransfer appends a transfer to the log of partition To, retrying until it is stored:
// [TransferStored]. The driver first appends any revisions up to Revision that the log lacks, with the
// retention Keep (rule 22).
type AppendTransfer struct {
	To       int
	Transfer Transfer
	Revision uint64
	Keep     audience.Millis
	// Following are further transfers to the same log. The driver may store any number of them, but none
	// unless all before it are stored.
	Following []Transfer
}

// TransferStored answers [AppendTransfer].
type TransferStored struct {
	To        int
	Position  membership.Position // of the first transfer
	Following int                 // how many of the following ones are stored too
}

func (TransferStored) isInput()  {}
func (AppendTransfer) isEffect() {}

// envelopeMax bounds the bytes that a transfer message has beside its payload.
const envelopeMax = 42

// EncodeTransfer writes the payload of a transfer message, as MessagePack.
func EncodeTransfer(t *Transfer) []byte {
	w := rules.NewSnapshotWriter(make([]byte, 0, envelopeMax+len(t.Payload)))
	w.List(5)
	w.Int(int64(t.Sender))
	writePosition(w, t.Position)
	w.Binary(t.Payload)
	return w.Bytes()
}

// DecodeTransfer reads the payload of a transfer message. The error is a
// *[membership.Rejection].
func DecodeTransfer(payload []byte) (*Transfer, error) {
	r := rules.NewSnapshotReader(payload)
	r.Fields(5)
	t := &Transfer{Sender: int(r.Int()), Position: readPosition(r), Payload: slices.Clone(r.Binary())}
	if r.Err() != nil {
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "transfer: " + problemOf(r)}
	}
	return t, nil
}

// decode decodes the payload for a user under a rule set.
func (t *Transfer) decode(set *rules.RuleSet) (*rules.Transfer, error) {
	given, err := set.DecodeTransfer(t.Payload)
	if err == nil {
		given.Recalled = t.Recalled() > 0
	}
	return given, err
}

// GivenTo returns the recipient of a transfer message, or "" if the payload is undecodable.
func GivenTo(payload []byte) membership.UserKey {
	t, err := DecodeTransfer(payload)
	if err != nil {
		return ""
	}
	given, err := rules.DecodeHead(t.Payload)
	if err != nil {
		return ""
	}
	return given.To
}

// Taken is the position of the last transfer accepted from a sender.
type Taken struct {
	Sender   int
	Position membership.Position
}

// acceptedSet holds one [Taken] per sender, sorted.
type acceptedSet []Taken

// put sets the last position of a sender.
func (ts *acceptedSet) put(t Taken) {
	i, known := ts.search(t.Sender)
	if !known {
		*ts = slices.Insert(*ts, i, t)
	}
	(*ts)[i] = t
}

func (ts acceptedSet) search(sender int) (int, bool) {
	return slices.BinarySearchFunc(ts, sender, func(t Taken, sender int) int { return t.Sender - sender })
}

// acceptedList holds the accepted positions up to a log position; a sender's last entry counts. Only the reader
// appends to it, so the lists of successive positions share their memory.
type acceptedList []Taken

// acceptedSpare is the least room for further entries in a compacted list.
const acceptedSpare = 64

// has reports whether a transfer was already accepted.
func (l acceptedList) has(t *Transfer) bool {
	for _, last := range slices.Backward(l) {
		if last.Sender == t.Sender {
			return t.Position.Compare(last.Position) <= 0
		}
	}
	return false
}

// with returns the list with a transfer added. A full list is compacted into new memory.
func (l acceptedList) with(t *Transfer) acceptedList {
	if len(l) == cap(l) {
		set := l.set()
		l = append(make(acceptedList, 0, 2*len(set)+acceptedSpare), set...)
	}
	return append(l, Taken{t.Sender, t.Position})
}

func (l acceptedList) set() (set acceptedSet) {
	for _, t := range l {
		set.put(t)
	}
	return set
}

// duplicate reports whether a backfill or rebuild must skip a recorded transfer. Otherwise it adds the
// transfer to the set. A transfer caused at or before since, where reading began, is a duplicate or
// irrelevant. Recalls may repeat and are never skipped.
func (ts *acceptedSet) duplicate(msg *Message, since int64) bool {
	if msg.Kind != TransferMessage {
		return false
	}
	t, err := DecodeTransfer(msg.Payload)
	if err != nil || t.Recalled() > 0 {
		return err != nil
	}
	i, known := ts.search(t.Sender)
	alreadyAccepted := known && t.Position.Compare((*ts)[i].Position) <= 0
	if t.Position.At <= since || alreadyAccepted {
		return true
	}
	ts.put(Taken{t.Sender, t.Position})
	return false
}
