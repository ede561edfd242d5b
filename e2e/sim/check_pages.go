package sim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules/membership"
)

// checkPage compares the records that an owner is certain of with the stored ones (rule 41).
func (o *owner) checkPage(key membership.UserKey) {
	w := o.w
	records, certainty := o.machine.Records(key)
	if certainty != partition.Certain || !o.leased() || w.unverifiable[key] {
		return
	}
	got := make(map[uint64]membership.Position)
	for _, r := range records {
		if r.Kind == membership.Entered {
			got[r.Sequence] = r.Position
		}
		read := partition.ReadRegister{Register: partition.RegisterKey{Audience: r.Audience, Shadow: r.Shadow, Key: key}}
		w.bus.ReadRegister(read, func(in partition.RegisterRead) {
			if r.Details == "" {
				in.Last.Details = ""
			}
			if r != in.Last {
				w.wrongPage(o, key, r, in.Last)
			}
		})
	}
	if want := w.storedEntries(key); !maps.Equal(got, want) {
		w.wrongPage(o, key, got, want)
	}
	w.faults["page served"]++
}

// leased reports whether no other owner has run since this one began. Only such an owner's responses count.
func (o *owner) leased() bool {
	return len(o.w.ownersOf(o.p)) == 1 && len(o.w.ended[o.p]) == o.predecessors
}

// storedEntries returns the entries with which a key's records end, by sequence.
func (w *world) storedEntries(key membership.UserKey) map[uint64]membership.Position {
	entries := make(map[uint64]membership.Position)
	seen := make(map[partition.RegisterKey]bool)
	for _, t := range slices.Backward(w.bus.Transitions()) {
		record := partition.RegisterKey{Audience: t.Audience, Shadow: t.Shadow, Key: t.Key}
		if t.Key != key || seen[record] {
			continue
		}
		seen[record] = true
		if t.Kind == membership.Entered {
			entries[t.Sequence] = t.Position
		}
	}
	return entries
}

func (w *world) wrongPage(o *owner, key membership.UserKey, got, want any) {
	detail := fmt.Sprintf("%s, turn %d: the page of %q gets %+v, but the stream has %+v", o, w.turn, key, got, want)
	w.alarms = append(w.alarms, audit.Difference{Kind: audit.Wrong, Detail: detail})
}

// dropDetails makes the stored snapshots like those from before evaluation 22.
func (w *world) dropDetails() {
	for _, user := range w.keys() {
		p, key := partitionOf(user), membership.UserKey(user)
		w.bus.ReadSnapshot(p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
			s, err := partition.DecodeSnapshot(in.Data)
			if err != nil {
				return
			}
			for i := range s.Registers {
				s.Registers[i].Details = ""
			}
			save := partition.SaveSnapshot{Key: key, Data: partition.EncodeSnapshot(s), Revision: in.Revision}
			w.bus.SaveSnapshot(p, save, func(partition.SnapshotSaved) {})
		})
	}
}
