package partition

import "slices"

// A checkpoint cannot pass a rule change before its sweep ends, which takes time in proportion to the number of
// users. The next owner would replay all live messages since the change, and new ones would wait for that. So the
// checkpoint also says how far those are done and saved, and that owner skips them (rule 6).
//
// Only messages whose whole effect is in snapshots can be skipped. The range therefore ends at an erasure record, a
// dropped message or another change.

// served returns how far the messages after the floor's rule change are done. It is zero without such a change.
func (lr *logReader) served() Served {
	f := lr.inFlight.first
	i := slices.IndexFunc(lr.m.editor.changes, func(c *change) bool { return c.f == f })
	if i < 0 {
		return Served{}
	}
	c, at := lr.m.editor.changes[i], lr.read
	if f.next != nil {
		at = f.next.before
	}
	if c.skippable != nil && c.skippable.seq < at.seq {
		at = *c.skippable
	}
	if at.seq <= f.at.seq {
		return Served{}
	}
	return Served{Revision: c.revision, Seq: at.seq, Time: at.timestamp, LogTime: at.logTime, Taken: at.accepted.set()}
}

// mustReplayAfter keeps the next owner from skipping the messages after a position.
func (ed *editor) mustReplayAfter(at logPos) {
	for _, c := range ed.changes {
		if c.skippable == nil || at.seq < c.skippable.seq {
			c.skippable = &at
		}
	}
}

// skipServed continues reading after the messages that an earlier owner has served since a change, which has just
// become active. A user who is already in memory may need those messages, for a rebuild.
func (lr *logReader) skipServed(c *change) {
	to := lr.beyond
	lr.beyond = Served{}
	if to.Revision != c.revision || len(lr.m.cache.entries) > 0 || lr.suspected != nil {
		return
	}
	lr.read.seq = to.Seq
	lr.read.timestamp = to.Time
	lr.read.logTime = to.LogTime
	lr.read.accepted = slices.Clip(to.Taken)
	lr.backlog, lr.started = backlog{}, false
	if lr.paused {
		lr.paused = false
		lr.m.emit(Resume{})
	}
	lr.open()
}
