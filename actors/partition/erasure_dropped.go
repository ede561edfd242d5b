package partition

import (
	"hash/fnv"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A message that the erasure list drops is deleted from the log only once the stored checkpoint is past it,
// so that no owner takes it for lost (rule 9). Until then the checkpoint records where such messages begin,
// so that the next owner can delete them.

// Dropped reports a message that the erasure list dropped. It has no answer.
type Dropped struct {
	Seq  uint64
	Kind MessageKind
}

// DeleteDropped deletes the log messages at or after From and below Below that the stored
// erasure list drops: [DroppedDeleted].
type DeleteDropped struct{ From, Below uint64 }

// DroppedDeleted answers [DeleteDropped].
type DroppedDeleted struct{ Below uint64 }

func (Dropped) isEffect()       {}
func (DeleteDropped) isEffect() {}
func (DroppedDeleted) isInput() {}

// droppedRange is the range of the log that may still hold dropped messages.
type droppedRange struct {
	first, last uint64 // sequences; 0 if there are none
	deleting    bool
	tickAfter   int64 // no tick for them before this wall-clock time
}

func (d *droppedRange) deleted(below uint64) {
	d.first, d.deleting = below, false
	if d.last < below {
		d.first, d.last = 0, 0
	}
}

// from is [Checkpoint.Dropped] of a checkpoint at a sequence.
func (d *droppedRange) from(seq uint64) uint64 {
	if d.first > seq {
		return 0
	}
	return d.first
}

// discard drops the flight's message.
func (er *eraser) discard(f *flight) {
	d := &er.dropped
	d.last = f.at.seq
	if d.first == 0 || d.first > d.last {
		d.first = d.last
	}
	er.m.editor.mustReplayAfter(f.before)
	er.m.emit(Dropped{Seq: f.at.seq, Kind: f.message.Kind})
}

// pumpDropped deletes the dropped messages below the checkpoint. If the log ends with a dropped message, or
// in the part that an import has edited, it appends a tick so that a checkpoint can pass that point.
func (er *eraser) pumpDropped() {
	d := &er.dropped
	nothingToDelete := d.first == 0 && er.edited == 0
	if nothingToDelete || er.m.phase != running || !er.m.log.opened {
		return
	}
	if saved := er.m.checkpoints.stored.Seq; !d.deleting && 0 < d.first && d.first < saved && saved <= er.m.log.read.seq {
		d.deleting = true
		er.m.emit(DeleteDropped{From: d.first, Below: min(saved, d.last+1)})
	}
	endsWithDropped := d.first > 0 && d.last == er.m.log.read.seq
	endsInEditedPart := er.edited > 0 && er.m.log.read.seq <= er.edited
	wanted := endsWithDropped || endsInEditedPart
	if !wanted || er.m.log.blocked() || er.m.log.paused {
		return
	}
	if d.tickAfter <= er.m.now {
		d.tickAfter = er.m.now + tickTimeout
		er.m.emit(AppendTick{})
	}
	er.m.timers.arm(d.tickAfter)
}

// Nobody records an erasure made without an erasure list, so that transfers along the key's earlier links are
// dropped (rule 19). The key itself is not stored.
type Nobody struct {
	Hash uint64 // FNV-1a of the key
	At   int64  // ingestion time of the erasure, Unix milliseconds
}

func unlistedHash(key membership.UserKey) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // does not fail
	return h.Sum64()
}

// cutLinks drops the held and future transfers that reach an erased key along a link from before the erasure
// (rule 19).
func (er *eraser) cutLinks(e *entry, x *erasure) {
	if er.m.without(RuleNobody) {
		return
	}
	n := Nobody{unlistedHash(e.key), x.at.logTime}
	er.unlisted = slices.DeleteFunc(slices.Clone(er.unlisted), func(old Nobody) bool {
		expired := er.m.cfg.Keep > 0 && old.At <= er.m.log.read.logTime-int64(er.m.cfg.Keep)
		return old.Hash == n.Hash || expired
	})
	if _, listed := er.list.Find(e.key, x.at.seq); listed {
		return // the erasure list drops such transfers
	}
	er.unlisted = append(er.unlisted, n)
	er.m.cache.dropHeldTransfers(e, er.followsErasedLink)
}

// followsErasedLink reports whether a transfer follows a link from before its recipient's unlisted erasure.
func (er *eraser) followsErasedLink(t *rules.Transfer, now int64) bool {
	at := ErasedAt(er.unlisted, t.To)
	return at > 0 && t.Link.At <= at && (er.m.cfg.Keep == 0 || at > now-int64(er.m.cfg.Keep))
}

// ErasedAt returns the time of a key's last erasure in Unix milliseconds, or 0.
func ErasedAt(erased []Nobody, key membership.UserKey) int64 {
	if len(erased) == 0 {
		return 0
	}
	hash := unlistedHash(key)
	if i := slices.IndexFunc(erased, func(n Nobody) bool { return n.Hash == hash }); i >= 0 {
		return erased[i].At
	}
	return 0
}
