package sim

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules/membership"
)

// checkMemberships checks that every membership record finally agrees with its user state, whichever data was
// lost. Otherwise a user would stay a member forever, or never enter again.
func (w *world) checkMemberships() []audit.Difference {
	registers := make(map[partition.RegisterKey]bool) // whether a member
	for _, t := range w.bus.Transitions() {
		registers[partition.RegisterKey{Audience: t.Audience, Key: t.Key, Shadow: t.Shadow}] = t.Kind == membership.Entered
	}
	held := make(map[partition.RegisterKey]bool)
	for _, o := range w.owners {
		for _, key := range w.keys() {
			if partitionOf(key) != o.p {
				continue
			}
			for _, m := range w.memberships(o, membership.UserKey(key)) {
				held[partition.RegisterKey{Audience: m.Audience, Key: m.Key, Shadow: m.Shadow}] = true
			}
		}
	}
	var out []audit.Difference
	for key := range held { // a set; the order does not matter
		if !registers[key] {
			registers[key] = false // also for an empty record
		}
	}
	for key, member := range registers { // sorted below
		if member != held[key] && !w.unverifiable[key.Key] && !w.isDamaged(key.Key) {
			out = append(out, audit.Difference{
				Kind: audit.Wrong, Register: string(key.Audience) + " " + string(key.Key),
				Detail: fmt.Sprintf("the register says member: %t, the session: %t", member, held[key]),
			})
		}
	}
	slices.SortFunc(out, func(a, b audit.Difference) int { return cmp.Compare(a.Register, b.Register) })
	return out
}

// isDamaged reports whether a key's snapshot is still damaged: no owner has loaded it since, or only one that
// was then superseded.
func (w *world) isDamaged(key membership.UserKey) (damaged bool) {
	w.bus.ReadSnapshot(partitionOf(string(key)), partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
		_, err := partition.DecodeSnapshot(in.Data)
		damaged = in.Data != nil && err != nil
	})
	return damaged
}

// memberships returns a key's memberships according to its state, active or stored.
func (w *world) memberships(o *owner, key membership.UserKey) []membership.Transition {
	if s := w.userState(o, key); s != nil {
		return s.Memberships()
	}
	return nil
}

// userState returns a key's state, active or stored, or nil if it has none.
func (w *world) userState(o *owner, key membership.UserKey) (s *session.Session) {
	if active := o.sessions[key]; active != nil {
		return active
	}
	w.bus.ReadSnapshot(o.p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
		snapshot, err := partition.DecodeSnapshot(in.Data)
		if err != nil {
			return // none, or damaged and not loaded since
		}
		if slices.ContainsFunc(w.erasures[key], func(e partition.Erase) bool { return e.Takes(in.Data) }) {
			return // a lost purge has restored it, and no owner may load it
		}
		w.bus.ReadRuleSet(partition.ReadRuleSet{Revision: snapshot.Revision, Evaluation: snapshot.Evaluation}, func(set partition.RuleSetRead) {
			s, _ = session.Decode(key, snapshot.State, set.Rules, w.userConfig()) // nil if it is damaged
		})
	})
	return s
}
