package partition

import (
	"hash/fnv"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A message that the erasure list drops is deleted from the log once the stored
// checkpoint lies beyond it, so that no owner misses it (rule 9). Until then the
// checkpoint says where such messages begin, and the next owner deletes them.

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
	tickAfter   int64 // wall clock: no tick for them before
}

func (d *droppedRange) deleted(below uint64) {
	if d.first, d.deleting = below, false; d.last < below {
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
	if d.last = f.at.seq; d.first == 0 || d.first > d.last {
		d.first = d.last
	}
	er.m.emit(Dropped{Seq: f.at.seq, Kind: f.message.Kind})
}

// pumpDropped deletes the dropped messages below the checkpoint. If the log ends with
// one, or with what an import has edited, it appends a tick, at which a checkpoint can lie
// beyond that.
func (er *eraser) pumpDropped() {
	d := &er.dropped
	if d.first == 0 && er.edited == 0 || er.m.phase != running || !er.m.log.opened {
		return
	}
	if saved := er.m.checkpoints.stored.Seq; !d.deleting && 0 < d.first && d.first < saved && saved <= er.m.log.read.seq {
		d.deleting = true
		er.m.emit(DeleteDropped{From: d.first, Below: min(saved, d.last+1)})
	}
	wanted := d.first > 0 && d.last == er.m.log.read.seq || er.edited > 0 && er.m.log.read.seq <= er.edited
	if !wanted || er.m.log.blocked() || er.m.log.paused {
		return
	}
	if d.tickAfter <= er.m.now {
		d.tickAfter = er.m.now + tickTimeout
		er.m.emit(AppendTick{})
	}
	er.m.timers.arm(d.tickAfter)
}

// Nobody is a key that was erased: what it did until then, or was given of that
// time, is nobody's. The key itself is not kept.
type Nobody struct {
	Hash uint64 // FNV-1a of the key
	At   int64  // log time of the erasure's place, Unix milliseconds
}

func unlistedHash(key membership.UserKey) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // does not fail
	return h.Sum64()
}

// cutLinks drops what is held for a key that was erased, and what will still
// come, of links from before (rule 19).
func (er *eraser) cutLinks(e *entry, x *erasure) {
	if er.m.without(RuleNobody) {
		return
	}
	n := Nobody{unlistedHash(e.key), x.at.logTime}
	er.unlisted = slices.DeleteFunc(slices.Clone(er.unlisted), func(old Nobody) bool {
		return old.Hash == n.Hash || er.m.cfg.Keep > 0 && old.At <= er.m.log.read.logTime-int64(er.m.cfg.Keep)
	})
	if _, listed := er.list.Find(e.key, x.at.seq); listed {
		return // the erasure list drops such transfers
	}
	er.unlisted = append(er.unlisted, n)
	er.m.cache.dropHeldTransfers(e, er.followsErasedLink)
}

// followsErasedLink reports whether a transfer goes by a link from before its key was
// erased.
func (er *eraser) followsErasedLink(t *rules.Transfer, now int64) bool {
	at := ErasedAt(er.unlisted, t.To)
	return at > 0 && t.Link.At <= at && (er.m.cfg.Keep == 0 || at > now-int64(er.m.cfg.Keep))
}

// ErasedAt returns when a key was erased last, in Unix milliseconds; 0 for never.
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
