package partition

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A user's erasure reaches their owned entities like this (rule 29):
//
//  1. The checkpoint that names the erasure has saved the user, so their snapshot lists every entity to which
//     they wrote, and all their copies are stored.
//  2. Before the driver deletes that snapshot, it appends [OwnedErasures] to the entities' logs. An owner that
//     takes over repeats this with the rest of the deletion.
//  3. An entity that the user owns requests its own erasure at each step, until that has a position.
//
// No partition waits for another, because an erasure can block reading.

// OwnedErasures returns the transfers that report a user's erasure at an instant, in Unix milliseconds, to the
// entities on their list. They may be stored more than once, and in any order.
func OwnedErasures(owned []rules.OwnedKey, at int64, partitions int) []AppendTransfer {
	writers := make(map[membership.UserKey][]uint64)
	for _, o := range owned {
		writers[o.Key] = append(writers[o.Key], o.Writer)
	}
	var all []AppendTransfer
	for _, key := range slices.Sorted(maps.Keys(writers)) {
		if token, err := subject.Encode(string(key)); err == nil { // an invalid key has no log
			t := Transfer{Position: membership.Position{At: recallMark}, Payload: rules.EncodeErasure(key, writers[key], at)}
			all = append(all, AppendTransfer{To: subject.Partition(token, partitions), Transfer: t})
		}
	}
	return all
}

// EncodeHandOver returns the transfer message that gives a writer's entity to a user, so that the writer's erasure
// spares it. It may be stored more than once.
func EncodeHandOver(entity membership.UserKey, writer uint64, to membership.UserKey, at int64) []byte {
	return EncodeTransfer(&Transfer{Position: membership.Position{At: recallMark}, Payload: rules.EncodeHandOver(entity, writer, to, at)})
}

// ownedErasuresMax bounds the erasures in progress to which an entity adds its own, since a checkpoint names
// them all. The other entities ask again at their deadlines.
const ownedErasuresMax = 1024

// onOwnerErased starts the erasure of an entity, unless one is in progress.
func (er *eraser) onOwnerErased(key membership.UserKey) {
	if er.m.phase == running && er.byKey[key] == nil && len(er.byKey)+len(er.log.byKey) < ownedErasuresMax {
		er.byKey[key] = &erasure{key: key, firstMarker: er.markers + 1}
	}
}
