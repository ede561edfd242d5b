package rules

import (
	"cmp"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Owner is the person to whom an owned entity belongs, or the sender of an event that may claim one.
type Owner struct {
	UserID      string `json:"userId,omitempty"`
	AnonymousID string `json:"anonymousId,omitempty"`
	At          int64  `json:"at"` // event time of the claim, Unix milliseconds
}

// Key returns the owner's key: the user id, or else the anonymous id. It is empty if there is no owner.
func (o Owner) Key() membership.UserKey {
	return membership.UserKey(cmp.Or(o.UserID, o.AnonymousID))
}

// OwnedKey is an owned entity to which a user has written. The user's erasure must reach it.
type OwnedKey struct {
	Key membership.UserKey
	// Writer is the hash of the key that wrote. It differs from the user's own after an identity merge.
	Writer uint64
	At     int64 // event time of the first write, or the instant of the link that brought the entry
	Until  int64 // when the entity expires, unless other messages keep it
	// Forwarded says that the entry was also sent to the user into whom this key is merged.
	Forwarded bool
	// Untrusted says that only unverified events with a public key have written.
	Untrusted bool
}

// OwnedMax bounds a user's owned keys.
const OwnedMax = 1024

// ownedKeyFields is the number of encoded fields of an [OwnedKey].
const ownedKeyFields = 6

// WriteOwned writes a list of owned keys.
func WriteOwned(w *SnapshotWriter, owned []OwnedKey) {
	w.List(ownedKeyFields * len(owned))
	for _, o := range owned {
		w.Text(string(o.Key))
		w.Uint(o.Writer)
		w.Int(o.At)
		w.Int(o.Until)
		w.Bool(o.Forwarded)
		w.Bool(o.Untrusted)
	}
}

// ReadOwned reads what [WriteOwned] wrote.
func ReadOwned(r *SnapshotReader) (owned []OwnedKey) {
	n := r.List()
	if n%ownedKeyFields != 0 || n > ownedKeyFields*OwnedMax {
		r.Fail("%d fields of owned keys", n)
		return nil
	}
	for range n / ownedKeyFields {
		owned = append(owned, OwnedKey{membership.UserKey(r.Text()), r.Uint(), r.Int(), r.Int(), r.Bool(), r.Bool()})
	}
	return owned
}

// NewCopy returns the transfer of an event's copy to its entity. Only an owned entity learns the sender's ids.
func NewCopy(c *Copy, ev *Event, eventTime int64) *Transfer {
	t := &Transfer{Kind: CopyTransfer, To: c.Key, Link: Link{At: eventTime, Public: !ev.trusted()}, body: string(c.Body)}
	t.SignedIn = ev.UserID != ""
	if c.Entity.Owned {
		t.Sender, t.dedupID = Owner{ev.UserID, ev.AnonymousID, eventTime}, ev.DedupID
	}
	return t
}

// EncodeErasure returns the payload of an [ErasureTransfer] to an entity, for a user who wrote to it under the
// given key hashes and was erased at an instant.
func EncodeErasure(entity membership.UserKey, writers []uint64, at int64) []byte {
	return new(RuleSet).AppendTransfer(nil, &Transfer{Kind: ErasureTransfer, To: entity, Link: Link{At: at}, Counted: writers})
}

// The number of fields of a copy's body, now and in evaluation 17.
const copyFields, copyFields17 = 6, 4

// writeBody writes a transfer's last field.
func (t *Transfer) writeBody(w *SnapshotWriter, rs *RuleSet) {
	switch {
	case t.history != nil:
		t.history.Write(w, rs)
	case t.Kind == CopyTransfer:
		w.List(copyFields + min(len(t.Contact), 1)) // an optional last field
		for _, text := range [...]string{t.body, t.Sender.UserID, t.Sender.AnonymousID, t.dedupID} {
			w.Text(text)
		}
		w.Int(t.Ingested)
		w.Bool(t.SignedIn)
		if len(t.Contact) > 0 {
			WriteTraits(w, t.Contact)
		}
	case t.Kind == OwnedTransfer:
		WriteOwned(w, t.Owned)
	case t.Kind == SlotTransfer:
		w.List(2)
		w.Int(int64(t.Limit))
		WriteSlots(w, t.Slots)
	case t.Kind == AddressTransfer:
		w.Binary(t.AddressChange)
	default:
		w.Plain(nil)
	}
}

// readBody reads what writeBody wrote.
func (t *Transfer) readBody(r *SnapshotReader, rs *RuleSet) {
	switch t.Kind {
	case HistoryTransfer:
		t.history = &State{}
		t.history.Read(r, rs)
		t.distrustTraits()
	case CopyTransfer:
		fields := r.List()
		t.body = r.Text()
		t.Sender = Owner{UserID: r.Text(), AnonymousID: r.Text(), At: t.Link.At}
		t.dedupID = r.Text()
		if fields == copyFields || fields == copyFields+1 {
			t.Ingested, t.SignedIn = r.Int(), r.Bool()
		} else if fields != copyFields17 {
			r.Fail("a copy of %d fields", fields)
		}
		if fields > copyFields {
			t.Contact = ReadTraits(r)
		}
		t.Event = new(Event)
		if rejection := rs.decodeInto(t.Event, t.body); rejection != nil {
			r.Fail("the copied event: %v", rejection)
		}
		t.Event.UserID = ""
		t.Event.Timestamp = t.Link.At
		t.Event.DedupID = t.dedupID
	case OwnedTransfer:
		t.Owned = ReadOwned(r)
	case SlotTransfer:
		r.Fields(2)
		t.Limit, t.Slots = int(r.Int()), ReadSlots(r)
	case AddressTransfer:
		t.AddressChange = r.Binary()
	default:
		r.Plain(1)
	}
}

// Body returns the JSON text of a decoded copy's event, and "" for any other transfer.
func (t *Transfer) Body() string { return t.body }

// LongestWindow returns how long an entity's conditions can retain an event, apart from lifetime ones. It is 0
// for a user's key.
func (rs *RuleSet) LongestWindow(key membership.UserKey) audience.Millis {
	if i := rs.scopes.Index(key); i >= 0 {
		return rs.entities[i].window
	}
	return 0
}

// widenWindow extends the longest window of a condition's entity.
func (rs *RuleSet) widenWindow(c *condition) {
	if c.scope > 0 {
		e := &rs.entities[c.scope-1]
		e.window = max(e.window, c.spans.retention)
		e.lookback = max(e.lookback, c.spans.retention, c.spans.lookback)
	}
}

// Outlasts reports whether the definitions of an entity's key read or wait for as long as anonymous visitors are kept.
func (rs *RuleSet) Outlasts(key membership.UserKey) bool {
	i := rs.scopes.Index(key)
	return i >= 0 && rs.entities[i].lookback+rs.entities[i].wait >= rs.forgetAnonymous
}

// LastDeadline returns the state's last deadline up to limit, or 0 if it has none. It ignores those of the time of
// day, which recur for ever.
func (s *State) LastDeadline(rs *RuleSet, limit int64) (last int64) {
	note := func(at int64) {
		if at <= limit && at != membership.Never {
			last = max(last, at)
		}
	}
	for i := range s.records {
		note(s.records[i].next)
	}
	for i := range s.members {
		if !rs.decisions[s.members[i].decision].timed {
			note(s.members[i].wake)
		}
	}
	return last
}
