package rules

import (
	"maps"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A withdrawal must not be lost because it came with a large profile. So a message that exceeds a size limit is
// reduced to a trait update of its withdrawals. The addresses stay with them, because they decide whose withdrawal it is.

const (
	// withdrawalReserve is how far such an update may take a key's traits over [TraitsMax].
	withdrawalReserve = 8 << 10
	// wholeValueMax is the size up to which a withdrawal, or the trait that holds an address, is kept as it was sent.
	wholeValueMax = 1 << 10
	// keptItemsMax is how many items of a longer list are kept. No more addresses get an opt-out.
	keptItemsMax = 16
	// unsetEvaluation is the first evaluation version in which such an update also keeps the values that end a grant.
	unsetEvaluation = 22
)

// Oversize marks a trait update that stands for a message which exceeds a size limit.
type Oversize struct {
	Why *membership.Rejection
	// RetryID is shared with the retries of an identify call, but not with a smaller version of it, which still counts.
	RetryID string
	// IfStored is [Event.Withdrawal].
	IfStored bool

	verified bool
	pruned   []string // the traits of which only the addresses are left
}

// DecodeOversized decodes a trait update or an identify call of over [EventMax] bytes. publishID is as for
// [Event.SetPublishID]. It returns nil for any other message, and for one that has a further fault.
func (rs *RuleSet) DecodeOversized(kind InputKind, payload []byte, enc membership.Encoding, publishID string) *TraitUpdate {
	why := tooLarge(len(payload))
	if why == nil {
		return nil
	}
	body, rejection := anyBodyText(payload, enc)
	if rejection != nil {
		return nil
	}
	in := Input{Kind: kind}
	switch kind {
	case TraitsInput:
		in.Traits, _ = decodeTraitsText(body, &Event{}, true) // nil if it is invalid
	case EventInput:
		in.Event = new(Event)
		if rs.decodeInto(in.Event, body) != nil {
			return nil
		}
		in.Event.SetPublishID(publishID, payload)
	default:
	}
	return in.AsOversized(why)
}

// OversizedKey returns the key of a JSON message that [RuleSet.DecodeOversized] accepts, or "". A producer must send such
// a message although it is too large, because only a node knows whether it withdraws a consent.
func OversizedKey(kind InputKind, payload []byte) membership.UserKey {
	if len(payload) <= EventMax {
		return ""
	}
	plain, _ := Compile(0, nil) // without definitions it cannot fail
	if u := plain.DecodeOversized(kind, payload, membership.JSON, ""); u != nil {
		return u.Key
	}
	return ""
}

// AsOversized returns a trait update or an identify call as an update that exceeds a limit. It returns nil for any
// other input.
func (in *Input) AsOversized(why *membership.Rejection) *TraitUpdate {
	if in.Kind == TraitsInput && in.Traits != nil {
		u := *in.Traits
		u.Oversize = &Oversize{Why: why}
		return &u
	}
	ev := in.Event
	if in.Kind != EventInput || ev.Call != audience.Identify || ev.Import != nil {
		return nil
	}
	o := &Oversize{Why: why, IfStored: ev.Withdrawal, verified: ev.Verified && !ev.Withdrawal}
	if id := ev.RetryID(); id != "" && !ev.Withdrawal {
		o.RetryID = "oversized\n" + id
	}
	return &TraitUpdate{
		Key: ev.Key, UserID: ev.UserID, AnonymousID: ev.AnonymousID,
		Timestamp: ev.Timestamp, Traits: ev.Traits, Public: ev.Public, Oversize: o,
	}
}

// Withdrawals returns what counts of an update with an [Oversize]: its withdrawals and its addresses. Any other trusted
// value of a consent that is no grant, such as null, counts too. It returns nil if the update has neither.
func (rs *RuleSet) Withdrawals(u *TraitUpdate) *TraitUpdate {
	kept := make(map[string]any)
	trusted := !u.Public || u.Oversize.verified
	for _, c := range rs.consents {
		value, sent := u.Traits[c.Name]
		declared, withdraws := c.Withdrawal(value)
		endsGrant := sent && trusted && !c.Grants(value) && rs.evaluation >= unsetEvaluation
		small := plainSize(value) <= wholeValueMax
		if small && (withdraws || endsGrant) {
			kept[c.Name] = value
		} else if withdraws {
			kept[c.Name] = declared
		}
	}
	if len(kept) == 0 || rs.ScopeOf(u.Key) != "" {
		return nil
	}
	o := *u.Oversize
	o.Why = &membership.Rejection{Reason: o.Why.Reason, Detail: o.Why.Detail + ": only its withdrawals and addresses count"}
	for name, value := range u.Traits { // the order does not matter
		paths := pathsBelow(name, rs.addressPaths())
		if len(paths) == 0 {
			continue
		}
		if plainSize(value) > wholeValueMax {
			value = onlyPaths(value, paths)
			o.pruned = append(o.pruned, name)
		}
		kept[name] = value
	}
	reduced := *u
	reduced.Traits, reduced.Oversize = kept, &o
	return &reduced
}

func (rs *RuleSet) addressPaths() []string {
	paths := make([]string, len(rs.channels))
	for i, c := range rs.channels {
		paths[i] = c.Address
	}
	return paths
}

// pathsBelow returns the rest of each path that begins with a member's name. That is "" for the member itself.
func pathsBelow(name string, paths []string) (below []string) {
	for _, path := range paths {
		if rest, found := strings.CutPrefix(path, name+"."); found {
			below = append(below, rest)
		} else if path == name {
			below = append(below, "")
		}
	}
	return below
}

// onlyPaths returns a decoded JSON value without the members that lead to none of the paths.
func onlyPaths(x any, paths []string) any {
	switch x := x.(type) {
	case map[string]any:
		kept := make(map[string]any)
		for name, member := range x {
			if below := pathsBelow(name, paths); len(below) > 0 {
				kept[name] = onlyPaths(member, below)
			}
		}
		return kept
	case []any:
		kept := make([]any, min(len(x), keptItemsMax))
		for i := range kept {
			kept[i] = onlyPaths(x[i], paths)
		}
		return kept
	}
	if plainSize(x) > wholeValueMax { // no address is that long
		return nil
	}
	return x
}

// withoutKnownAddresses leaves out the pruned traits whose addresses are already stored, because they would only
// delete the trait's other members.
func (e *Evaluator) withoutKnownAddresses(u *TraitUpdate) *TraitUpdate {
	rest := *u
	rest.Traits = maps.Clone(u.Traits)
	for _, name := range u.Oversize.pruned {
		stored := e.state.Traits.Trusted(name)
		if equalPlain(onlyPaths(stored, pathsBelow(name, e.set.addressPaths())), u.Traits[name]) {
			delete(rest.Traits, name)
		}
	}
	return &rest
}

// sizeMax returns the size that the traits may have after an update, if nothing can be evicted for it. Traits that a
// withdrawal has taken over the limit may change, but not grow.
func (ts Traits) sizeMax(u *TraitUpdate) int {
	if u.Oversize != nil {
		return TraitsMax + withdrawalReserve
	}
	return max(TraitsMax, ts.size())
}

func (ts Traits) size() (size int) {
	for _, t := range ts { // a copy, because measure writes to it
		size += t.measure()
	}
	return size
}

// senderLeftOut is the fault of a trait update with "tooLarge": true.
func senderLeftOut() *Oversize {
	return &Oversize{Why: &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: "its sender has left out the traits that did not fit"}}
}
