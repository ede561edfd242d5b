package partition

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Status describes a machine at one instant.
type Status struct {
	Running  bool // the log is being read
	Caught   bool // every message that the log held when reading began is done
	Counted  bool // [Config.Moved] has been told of every member
	Draining bool
	Paused   bool
	// Reconciled reports that the machine has caught up, and has finished every reconciliation that it needed.
	Reconciled bool

	Seq        uint64 // last message read
	Goal       uint64 // the log's last message when reading began
	LogTime    int64  // Unix milliseconds
	Revision   uint64 // of the active rule set
	Applying   uint64 // the oldest active revision whose transitions are not all stored; 0 if none
	Checkpoint Checkpoint
	// Pending is the oldest revision whose edits the active one lacks, if that is an interim one (rule 27), and
	// otherwise 0. Applied is the newest revision whose transitions, with those of all earlier ones, are stored.
	Pending, Applied uint64
	// LastEdit is Revision, unless that is a load: see [rules.RuleSet.LastEdit].
	LastEdit uint64

	Undone         int   // messages read and not done
	Held           int   // inputs waiting for their user's actor
	Sessions       int   // users that are loading, active or being passivated
	Packed         int   // passivated users whose snapshot is in memory
	Saved          int   // keys that may have a snapshot
	Dirty          int   // upper bound of the users stepped since they were saved
	Unacknowledged int   // transitions, rejections and transfers not yet stored
	Deferrable     int   // of those, the transitions whose request has the [LastTurn]
	Giving         int   // transfers not yet stored
	Stuck          []int // partitions whose logs have accepted no transfer for several checkpoint intervals
	Deadlines      int   // keys with a deadline, active or not
	Sweeps         int   // rule changes that have not reached every user

	// Swept estimates the fraction of the oldest sweep that is done, 0 to 1.
	Swept float64

	Upgrade UpgradeStatus
	Replay  ReplayStatus
}

// UpgradeStatus is the progress of re-evaluating all users under a new evaluation version.
type UpgradeStatus struct {
	UnderWay bool
	Keys     int // users of another version found so far
	Left     int // those of them not yet loaded
}

// ReplayStatus is the progress of a backfill.
type ReplayStatus struct {
	Revision uint64  // that the backfill is for; 0 if none is running
	Seq      uint64  // last message read
	Below    uint64  // end of the range: the rules message
	Ahead    bool    // the revision is not in the log yet, so live messages do not wait
	Keys     float64 // always 0: all keys are read in one pass
	Done     float64 // fraction of the log that is read, 0 to 1
}

// Rules returns the active rule set, or nil early in the takeover.
func (m *Machine) Rules() *rules.RuleSet { return m.editor.active }

// Status returns the machine's status. It is cheap to call.
func (m *Machine) Status() Status {
	s := Status{
		Running: m.phase == running, Caught: m.log.caughtUp, Counted: m.phase >= running && m.log.caughtUp && m.scanner.takeoverScan == 0,
		Draining: m.drainer.roundsLeft > 0 || m.phase == draining || m.phase == drained, Paused: m.log.paused,
		Seq: m.log.read.seq, Goal: m.log.goal, LogTime: m.log.read.logTime,
		Checkpoint: m.checkpoints.stored, Reconciled: m.log.caughtUp && !m.reconciler.owed,
		Undone: m.log.inFlight.len, Held: m.cache.held, Sessions: len(m.cache.entries), Packed: m.cache.packed.len,
		Saved: m.scanner.saved.hashes.Len(), Dirty: len(m.checkpoints.dirty), Unacknowledged: m.unacknowledged(),
		Deferrable: m.publisher.deferrable,
		Giving:     m.merger.unstored, Deadlines: m.timers.len(), Sweeps: len(m.sweeper.queue), Swept: m.sweeper.progress(),
	}
	if u := m.upgrader.current; u != nil {
		s.Upgrade = UpgradeStatus{UnderWay: true, Keys: u.found, Left: u.keys.Len()}
	}
	if r := m.backfiller.current; r != nil {
		s.Replay = r.status()
	}
	if m.editor.active != nil {
		s.Revision, s.LastEdit = m.editor.active.Revision(), m.editor.active.LastEdit()
		s.Pending = m.ruleSets.pending[s.Revision]
	}
	s.Applied = m.log.floor().revision
	if s.Applied < s.Revision {
		s.Applying = s.Applied + 1
	}
	if pending := m.ruleSets.pending[s.Applied]; pending > 0 {
		s.Applied = pending - 1
	}
	for to := 0; m.merger.stuck > 0 && to < m.cfg.Partitions; to++ {
		if m.merger.outboxes[to].stuck() {
			s.Stuck = append(s.Stuck, to)
		}
	}
	return s
}

// HasRead reports whether the partition has caught up after its takeover, and has passed
// every message up to seq to its user.
func (m *Machine) HasRead(seq uint64) bool {
	return m.answersQueries() && m.editor.blocked == nil && m.log.read.seq >= seq
}

// HasTransferred reports whether the transfers that the messages up to seq cause are
// stored in their logs.
func (m *Machine) HasTransferred(seq uint64) bool {
	for f := m.log.inFlight.first; f != nil && f.before.seq < seq; f = f.next {
		if f.mayTransfer > 0 || f.transfers > 0 {
			return false
		}
	}
	return m.HasRead(seq)
}

// HasStored reports whether the transitions of the messages up to seq are stored. It does not wait for a sweep.
func (m *Machine) HasStored(seq uint64) bool {
	for f := m.log.inFlight.first; f != nil && f.before.seq < seq; f = f.next {
		if f.message.Kind != RulesMessage {
			return false
		}
	}
	return m.HasRead(seq)
}

// Busy reports whether a user has an input that is not stepped, or a transition that is
// not stored.
func (m *Machine) Busy(key membership.UserKey) bool {
	e := m.cache.entries[key]
	return e != nil && !e.acked()
}

// unsavedMax bounds the hashes of an [Unsaved], so that its JSON fits into a message.
const unsavedMax = 80_000

// Unsaved is the set of a partition's keys whose stored snapshot may lack a message that the partition has
// read. It may also contain other keys.
type Unsaved struct {
	Hashes []uint32 `json:"hashes,omitempty"` // sorted
	All    bool     `json:"all,omitempty"`    // there are too many to list
}

// Contains reports whether key's stored snapshot may be out of date.
func (u *Unsaved) Contains(key membership.UserKey) bool {
	_, found := slices.BinarySearch(u.Hashes, shortHash(key))
	return found || u.All
}

// shortHash is 32-bit FNV-1a.
func shortHash(key membership.UserKey) uint32 {
	hash := uint32(2166136261)
	for i := range len(key) {
		hash = (hash ^ uint32(key[i])) * 16777619
	}
	return hash
}

// Unsaved returns the keys whose state is ahead of their snapshot, or nil until the
// partition has caught up with its log. It changes nothing.
func (m *Machine) Unsaved() *Unsaved {
	if m.phase != running || !m.log.caughtUp {
		return nil
	}
	u := new(Unsaved)
	for key, e := range m.cache.entries {
		if e.phase == active && !e.dirty && e.save == notSaving && e.idle() && len(e.held) == 0 && e.erasure == nil {
			continue
		}
		if len(u.Hashes) == unsavedMax {
			return &Unsaved{All: true}
		}
		u.Hashes = append(u.Hashes, shortHash(key))
	}
	slices.Sort(u.Hashes)
	return u
}
