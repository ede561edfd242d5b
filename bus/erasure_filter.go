package bus

import (
	"math"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// Hides reports whether a key's log message precedes its erasure or was dropped because of it, as of the last
// Refresh. Such a message stays in the log until its owner deletes it.
func (b *BlockedKeys) Hides(key membership.UserKey, m *partition.Message) bool {
	list := b.listOf(key)
	_, erased := list.ErasedSince(key, membership.Position{At: time.Unix(0, m.Time).UnixMilli(), Seq: m.Seq}, math.MaxUint64)
	t, _ := list.Find(key, math.MaxUint64)
	precedesErasure := erased && m.Seq < t.Seq
	return precedesErasure || list.Drops(m)
}
