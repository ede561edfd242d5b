package session

import (
	"reflect"
	"slices"

	"github.com/usher-audiences/usher/internal/base/dotpath"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
)

// A guest's order follows its buyer to a new address, so a user remembers the earlier ones. Only those count that a
// server has sent for this user: one that came with a guest's history may be another person's.

// formerAddressesMax bounds the addresses that a user remembers. The oldest are dropped.
const formerAddressesMax = 8

// addressHistory is what a user knows of their addresses beyond the traits. A stored value is never modified.
type addressHistory struct {
	// own has the hashed paths of the addresses that a server has sent for this user. It is empty until the first
	// merge, before which all are. Listing the others instead would miss merges that preceded the channel.
	own    []uint64
	former []formerAddress // oldest first
}

type formerAddress struct {
	path, digest uint64
	until        int64 // the ingestion time at which it was replaced
}

func (h addressHistory) empty() bool { return len(h.own)+len(h.former) == 0 }

// followAddresses updates a user's history after a step has changed their traits, or was their first merge.
func (st *step) followAddresses(before rules.Traits, hadMerges bool) {
	s := st.s
	if s.userID == "" || s.inBackfill || s.set.Evaluation() < grantsSince {
		return
	}
	sent, _ := st.serverTraits()
	old := s.links().addresses
	next := addressHistory{former: old.former}
	for _, c := range s.set.Channels() {
		_, was := before.Lookup(c.Address)
		_, is := s.state.Traits.Lookup(c.Address)
		path := hashID(c.Address)
		wasOwn := !hadMerges || slices.Contains(old.own, path)
		if wasOwn {
			for _, canonical := range addressesOnlyIn(was, is, c) {
				next.add(formerAddress{path: path, digest: address.Digest(canonical), until: st.in.At})
			}
		}
		stated := reflect.DeepEqual(dotpath.Lookup(sent, c.Address), is)
		isOwn := stated || (wasOwn && len(addressesOnlyIn(is, was, c)) == 0)
		if isOwn && is != nil && s.hasMerges() && !slices.Contains(next.own, path) {
			next.own = append(next.own, path)
		}
	}
	if !slices.Equal(next.own, old.own) || !slices.Equal(next.former, old.former) {
		ls := s.links()
		ls.addresses = next
		s.linked = &ls
	}
}

func (s *Session) hasMerges() bool { return s.linked != nil && len(s.linked.mergedKeys) > 0 }

func (h *addressHistory) add(latest formerAddress) {
	repeats := func(f formerAddress) bool { return f.path == latest.path && f.digest == latest.digest }
	all := append(slices.DeleteFunc(slices.Clone(h.former), repeats), latest)
	h.former = all[max(0, len(all)-formerAddressesMax):]
}

// replacedAddresses returns [Contact.Replaced]. No order follows the user to an inherited address.
func (s *Session) replacedAddresses() map[uint64]int64 {
	h := s.links().addresses
	all := make(map[uint64]int64)
	for _, f := range h.former {
		if !s.hasMerges() || slices.Contains(h.own, f.path) {
			all[f.digest] = f.until
		}
	}
	return all
}

// addressesOnlyIn returns the canonical addresses that one value has and another lacks.
func addressesOnlyIn(value, other any, c rules.Channel) []string {
	if value == nil || reflect.DeepEqual(value, other) {
		return nil // without parsing, which is slow
	}
	others := canonicalAddresses(other, c)
	return slices.DeleteFunc(canonicalAddresses(value, c), func(a string) bool { return slices.Contains(others, a) })
}

// serverTraits returns the traits of the step's message, with its event time, if a server has sent it.
func (st *step) serverTraits() (sent map[string]any, at int64) {
	switch in := &st.in; {
	case in.Kind == rules.TraitsInput && !in.Traits.Public && !st.duplicate:
		return in.Traits.Traits, min(in.Traits.Timestamp, in.At)
	case in.Kind == rules.EventInput && !in.Event.Public && in.Event.SetsTraits() && !st.duplicate:
		return in.Event.Traits, min(in.Event.Timestamp, in.At)
	}
	return nil, 0
}

func (h addressHistory) write(w *rules.SnapshotWriter) {
	w.List(len(h.own))
	for _, path := range h.own {
		w.Uint(path)
	}
	w.List(tripleFields * len(h.former))
	for _, f := range h.former {
		w.Uint(f.path)
		w.Uint(f.digest)
		w.Int(f.until)
	}
}

func readAddressHistory(r *rules.SnapshotReader) (h addressHistory) {
	for range r.List() {
		h.own = append(h.own, r.Uint())
	}
	for range readTriples(r) {
		h.former = append(h.former, formerAddress{path: r.Uint(), digest: r.Uint(), until: r.Int()})
	}
	return h
}
