package partition

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Transfer is a message in a partition's log by which a key of this or of
// another partition gives a key something. Sender and position name it: whoever
// steps the message from which it follows again writes the same.
type Transfer struct {
	Sender   int // the partition whose owner wrote it
	Position membership.Position
	Payload  []byte // see [rules.RuleSet.DecodeTransfer]
}

// AppendTransfer appends a transfer to the log of the partition To, until it is
// stored there: [TransferStored]. Before it that log has every revision that
// the sender's has, with how long its messages are kept.
type AppendTransfer struct {
	To       int
	Transfer Transfer
	Revision uint64
	Keep     audience.Millis
}

// TransferStored answers [AppendTransfer].
type TransferStored struct {
	To       int
	Position membership.Position
}

func (TransferStored) isInput()  {}
func (AppendTransfer) isEffect() {}

// EncodeTransfer writes the payload of a transfer message, as MessagePack.
func EncodeTransfer(t *Transfer) []byte {
	var b bytes.Buffer
	e := msgpack.NewEncoder(&b)
	e.UseCompactInts(true)
	must(e.EncodeArrayLen(5))
	must(e.EncodeInt(int64(t.Sender)))
	must(e.EncodeInt(t.Position.At))
	must(e.EncodeUint(t.Position.Seq))
	must(e.EncodeInt(int64(t.Position.Order)))
	must(e.EncodeBytes(t.Payload))
	return b.Bytes()
}

// DecodeTransfer reads the payload of a transfer message. The error is a
// *[membership.Rejection].
func DecodeTransfer(payload []byte) (*Transfer, error) {
	d := decoder{Decoder: msgpack.NewDecoder(bytes.NewReader(payload))}
	if n := d.arrayLen(); n != 5 {
		d.fail(fmt.Errorf("%d fields, expected 5", n))
	}
	t := &Transfer{Sender: int(d.int())}
	t.Position = membership.Position{At: d.int(), Seq: d.uint(), Order: int(d.int())}
	t.Payload = d.bytes(len(payload))
	if d.err != nil {
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "transfer: " + d.err.Error()}
	}
	return t, nil
}

// decode reads what is given, for a session under a rule set.
func (t *Transfer) decode(set *rules.RuleSet) (*rules.Transfer, error) {
	given, err := set.DecodeTransfer(t.Payload)
	if err == nil {
		given.Recalled = t.Recalled() > 0
	}
	return given, err
}

// GivenTo returns to whom the payload of a transfer message gives something,
// empty if it cannot be read.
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

// Taken is the last transfer that a partition took from a sender.
type Taken struct {
	Sender   int
	Position membership.Position
}

// acceptedSet holds one for each sender, in their order. It is never changed in place,
// since every place in the log has its own.
type acceptedSet []Taken

func (ts acceptedSet) search(sender int) (int, bool) {
	return slices.BinarySearchFunc(ts, sender, func(t Taken, sender int) int { return t.Sender - sender })
}

// has reports whether a transfer was taken before.
func (ts acceptedSet) has(t *Transfer) bool {
	i, ok := ts.search(t.Sender)
	return ok && t.Position.Compare(ts[i].Position) <= 0
}

func (ts acceptedSet) with(t *Transfer) acceptedSet {
	i, ok := ts.search(t.Sender)
	out := make(acceptedSet, 0, len(ts)+1)
	out = append(append(out, ts[:i]...), Taken{t.Sender, t.Position})
	if ok {
		i++
	}
	return append(out, ts[i:]...)
}

// duplicate reports whether a recorded message is a transfer that was taken before, and else
// takes it, in place: who reads the log again has taken of its own. One that was given at or
// before since, an instant before which nothing is read, was taken there, or is of no
// interest. What was recalled may come twice.
func (ts *acceptedSet) duplicate(msg *Message, since int64) bool {
	if msg.Kind != TransferMessage {
		return false
	}
	t, err := DecodeTransfer(msg.Payload)
	if err != nil || t.Recalled() > 0 {
		return err != nil
	}
	if t.Position.At <= since || ts.has(t) {
		return true
	}
	i, known := ts.search(t.Sender)
	if !known {
		*ts = slices.Insert(*ts, i, Taken{Sender: t.Sender})
	}
	(*ts)[i].Position = t.Position
	return false
}
