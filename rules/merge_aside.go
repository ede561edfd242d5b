package rules

import "github.com/usher-audiences/usher/rules/membership"

// A history that follows a public link travels with its traits as the guest had them. Decoding distrusts them, so
// no reader can take them for the user's, and keeps the trusted ones apart for [Transfer.TrustedTraits].

// NewPublicHistory is [NewHistory] for a link that a public key requested. It applies [RuleSet.Distrust].
func (rs *RuleSet) NewPublicHistory(from membership.UserKey, l Link, history *State) *Transfer {
	traits := history.Traits
	rs.Distrust(history)
	history.Traits = traits
	return NewHistory(from, l, history)
}

// distrustTraits follows the decoding of a history.
func (t *Transfer) distrustTraits() {
	if !t.Link.Public {
		return
	}
	for i := range t.history.Traits {
		if trusted := t.history.Traits[i].trusted(); trusted != nil {
			t.trusted = append(t.trusted, trusted.detached())
		}
	}
	t.history.Traits = t.history.Traits.distrusted()
}

// TrustedTraits returns the values that a decoded history has lost, or no longer trusts, because its link is public.
func (t *Transfer) TrustedTraits() Traits { return t.trusted }

// Split returns the values that were set up to an event time, and the later ones.
func (ts Traits) Split(at int64) (until, after Traits) { return ts.split(at) }

// WriteTraits writes traits that are stored outside a [State].
func WriteTraits(w *SnapshotWriter, ts Traits) {
	w.List(len(ts))
	for i := range ts {
		ts[i].writeTrait(w)
	}
}

// ReadTraits reads what [WriteTraits] wrote.
func ReadTraits(r *SnapshotReader) (ts Traits) {
	for range r.List() {
		t := readTrait(r, false)
		if len(ts) > 0 && ts[len(ts)-1].name >= t.name {
			r.Fail("traits out of order")
		}
		if r.err != nil {
			return nil
		}
		ts = append(ts, t.detached()) // it may share memory with a message
	}
	return ts
}
