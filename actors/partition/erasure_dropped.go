package partition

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

// dropped is the range of the log that may still hold dropped messages.
type dropped struct {
	first, last uint64 // sequences; 0 if there are none
	deleting    bool
	tickAfter   int64 // wall clock: no tick for them before
}

func (d *dropped) deleted(below uint64) {
	if d.first, d.deleting = below, false; d.last < below {
		d.first, d.last = 0, 0
	}
}

// from is [Checkpoint.Dropped] of a checkpoint at a sequence.
func (d *dropped) from(seq uint64) uint64 {
	if d.first > seq {
		return 0
	}
	return d.first
}

// discard drops the flight's message.
func (m *Machine) discard(f *flight) {
	d := &m.dropped
	if d.last = f.at.seq; d.first == 0 || d.first > d.last {
		d.first = d.last
	}
	m.emit(Dropped{Seq: f.at.seq, Kind: f.message.Kind})
}

// refuse rejects an invalid event or trait update, unless it is an erased key's.
func (m *Machine) refuse(f *flight, err error) {
	if m.list.Drops(&f.message) {
		m.discard(f)
		return
	}
	m.reject(f, err)
}

// pumpDropped deletes the dropped messages below the checkpoint. If the log ends with
// one, or with what an import has edited, it appends a tick, at which a checkpoint can lie
// beyond that.
func (m *Machine) pumpDropped() {
	d := &m.dropped
	if d.first == 0 && m.edited == 0 || m.phase != running || !m.opened {
		return
	}
	if saved := m.checkpoint.Seq; !d.deleting && 0 < d.first && d.first < saved && saved <= m.read.seq {
		d.deleting = true
		m.emit(DeleteDropped{From: d.first, Below: min(saved, d.last+1)})
	}
	wanted := d.first > 0 && d.last == m.read.seq || m.edited > 0 && m.read.seq <= m.edited
	if !wanted || m.waits() || m.paused {
		return
	}
	if d.tickAfter <= m.now {
		d.tickAfter = m.now + tickLost
		m.emit(AppendTick{})
	}
	m.arm(d.tickAfter)
}
