package partition

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// unsavedMax bounds the hashes of an [Unsaved], so that its JSON fits into a message.
const unsavedMax = 80_000

// Unsaved is the set of a partition's keys whose stored snapshot may lack something that
// the partition has read. It may also contain other keys.
type Unsaved struct {
	Hashes []uint32 `json:"hashes,omitempty"` // sorted
	All    bool     `json:"all,omitempty"`    // there are too many to list
}

// Contains reports whether key's stored snapshot may be out of date.
func (u *Unsaved) Contains(key membership.UserKey) bool {
	_, found := slices.BinarySearch(u.Hashes, shortHash(key))
	return found || u.All
}

func shortHash(key membership.UserKey) uint32 { return uint32(hashOf(key)) }

// Unsaved returns the keys whose state is ahead of their snapshot, or nil until the
// partition has caught up with its log. It changes nothing.
func (m *Machine) Unsaved() *Unsaved {
	if m.phase != running || !m.caught {
		return nil
	}
	u := new(Unsaved)
	for key, e := range m.keys {
		if e.phase == active && !e.dirty && e.save == notSaving && e.quiet() && len(e.held) == 0 && e.erasure == nil {
			continue
		}
		if len(u.Hashes) == unsavedMax {
			return &Unsaved{All: true}
		}
		u.Hashes = append(u.Hashes, shortHash(key))
	}
	slices.Sort(u.Hashes)
	return u
}
