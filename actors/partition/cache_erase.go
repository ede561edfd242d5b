package partition

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
)

// addErasing adds the entry of a key whose stored data is being deleted. Nothing is loaded.
func (uc *userCache) addErasing(x *erasure) {
	uc.entries[x.key] = &entry{key: x.key, phase: erasing, erasure: x}
}

// continueErasure continues the erasure of a user who has just become active.
func (uc *userCache) continueErasure(e *entry) {
	uc.pin(e)
	if e.erasure.passed { // no round has to name it, and one may be waiting for the held inputs
		uc.m.eraser.startDeletion(e.erasure)
	}
}

// pin protects an active user from eviction during an erasure.
func (uc *userCache) pin(e *entry) {
	uc.endEviction(e)
	uc.listOf(e).remove(e)
}

// dropHeldTransfers discards the entry's held transfers for which drop returns true.
func (uc *userCache) dropHeldTransfers(e *entry, drop func(t *rules.Transfer, at int64) bool) {
	e.held = slices.DeleteFunc(e.held, func(h heldInput) bool {
		isTransfer := !h.isQuery && h.input.Kind == rules.TransferInput
		if !isTransfer || !drop(h.input.Transfer, h.input.At) {
			return false
		}
		uc.held--
		h.f.mayTransfer--
		uc.m.log.release(h.f)
		return true
	})
}
