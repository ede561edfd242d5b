package backtest

import (
	"context"
	"math"
	"slices"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// erasures has the erasure list of each partition.
//
// An erasure deletes a key's transitions and its messages one after the other, and leaves other senders' events about an
// entity. So both the logs and the live transitions can show an erased key. Its tombstone is stored before anything is
// deleted, so lists that are read after both know every key that only one of them has lost.
type erasures []*partition.ErasureList

func (l *Live) readErasures(ctx context.Context) (lists erasures, err error) {
	lists = make(erasures, l.installation.Settings.Partitions)
	for p := range lists {
		if lists[p], err = l.installation.ErasureList(ctx, p); err != nil {
			return nil, err
		}
	}
	return lists, nil
}

// dropCopies removes the simulated copies that an entity's log lacks because the entity was erased.
func (lists erasures) dropCopies(c *copyLog) {
	for id, m := range c.sent { // the order does not matter
		if !c.logged[id] && lists.dropsCopy(id.to, m) {
			delete(c.sent, id)
		}
	}
}

func (lists erasures) dropsCopy(to membership.UserKey, m dryrun.Message) bool {
	decoder := replay.Decoder{Erased: lists[rules.KeyGroup(to, len(lists))]}
	return decoder.DropsTransfer(m.Body)
}

// withoutErased removes the transitions from before their key's erasure, and the memberships that they have left.
func (lists erasures) withoutErased(all []membership.Published, members ...map[recordKey]bool) []membership.Published {
	return slices.DeleteFunc(all, func(t membership.Published) bool {
		_, erased := lists[rules.KeyGroup(t.Key, len(lists))].ErasedSince(t.Key, t.Position, math.MaxUint64)
		if erased {
			for _, m := range members {
				delete(m, recordOf(&t))
			}
		}
		return erased
	})
}
