package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// handOver is the request that an entity go from some writers to a user, because they are about to be erased.
type handOver struct {
	writers []uint64
	user    membership.UserKey
}

// changeOwner applies a handOver.
func (k *keyAudit) changeOwner(h *handOver) {
	named := func(id string) bool { return slices.Contains(h.writers, writerOf(membership.UserKey(id))) }
	remaining := slices.DeleteFunc(slices.Clone(k.owners), func(w uint64) bool { return slices.Contains(h.writers, w) })
	if k.backfill || len(remaining) == len(k.owners) {
		return
	}
	owner := *k.claimant
	if k.owners = remaining; named(string(owner.key)) {
		owner = body{key: h.user, userID: string(h.user)}
		k.owners, k.durable = append(k.owners, writerOf(h.user)), true
	}
	if named(owner.anonymousID) {
		owner.anonymousID = ""
	}
	k.claimant = &owner
	for i := range k.claims {
		k.claims[i].HandedOver = k.claims[i].HandedOver || named(string(k.claims[i].Owner))
	}
}
