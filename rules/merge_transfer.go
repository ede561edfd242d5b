package rules

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/membership"
)

// When somebody signs in, what the anonymous id did becomes the user's. It goes
// from one key to the other by transfers, which are messages in the logs of
// their partitions as all that changes a key: the user's step of the call gives
// a link for the anonymous key; the step of the link gives the past of that key
// for the user.

// TransferKind says what a [Transfer] is.
type TransferKind uint8

// The kinds of transfer.
const (
	// LinkTransfer tells a key that it signed in.
	LinkTransfer TransferKind = iota + 1
	// PastTransfer gives a user what another key did before.
	PastTransfer
	// AnswerTransfer tells a user that no further past is on its way along a link: the
	// link was empty, repeated or refused, or the pasts before it were partial.
	AnswerTransfer
)

// Link says that a key was somebody else's until an instant: what it did up to
// At is the user's.
type Link struct {
	User membership.UserKey `json:"user"`
	At   int64              `json:"at"` // when the call happened, Unix milliseconds
	// Rank orders links by what their keys knew: what came by one does not go on
	// along an earlier one, so that keys linked in a circle do not pass it round.
	Rank int64 `json:"rank"`
	// Public says that anybody may have made the call: it came with a key that stands in
	// a web page. Such a link leads only away from a key that is no user's.
	Public bool `json:"public,omitempty"`
}

// Transfer is what one key gives another.
type Transfer struct {
	Kind TransferKind
	To   membership.UserKey // whose log it goes into
	From membership.UserKey // who gives it
	Link Link               // LinkTransfer: User is who signed in; PastTransfer: by which it goes
	// Late says of a past that it came after the others: an event that happened
	// before the link and was logged after it.
	Late bool
	// Partial says of a past that its giver still waits for another id's. An
	// AnswerTransfer follows; a past that is not partial answers its link itself.
	Partial bool
	// Rename says of a link that the key was the previousId of a server's alias call.
	Rename bool
	// Imported says that an import caused it.
	Imported bool
	// Imports lists the imported events of a past.
	Imports *ImportLedger
	// Passed says of a past which keys it came through by links of this rank, in their
	// order and without From: those of one instant may lead in a circle.
	Passed []membership.UserKey

	// Span says of a past that was recalled for a change of rules which sessions of the
	// replay it is for, by index in [Replay.Spans].
	Span int

	// Recalled says of such a past that the change is in force already: its conditions take
	// what they lack, and nothing else comes of it.
	Recalled bool

	// Change says of a past that was recalled for another change of rules than the one that the
	// log is read for, which: its key learned by that change that it came, or when it came later.
	Change uint64

	// Counted are the messageIds that the giver has counted, as hashes.
	Counted []uint64

	// history belongs to the rule set from, under which it was cut or decoded;
	// payload is kept to decode it again for another.
	history *State
	from    *RuleSet
	version uint64
	payload []byte
	empty   bool // see Nothing
}

// EncodedTransfer is a transfer as it is sent.
type EncodedTransfer struct {
	To      membership.UserKey
	Payload []byte // see [RuleSet.DecodeTransfer]
}

// TransferMax is how large a transfer may be, encoded: it has to fit into one message.
const TransferMax = 512 << 10

// transferVersion is the first field of a transfer; another means another
// layout.
const transferVersion = 6

// AppendTransfer appends a transfer to dst as MessagePack.
func (rs *RuleSet) AppendTransfer(dst []byte, t *Transfer) []byte {
	w := NewSnapshotWriter(dst)
	fields := transferFields(transferVersion)
	optional := 0 // fields, which are Imported and Imports
	if t.Imports != nil {
		optional = 2
	} else if t.Imported {
		optional = 1
	}
	w.List(fields + optional)
	w.Uint(transferVersion)
	w.Uint(uint64(t.Kind))
	w.Text(string(t.To))
	w.Text(string(t.From))
	w.Text(string(t.Link.User))
	w.Int(t.Link.At)
	w.Int(t.Link.Rank)
	w.Bool(t.Late)
	w.Bool(t.Link.Public)
	w.List(len(t.Passed))
	for _, key := range t.Passed {
		w.Text(string(key))
	}
	w.Bool(t.Partial)
	w.Bool(t.Rename)
	if optional > 0 {
		w.Bool(t.Imported)
	}
	if optional > 1 {
		t.Imports.Write(w)
	}
	w.List(len(t.Counted))
	for _, id := range t.Counted {
		w.Uint(id)
	}
	t.history.writeSignatures(w, rs)
	if t.history == nil {
		w.Plain(nil)
	} else {
		t.history.Write(w, rs)
	}
	return w.Bytes()
}

// DecodeHead reads whose transfer a message is, and by which link, and not what it gives:
// a key that is given it learns that it came.
// The error is a *[membership.Rejection].
func DecodeHead(payload []byte) (*Transfer, error) {
	r := NewSnapshotReader(payload)
	t := &Transfer{empty: true}
	t.readHead(r)
	if r.Err() != nil {
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: fmt.Sprintf("transfer: %v", r.Err())}
	}
	return t, nil
}

// DecodeTransfer reads a transfer. What it holds of conditions that the rule set
// does not have is left out. The error is a *[membership.Rejection].
func (rs *RuleSet) DecodeTransfer(payload []byte) (*Transfer, error) {
	return rs.decodeTransfer(payload, true)
}

// Heirless returns the transfer without what it holds of conditions that an edit took
// out of force. Only the simulation asks for it.
func (t *Transfer) Heirless(rs *RuleSet) *Transfer {
	again, err := rs.decodeTransfer(t.payload, false)
	if err != nil {
		return t
	}
	again.Recalled = t.Recalled
	return again
}

// DecodeRecorded reads what a transfer tells whoever reads the log again for a change to rs:
// that a key signed in or was given something, since that ranks its links, or what was recalled
// for this change, in one of its spans. recalled is the revision that it was recalled for, 0 if
// it was given. The error is a *[membership.Rejection].
func (rs *RuleSet) DecodeRecorded(payload []byte, recalled uint64, span int) (*Transfer, error) {
	if recalled == 0 || recalled != rs.Revision() {
		t, err := DecodeHead(payload)
		if err == nil {
			t.Change = recalled
		}
		return t, err
	}
	t, err := rs.DecodeTransfer(payload)
	if err == nil {
		t.Span = span
	}
	return t, err
}

func (rs *RuleSet) decodeTransfer(payload []byte, successors bool) (*Transfer, error) {
	r := NewSnapshotReader(payload)
	r.lenient = true
	t := &Transfer{from: rs, payload: payload}
	t.readHead(r)
	n := r.List()
	for range n {
		t.Counted = append(t.Counted, r.Uint())
	}
	if r.readSignatures(t.version); !successors {
		r.signatures = nil
	}
	t.Imports = t.Imports.under(rs, func(sum uint64) []condIndex { return r.successorsOf(rs, sum) })
	if t.Kind == PastTransfer {
		t.history = &State{}
		t.history.Read(r, rs)
	} else {
		r.Plain(1)
	}
	if err := r.End(); err != nil {
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: fmt.Sprintf("transfer: %v", err)}
	}
	return t, nil
}

// For returns the transfer with a past that belongs to a rule set: a session may
// be under another one than the reader of the log, behind it or ahead.
func (t *Transfer) For(rs *RuleSet) *Transfer {
	if t.history == nil || t.from == rs {
		return t
	}
	again, err := rs.DecodeTransfer(t.payload)
	if err != nil {
		panic(fmt.Sprintf("rules: a transfer that was decoded cannot be decoded: %v", err))
	}
	again.Recalled = t.Recalled
	return again
}

func (t *Transfer) readHead(r *SnapshotReader) {
	fields := r.List()
	if t.version = r.Uint(); t.version < 2 || t.version > transferVersion {
		r.Fail("version %d, not %d", t.version, transferVersion)
	}
	optional := fields - transferFields(t.version)
	if optional < 0 || optional > 2 || optional > 0 && t.version < 6 {
		r.Fail("%d fields in version %d", fields, t.version)
	}
	t.Kind = TransferKind(r.Count(int64(AnswerTransfer)))
	t.To, t.From = membership.UserKey(r.Text()), membership.UserKey(r.Text())
	t.Link = Link{User: membership.UserKey(r.Text()), At: r.Int(), Rank: r.Int()}
	t.Late = r.Bool()
	t.Link.Public = t.version >= 4 && r.Bool() // since evaluation 8
	if t.version >= 5 {                        // since evaluation 11
		for range r.List() {
			t.Passed = append(t.Passed, membership.UserKey(r.Text()))
		}
	}
	if t.version >= 6 { // since evaluation 16
		t.Partial, t.Rename = r.Bool(), r.Bool()
		t.Imported = optional > 0 && r.Bool()
		if optional > 1 {
			t.Imports = ReadImportLedger(r)
		}
	}
}

// transferFields returns how many fields a version of the layout has.
func transferFields(version uint64) int {
	switch version {
	case 2, 3:
		return 11
	case 4:
		return 12
	case 5:
		return 13
	}
	return 15
}

// NewPast returns the transfer of a past along a link.
func NewPast(from membership.UserKey, l Link, history *State) *Transfer {
	return &Transfer{Kind: PastTransfer, To: l.User, From: from, Link: l, history: history}
}
