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
	uc.dropHeld(e, func(in *rules.Input) bool { return in.Kind == rules.TransferInput && drop(in.Transfer, in.At) })
}

// dropLeadingTicks discards the ticks that an erased entry holds before any other input. They were for deadlines of
// the erased state, and a step would store an empty snapshot under the erased id.
func (uc *userCache) dropLeadingTicks(e *entry) {
	leading := true
	uc.dropHeld(e, func(in *rules.Input) bool {
		leading = leading && in.Kind == rules.TickInput
		return leading
	})
}

// dropLoneChanges does the same for rule changes, such as a model's load, once a read has shown that the erased key
// has no later snapshot. If it holds nothing of its own, it is like any unknown key, which no change reaches.
func (uc *userCache) dropLoneChanges(e *entry) {
	isOwn := func(h heldInput) bool {
		return !h.isQuery && h.input.Kind != rules.TickInput && h.input.Kind != rules.RulesInput
	}
	backfills := func(c *change) bool { return uc.m.editor.backfills(c, e.key) }
	if slices.ContainsFunc(e.held, isOwn) || slices.ContainsFunc(uc.m.editor.changes, backfills) {
		return
	}
	uc.dropHeld(e, func(in *rules.Input) bool {
		if in.Kind == rules.RulesInput {
			e.createdUnder = in.Rules.Revision()
		}
		return true
	})
}

// dropHeld calls drop for each held input in order, and discards those for which it returns true. Queries stay.
func (uc *userCache) dropHeld(e *entry, drop func(*rules.Input) bool) {
	e.held = slices.DeleteFunc(e.held, func(h heldInput) bool {
		if h.isQuery || !drop(&h.input) {
			return false
		}
		uc.held--
		h.f.noteStepped(h.input.Kind)
		uc.m.log.release(h.f)
		return true
	})
}
