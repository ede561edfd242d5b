package rules

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An identity merge moves an anonymous id's history to the user. The two keys may be in different partitions,
// so they exchange transfers, which are log messages like every other input. The user's step for the
// identifying call sends a link to the anonymous key. That key's step for the link cuts its history (see
// [Evaluator.Cut]) and sends it to the user, who merges it (see [Evaluator.MergeHistory]).

// TransferKind is the kind of a [Transfer].
type TransferKind uint8

// The kinds of transfer.
const (
	// LinkTransfer tells a key that it was merged into a user.
	LinkTransfer TransferKind = iota + 1
	// HistoryTransfer gives a user another key's history.
	HistoryTransfer
	// ResponseTransfer tells a user that no further history will arrive for a link: the link was empty,
	// repeated or refused, or the histories before it were partial.
	ResponseTransfer
	// CopyTransfer gives an entity the copy of a user's event. Link.At is its event time, and Link.Public
	// says that its sender is not trusted.
	CopyTransfer
	// OwnedTransfer gives a user the owned keys of a merged id, or of an import.
	OwnedTransfer
	// ErasureTransfer tells an owned entity that a user who wrote to it was erased at Link.At. Counted holds
	// the hashes of the keys under which the user wrote. With Link.User, the entity goes to that user instead.
	ErasureTransfer
	// SlotTransfer reserves a slot for a message to a user, or with From gives them a merged id's slots.
	SlotTransfer
	// AddressTransfer changes the record of an e-mail address or phone number. It has no From.
	AddressTransfer
)

// Link is an identity merge: a key's activity up to At belongs to User.
type Link struct {
	User membership.UserKey `json:"user"`
	At   int64              `json:"at"` // the call's event time, Unix milliseconds
	// Rank orders links causally. History that arrived by one link is not forwarded along an earlier one, so
	// it cannot circulate among keys that are linked in a cycle.
	Rank int64 `json:"rank"`
	// Public says that the call was made with a public write key. Such a link can merge only a key that is
	// not a user id.
	Public bool `json:"public,omitempty"`
}

// Transfer is a message from one key to another: part of an identity merge, or an entity's input.
type Transfer struct {
	Kind TransferKind
	To   membership.UserKey // its partition's log receives the transfer
	From membership.UserKey // the sender
	Link Link               // the link to make, or the one that a history follows
	// Late marks a history that follows the main one: an event that occurred before the link but was ingested
	// after it.
	Late bool
	// Partial has one meaning for each kind. actors/session/merge_transfer.go names them.
	//
	//   - On a history: the sender still waits for another id's history, so a ResponseTransfer will follow.
	//   - On a link: it is a standing link, which the user will not repeat for each call.
	//   - On a response: the standing link has ended, so the user must send links again.
	Partial bool
	// Rename marks a link whose key was the previousId of a server's alias call.
	Rename bool
	// Overdue marks a history or response whose sender has stopped waiting for another id's history, and may yet
	// forward it.
	Overdue bool
	// Imported says that an import caused it.
	Imported bool
	// Imports lists the imported events of a history.
	Imports *ImportLedger
	// Passed lists, in order and without From, the keys that a history has passed by links of this rank.
	// Links of one instant may form a cycle.
	Passed []membership.UserKey

	// Span is set for a history that backfills a rule change: its index in [Replay.Spans].
	Span int

	// Recalled marks a backfill whose rule change is already active. Conditions take the events that they
	// lack, and nothing else changes.
	Recalled bool

	// Change is set when a replay reads the backfill of another rule change: the revision of that change. The
	// key learned of the transfer at that change, or on arrival if that was later.
	Change uint64

	// Counted holds the hashes of the messageIds that the sender has counted. In a copy, it holds the
	// [OwnedKey.Writer] of the sender's entries for the entity.
	Counted []uint64

	// Event is a decoded copy, which has no ids. Sender is set if its entity is owned.
	Event  *Event
	Sender Owner
	// Ingested is a copy's time in its sender's log, or 0 before evaluation 18. SignedIn says that the sender has a user id.
	Ingested int64
	SignedIn bool
	// Contact is set in a copy that gives an entity its guest's addresses: see [RuleSet.ContactTraits].
	Contact Traits
	// Owned are the keys of an OwnedTransfer.
	Owned []OwnedKey
	// Slots are those of a SlotTransfer. Each is granted while its channel has fewer than Limit. An expired one
	// releases that of its message.
	Slots []Slot
	Limit int
	// AddressChange is the encoded body of an AddressTransfer.
	AddressChange []byte

	body, dedupID string // of a copy

	// history belongs to the rule set from, under which it was cut or decoded. payload is kept to decode it
	// again for another rule set.
	history *State
	from    *RuleSet
	version uint64
	payload []byte
	empty   bool   // see Nothing
	trusted Traits // see TrustedTraits
	// inherited lists the conditions whose state comes from a predecessor's. Their backfill may have the same events.
	inherited []condIndex
}

// EncodedTransfer is a transfer in wire format.
type EncodedTransfer struct {
	To      membership.UserKey
	Payload []byte // see [RuleSet.DecodeTransfer]
}

// TransferMax bounds an encoded transfer, which must fit one message.
const TransferMax = 512 << 10

// transferVersion is the first field of a transfer, and identifies its layout.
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
	w.Bool(t.Rename || t.Overdue) // no kind has both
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
	t.writeBody(w, rs)
	return w.Bytes()
}

// DecodeHead decodes a transfer's keys and link, without its history. Applying the result only records its
// arrival. The error is a *[membership.Rejection].
func DecodeHead(payload []byte) (*Transfer, error) {
	r := NewSnapshotReader(payload)
	t := &Transfer{empty: true}
	t.readHead(r)
	if r.Err() != nil {
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: fmt.Sprintf("transfer: %v", r.Err())}
	}
	return t, nil
}

// DecodeMovedEnrollment returns a transfer's head, and the enrollment in a measurement that it moves. The head is nil
// if it moves none, is malformed, or was sent before firstRevision.
func DecodeMovedEnrollment(payload []byte, firstRevision, measurement uint64, within audience.Millis) (*Transfer, Enrollment) {
	r := NewSnapshotReader(payload)
	t := &Transfer{empty: true}
	t.readHead(r)
	if t.Kind != HistoryTransfer {
		return nil, Enrollment{}
	}
	t.readCounted(r)
	r.readSignatures(t.version)
	var history State
	history.ReadThroughTrials(r)
	e, enrolled := history.Enrollment(measurement, within)
	if !enrolled || r.Err() != nil || r.revision < firstRevision {
		return nil, Enrollment{}
	}
	return t, e
}

// DecodeTransfer decodes a transfer. It drops the state of conditions that the rule set does not have, after
// migrating it to their successors. The error is a *[membership.Rejection].
func (rs *RuleSet) DecodeTransfer(payload []byte) (*Transfer, error) {
	return rs.decodeTransfer(payload, true)
}

// Heirless returns the transfer decoded without state migration. Only the simulation uses it.
func (t *Transfer) Heirless(rs *RuleSet) *Transfer {
	again, err := rs.decodeTransfer(t.payload, false)
	if err != nil {
		return t
	}
	again.Recalled = t.Recalled
	return again
}

// DecodeRecorded decodes a transfer for a replay that backfills the change to rs. A backfill for that change
// is decoded in full, and assigned to span. So is a copy. Of any other transfer only the head is decoded, which
// ranks the key's links. recalled is the revision that the transfer backfills, or 0. The error is a
// *[membership.Rejection].
func (rs *RuleSet) DecodeRecorded(payload []byte, recalled uint64, span int) (*Transfer, error) {
	if recalled == 0 || recalled != rs.Revision() {
		t, err := DecodeHead(payload)
		if err == nil && t.Kind == CopyTransfer {
			return rs.DecodeTransfer(payload)
		}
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
	t.readCounted(r)
	r.readSignatures(t.version)
	if !successors {
		r.signatures = nil
	}
	t.Imports = t.Imports.under(rs, func(sum uint64) []condIndex { return r.successorsOf(rs, sum) })
	t.readBody(r, rs)
	for _, heirs := range r.successors { // sorted below
		t.inherited = append(t.inherited, heirs...)
	}
	t.inherited = sortedSet(t.inherited)
	if err := r.End(); err != nil {
		return nil, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: fmt.Sprintf("transfer: %v", err)}
	}
	return t, nil
}

// For returns the transfer with its history decoded under rs. A user's rule set may be older or newer than
// that of the log's reader.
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
	t.version = r.Uint()
	if t.version < 2 || t.version > transferVersion {
		r.Fail("version %d, not %d", t.version, transferVersion)
	}
	optional := fields - transferFields(t.version)
	predatesOptional := t.version < 6
	if optional < 0 || optional > 2 || (optional > 0 && predatesOptional) {
		r.Fail("%d fields in version %d", fields, t.version)
	}
	t.Kind = TransferKind(r.Count(int64(AddressTransfer)))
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
		t.Partial = r.Bool()
		if t.Kind == LinkTransfer {
			t.Rename = r.Bool()
		} else {
			t.Overdue = r.Bool() // never set before evaluation 19
		}
		t.Imported = optional > 0 && r.Bool()
		if optional > 1 {
			t.Imports = ReadImportLedger(r)
		}
	}
}

func (t *Transfer) readCounted(r *SnapshotReader) {
	for range r.List() {
		t.Counted = append(t.Counted, r.Uint())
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

// NewHistory returns the transfer of a history along a link.
func NewHistory(from membership.UserKey, l Link, history *State) *Transfer {
	return &Transfer{Kind: HistoryTransfer, To: l.User, From: from, Link: l, history: history}
}
