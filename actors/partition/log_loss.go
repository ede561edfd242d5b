package partition

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/membership"
)

// suspicion is that the log has lost something (rule 9). It is an alarm only
// once the stored checkpoint was read after it: if another owner has come
// further, what is missing may have been purged or erased since, and this one
// must begin anew from there in any case. Reading waits meanwhile.
type suspicion struct {
	alarm Alarm
	// untaken tells that messages from before had been read and not taken: of a log
	// that has lost its tail, nobody knows which of them it still has.
	untaken bool
}

// asker is what the stored checkpoint is read for.
type asker uint8

const (
	forReplay asker = iota
	forSuspicion
	forRebuild
	forSave
)

// askCheckpoint reads the stored checkpoint. Whoever asks gets one that was
// read after that.
func (m *Machine) askCheckpoint(who asker) {
	m.asking = append(m.asking, who)
	if len(m.asking) == 1 {
		m.emit(ReadCheckpoint{})
	}
}

// checkpointAsked gives the first who asked what is stored, and reads it again
// for the next.
func (m *Machine) checkpointAsked(stored *Checkpoint) {
	if len(m.asking) == 0 {
		return
	}
	who := m.asking[0]
	if m.asking = m.asking[1:]; len(m.asking) > 0 {
		m.emit(ReadCheckpoint{})
	}
	switch r := m.replay; {
	case who == forRebuild:
		m.rebuildChecked(stored)
	case who == forSave:
		m.firstOrNot(stored)
	case m.phase != running:
	case who == forReplay && r != nil && r.phase == comparingCheckpoint:
		m.compareCheckpoint(stored)
	case who == forSuspicion && m.suspicion != nil:
		m.settleSuspicion(stored)
	}
}

func (m *Machine) suspect(a Alarm) {
	if m.suspicion == nil {
		m.askCheckpoint(forSuspicion)
	}
	m.suspicion = &suspicion{alarm: a, untaken: m.blocked != nil || len(m.backlog.messages) > 0}
}

// settleSuspicion reports the loss, unless another owner is ahead.
func (m *Machine) settleSuspicion(stored *Checkpoint) {
	a, untaken := m.suspicion.alarm, m.suspicion.untaken
	m.suspicion = nil
	if stored != nil && stored.Later(m.mark(m.read)) {
		m.giveUp()
		return
	}
	m.emit(a)
	if a.Kind == LogTailLost && untaken { // what came since may have their sequences
		m.emit(LossNoticed{}) // who begins anew need not see that there was one
		m.giveUp()
		return
	}
	m.started = true
	if a.Kind == LogTailLost {
		m.unreconciled = true
		m.opened = true
		m.read.seq = 0
		m.goal = 0
		m.appended = 0
		m.replay = nil
		m.rewound = true
	}
	m.readBacklog()
}

// onLogOpened compares where reading begins with the cursor. After a lost tail
// whatever sequence comes next is taken.
func (m *Machine) onLogOpened(in LogOpened) {
	if in.Reading != m.reading {
		return
	}
	if in.Intact || m.read.seq <= m.edited || m.cfg.Without&RuleCursor != 0 {
		if !m.opened {
			m.goal = in.Last
			m.uncompared = m.uncompared || m.read.seq == 0 && in.Last > 0 // who knows by whom it was read before
		}
		m.opened = true
		return
	}
	m.suspect(Alarm{
		Kind: LogTailLost, Seq: m.read.seq,
		Detail: fmt.Sprintf("the message at sequence %d is missing or different; resuming by time after %s",
			m.read.seq, membership.FormatTime(m.read.raw/1e6)),
	})
}

// gap reports whether messages between the last one read and the first one
// that came are missing, which is looked into before it is read.
func (m *Machine) gap(msg Message) bool {
	if m.rewound || m.started || msg.Seq <= max(m.read.seq, m.edited)+1 || m.cfg.Without&RuleCursor != 0 {
		m.rewound, m.started = false, true
		return false
	}
	m.backlog.add(msg)
	m.suspect(Alarm{
		Kind: LogGap, Seq: msg.Seq,
		Detail: fmt.Sprintf("messages %d to %d are missing from the log", m.read.seq+1, msg.Seq-1),
	})
	return true
}
