package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Effect is a request from a [Machine] to its driver. The driver starts a storage effect without waiting and
// retries it until it has a response, unless the response has an [Outcome]: those are tried once. Effects on
// one user's actor ([Activate], [Deliver], [Capture], [Inspect], [Passivate]) are carried out, and responded
// to, in order.
type Effect interface{ isEffect() }

// ReadCheckpoint asks for the partition's checkpoint: [CheckpointRead].
type ReadCheckpoint struct{}

// CheckTransition asks whether the transitions stream still holds this
// transition at its sequence: [TransitionChecked].
type CheckTransition struct{ Transition StoredTransition }

// ReadRuleSet asks for a revision, compiled for an evaluation version: [RuleSetRead]. Revision 0 is the empty
// rule set.
type ReadRuleSet struct {
	Revision   uint64
	Evaluation int
	// Successor asks only for the number of the revision that the logs activate after Revision - 1 (rule 27).
	// A driver whose logs skip no revision may ignore it.
	Successor bool
}

// ScanSnapshots asks for the head of every stored snapshot of the partition:
// [SnapshotsScanned]. With Records, each head also has [SnapshotHead.Record]. A key's snapshot must be reported
// no older than its last save before the scan began.
type ScanSnapshots struct {
	Scan    int
	Records bool
}

// Read asks for the log's messages after the cursor: [LogOpened], then each [Message]. If the cursor's
// message is missing or has another timestamp, reading starts after the cursor's time. A consumer that is
// reset makes the same check, and sends another LogOpened if it cannot continue after the last message
// delivered. A zero cursor is the start of the log.
type Read struct {
	Reading int
	After   Cursor
}

// Cursor is a position in the log: a sequence and that message's raw timestamp, in Unix nanoseconds.
type Cursor struct {
	Seq  uint64
	Time int64
}

// Pause asks the driver to stop delivering messages; some may still come.
type Pause struct{}

// Resume ends a Pause.
type Resume struct{}

// ReadSnapshot asks for the stored snapshot of a key: [SnapshotRead].
type ReadSnapshot struct{ Key membership.UserKey }

// Activate starts a user's actor from State under Rules: [Activated]. If State is nil, the actor starts empty
// and there is no response. With [Config.Unaffected], State may be of an earlier revision than Rules.
type Activate struct {
	Key   membership.UserKey
	State []byte
	Trail []byte // as in [Snapshot]
	Rules *rules.RuleSet
	// Transient says that the user is no visitor, and will be passivated soon unless they become one.
	Transient bool
}

// Deliver steps a user's state: [Stepped]. It is emitted as a pointer.
type Deliver struct {
	Key       membership.UserKey
	Input     rules.Input
	Transient bool // as in [Activate]
}

// Capture asks for a user's encoded state and, optionally, memberships: [Captured].
type Capture struct {
	Key         membership.UserKey
	Memberships bool
}

// Passivate stops a user's actor: [Passivated].
type Passivate struct{ Key membership.UserKey }

// SaveSnapshot replaces a stored snapshot if its revision in the bucket is
// still Revision (0: there is none): [SnapshotSaved].
type SaveSnapshot struct {
	Key      membership.UserKey
	Data     []byte // EncodeSnapshot
	Revision uint64
}

// RegisterKey names a membership record: that of one user in one audience. A shadow audience has separate
// records.
type RegisterKey struct {
	Audience membership.AudienceKey
	Key      membership.UserKey
	Shadow   bool
}

// Publish stores a transition if its membership record's last sequence is still Expected: [Published].
// Attempt matches the response to this request. Stored and Trace come from the message that caused the
// transition. They are zero if a deadline caused it, or if a lost transition is published again.
type Publish struct {
	Register   RegisterKey
	Attempt    uint64
	Expected   uint64
	N          uint64
	Transition *membership.Transition
	Stored     int64 // the message's timestamp in the log, Unix nanoseconds
	Trace      *Trace
	Deferrable bool // its turn is the [LastTurn]
	Turn       Turn // for which a [DeferringBus] may delay it
}

// ReadRegister asks for a membership record's last message: [RegisterRead].
type ReadRegister struct {
	Register   RegisterKey
	Attempt    uint64
	Known      uint64 // the record's last known sequence, or 0
	Deferrable bool   // as in [Publish]
	Turn       Turn   // likewise
}

// Reject stores an invalid message with the reason: [RejectStored]. It is idempotent by Seq.
type Reject struct {
	Seq     uint64
	Kind    MessageKind
	Reason  string
	Detail  string
	Payload []byte
}

// AppendTick appends a tick to the log, for the deadline At (Unix milliseconds) or as a marker:
// [TickAppended].
type AppendTick struct {
	At    int64
	Place Place // zero unless the tick is a marker
	Now   int64 // lower bound for ingestion time; 0 to use the tick's timestamp alone

	Erasures *ErasureRecord // nil unless the tick changes the erasure list
}

// Place identifies a marker tick by the owner that appended it and that owner's counter.
type Place struct {
	Life   int64  `json:"life"` // Start.Now of the machine
	Number uint64 `json:"number"`
}

// AppendRules appends a revision and the log's retention to the log: [RulesAppended]. With Together, the
// driver waits until the owners of all partitions have asked for it (rule 23); the previous revision stays
// active meanwhile.
type AppendRules struct {
	Together bool
	Revision uint64
	Keep     audience.Millis    // 0: forever
	Defined  int64              // when the definitions were stored, Unix milliseconds; set by the driver
	Skips    uint64             // how many revisions directly before it the logs skip (rule 27)
	Fixed    bool               // see [rules.Reach]; set by the driver
	Sessions rules.OpenSessions // likewise
}

// ReadRange asks for one batch of the log's messages between After and Below, both exclusive, in order:
// [RangeRead]. If After is 0, the batch starts at or shortly before the first message stored later than Since
// (Unix milliseconds).
type ReadRange struct {
	Range        int
	Since        int64
	After, Below uint64
	Max          int // batch size, limited so that other work does not wait; set by the driver
}

// Rest yields to other inputs: [Rested] follows once they have had their turn. Background work proceeds in
// small steps between rests.
type Rest struct {
	// Turn asks instead for the partition's next turn to load stored users.
	Turn bool
}

// ReplayBegin starts a backfill with empty temporary states, which are separate from the users' actors. It
// drops those of an earlier backfill.
type ReplayBegin struct {
	Plan  *rules.Replay
	Reach rules.Reach
}

// ReplayStep steps those temporary states of a key whose span covers the input. Their transitions are
// ignored; their transfers are reported by [Recalled].
type ReplayStep struct {
	Key   membership.UserKey
	Input rules.Input
}

// ReplayChange tells the temporary states of a rule change in the log.
type ReplayChange struct {
	Revision uint64
	At       int64
	Seq      uint64
}

// ReplaySkipped gives a key's temporary state the messageIds of the events that the backfill has skipped up to an
// ingestion time: their 64-bit FNV-1a hashes, the oldest first.
type ReplaySkipped struct {
	Key        membership.UserKey
	At         int64
	MessageIDs []uint64
}

// ReplayPack encodes and drops the temporary states of some keys: [ReplayPacked], after every earlier [Recalled].
type ReplayPack struct {
	ID   int
	Keys []membership.UserKey
}

// ReplayUnpack restores a key's temporary states from the result of a [ReplayPack].
type ReplayUnpack struct {
	Key   membership.UserKey
	State []byte
}

// ReplayDrop drops a key's temporary states.
type ReplayDrop struct{ Key membership.UserKey }

// ReplayEnd asks for the backfill's result at a position: [Replayed].
type ReplayEnd struct {
	At  int64
	Seq uint64
}

// Arm asks for a [Clock] at or soon after the wall-clock instant At, Unix
// milliseconds. A later Arm replaces it.
type Arm struct{ At int64 }

// SaveCheckpoint replaces the stored checkpoint unless that one is later:
// [CheckpointSaved].
type SaveCheckpoint struct{ Checkpoint Checkpoint }

// Inspect asks the driver to respond to the query ID from the user's state. Registers are the user's
// membership records as last known. Erased is the time of the last erasure in Unix milliseconds, or 0.
// Unavailable means that the partition is taking over, catching up or draining.
type Inspect struct {
	Key         membership.UserKey
	ID          uint64
	Registers   []Register
	Erased      int64
	Blocked     bool // trait updates are dropped, since the erasure
	Erasing     bool // the log is still being searched for its messages
	Unavailable bool
}

// Erase deletes a key's log messages, rejected messages, membership records and snapshots before a position:
// [Erased]. Later data stays, so a delayed Erase is harmless.
type Erase struct {
	Key    membership.UserKey
	Before membership.Position
}

// Takes reports whether the erasure deletes a stored snapshot of its key: one that is older than the
// position, or undecodable.
func (e Erase) Takes(snapshot []byte) bool {
	h, err := DecodeSnapshotHead(snapshot)
	return err != nil || h.Applied.Compare(e.Before) < 0
}

// Forgotten answers [Forget]. Unavailable is as in [Inspect], and Found as in [Erased].
type Forgotten struct {
	ID          uint64
	Unavailable bool
	Found       bool
}

// CompareRegisters asks for the keys whose stored snapshot and membership records disagree:
// [RegistersCompared]. The result may include keys that are being written, and keys with an undecodable
// snapshot.
type CompareRegisters struct {
	Scan    int
	Details bool // also find the details that snapshots lack
}

// Reconciled answers [Reconcile]. Ended is the number of membership records that a transition repaired.
// Unavailable is as in [Inspect].
type Reconciled struct {
	ID          uint64
	Ended       int
	Unavailable bool
}

// Caught reports that the partition has caught up: every message that the log held when reading began is
// done.
type Caught struct{}

// Drained answers [Drain] and is the last effect. Actors that still run are saved, and the driver may stop
// them.
type Drained struct{}

// LossNoticed reports data loss while the partition is being served. The driver should reconcile all
// partitions.
type LossNoticed struct{}

// Superseded reports that this owner must restart from the stored checkpoint, because another owner is too
// far ahead or the log has lost messages that it waits for. It is the last effect.
type Superseded struct{}

// AlarmKind classifies an [Alarm].
type AlarmKind string

// The alarms. Each is logged at error level and counted.
const (
	LogGap           AlarmKind = "log_gap"           // messages between cursor and first are missing
	LogTailLost      AlarmKind = "log_tail_lost"     // the cursor's message is missing or different
	TransitionsLost  AlarmKind = "transitions_lost"  // the transitions stream lost its tail
	SnapshotUnusable AlarmKind = "snapshot_unusable" // the snapshot is set aside, and the user is rebuilt from the log
	StepPanicked     AlarmKind = "step_panicked"     // the message was rejected, the state kept
	TransfersStuck   AlarmKind = "transfers_stuck"   // another partition's log does not accept transfers
	BackfillShort    AlarmKind = "backfill_short"    // the log no longer covers a backfill's span
	RegisterDiffered AlarmKind = "register_differed" // a membership record disagreed with user state after a loss, and is repaired
	LogAhead         AlarmKind = "log_ahead"         // ingestion time is ahead of the clock; raised by the driver
)

// Alarm reports a fault that the machine survived.
type Alarm struct {
	Kind   AlarmKind
	Key    membership.UserKey
	Seq    uint64
	Detail string
}

func (ReadCheckpoint) isEffect()   {}
func (CheckTransition) isEffect()  {}
func (ReadRuleSet) isEffect()      {}
func (ScanSnapshots) isEffect()    {}
func (Read) isEffect()             {}
func (Pause) isEffect()            {}
func (Resume) isEffect()           {}
func (ReadSnapshot) isEffect()     {}
func (Activate) isEffect()         {}
func (Deliver) isEffect()          {}
func (Capture) isEffect()          {}
func (Passivate) isEffect()        {}
func (SaveSnapshot) isEffect()     {}
func (Publish) isEffect()          {}
func (ReadRegister) isEffect()     {}
func (Reject) isEffect()           {}
func (AppendTick) isEffect()       {}
func (AppendRules) isEffect()      {}
func (ReadRange) isEffect()        {}
func (Rest) isEffect()             {}
func (ReplayBegin) isEffect()      {}
func (ReplayStep) isEffect()       {}
func (ReplayChange) isEffect()     {}
func (ReplaySkipped) isEffect()    {}
func (ReplayPack) isEffect()       {}
func (ReplayUnpack) isEffect()     {}
func (ReplayDrop) isEffect()       {}
func (ReplayEnd) isEffect()        {}
func (LossNoticed) isEffect()      {}
func (Superseded) isEffect()       {}
func (Arm) isEffect()              {}
func (SaveCheckpoint) isEffect()   {}
func (Inspect) isEffect()          {}
func (Erase) isEffect()            {}
func (Forgotten) isEffect()        {}
func (CompareRegisters) isEffect() {}
func (Reconciled) isEffect()       {}
func (Caught) isEffect()           {}
func (Drained) isEffect()          {}
func (Alarm) isEffect()            {}
