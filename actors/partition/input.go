package partition

import (
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Input is an event that the driver passes to [Machine.Step]. Each type's comment names the effect that it
// answers, if any.
type Input interface{ isInput() }

// Start begins the takeover. It is the first input.
type Start struct{ Now int64 }

// Clock reports the wall-clock time in Unix milliseconds. It answers [Arm] and may also come at any time. The
// driver must send it when the clock is set back.
type Clock struct{ Now int64 }

// CheckpointDue asks for a checkpoint round now. The caller sends it at its
// checkpoint interval.
type CheckpointDue struct{}

// Drain asks the machine to finish the messages in flight, save every user and the checkpoint, and emit
// [Drained]. Most users are saved while the partition is still being served.
type Drain struct{}

// Resize changes [Config.SessionsMax].
type Resize struct{ SessionsMax int }

// RevisionAvailable reports the newest revision in the definitions bucket. The machine appends the missing
// revisions to its log, in order.
type RevisionAvailable struct{ Revision uint64 }

// CheckpointRead answers [ReadCheckpoint]. A nil Checkpoint means there is
// none: the partition is new.
type CheckpointRead struct{ Checkpoint *Checkpoint }

// TransitionChecked answers [CheckTransition].
type TransitionChecked struct {
	Intact bool
	// Removed reports that the stream has passed the sequence but holds no message there: an exit expired,
	// the limit per subject removed it, or its key was erased. A tail that was lost, overwritten and then
	// removed looks the same.
	Removed bool
}

// RuleSetRead answers [ReadRuleSet].
type RuleSetRead struct {
	Rules    *rules.RuleSet
	Defined  int64              // when the definitions were stored, Unix milliseconds
	Fixed    bool               // see [rules.Reach]
	Sessions rules.OpenSessions // of all partitions
	// Pending is set for an interim revision (rule 27): the oldest revision whose edits it lacks.
	Pending uint64
	// Successor is the only field of the response to a request for it.
	Successor uint64
}

// SnapshotsScanned answers [ScanSnapshots] in any number of batches; the last has Done set. All then reports
// that the scan found every key with a snapshot, except those first saved after it began.
type SnapshotsScanned struct {
	Scan  int // of the effect it answers
	Heads []SnapshotHead
	Done  bool
	All   bool
}

// SnapshotHead is the part of a stored snapshot that a scan reads.
type SnapshotHead struct {
	Key      membership.UserKey
	Next     int64  // next deadline, Unix milliseconds; membership.Never if none
	Revision uint64 // of the rule set it was taken under
	// Evaluation is the version that last evaluated the key.
	Evaluation int
	Applied    membership.Position // of the last input
	Members    []Membership
	Unusable   bool // the snapshot is undecodable, and only Key is set
	// Record is the stored snapshot, or the first part of a large one, if [ScanSnapshots] asked for it.
	Record []byte
}

// LogOpened answers [Read], before the first message. Last is the log's last sequence, or 0 if it is empty.
// Intact reports whether the cursor's message still exists with its recorded timestamp; if not, reading
// starts after that time. First and Last name existing messages, so one deleted at the log's end does not
// count.
type LogOpened struct {
	Reading     int // of the effect it answers
	First, Last uint64
	Intact      bool
}

// MessageKind is the last token of a log subject.
type MessageKind = subject.Kind

// The kinds of log message.
const (
	EventMessage    = subject.KindEvents
	TraitsMessage   = subject.KindTraits
	TickMessage     = subject.KindTick
	RulesMessage    = subject.KindRules
	TransferMessage = subject.KindTransfers
)

// Message is one message of the log, in sequence order.
type Message struct {
	Reading  int // of the Read it belongs to
	Seq      uint64
	Time     int64 // the stream's timestamp, Unix nanoseconds
	Kind     MessageKind
	Encoding membership.Encoding
	Payload  []byte // retained
	Trace    *Trace // nil unless the message is traced
	// PublishID is the Nats-Msg-Id header, if it counts: see [rules.Event.SetPublishID].
	PublishID string
	// WholeOnly is set for a message from before evaluation 21: see [rules.Input.WholeOnly].
	WholeOnly bool
}

// Trace holds a [Message]'s W3C Trace Context headers. The machine copies it, unread, to the [Publish] of
// each transition that the message causes.
type Trace struct {
	Parent string // traceparent
	State  string // tracestate
}

// SnapshotRead answers [ReadSnapshot]. Data is nil if there is none; Revision
// is the record's revision in its bucket, 0 if there is none.
type SnapshotRead struct {
	Key      membership.UserKey
	Data     []byte
	Revision uint64
}

// Stepped answers [Deliver]. Rejection is set if the step failed and left the state unchanged. Left is set if
// only part of the input could be applied, and describes the rest.
type Stepped struct {
	Key         membership.UserKey
	Skipped     bool
	Transitions []membership.Transition // owned by the machine from here on
	Transfers   []rules.EncodedTransfer // likewise
	Next        int64
	Rejection   *membership.Rejection
	Left        *membership.Rejection
	Erase       bool // the key is an entity whose owner was erased
	Extent      rules.Extent
}

// Activated answers [Activate]. If Err is set, the state was undecodable and no actor was started.
type Activated struct {
	Key membership.UserKey
	Err error
}

// Captured answers [Capture] with the user's encoded state after all earlier deliveries. Its other fields are
// as in [Snapshot].
type Captured struct {
	Key        membership.UserKey
	State      []byte
	AppliedAt  int64
	AppliedSeq uint64
	Next       int64 // as in [Snapshot]: it may be later than the last [Stepped] reported
	Silent     int64
	Revision   uint64
	Trail      []byte // as in [Snapshot]
	// Memberships is not nil if it was requested. It holds an entry transition without a position for each
	// membership, sorted by (audience, shadow). The machine takes ownership of it.
	Memberships []membership.Transition
}

// Recalled reports anonymous history that a [ReplayStep] produced for the user into whom the key was merged.
type Recalled struct {
	Revision uint64 // that the backfill is for
	Seq      uint64 // of the message that was stepped
	Span     int    // see [rules.Transfer]
	rules.EncodedTransfer
}

// Passivated answers [Passivate]: the actor has stopped.
type Passivated struct{ Key membership.UserKey }

// Outcome is how a conditional write ended.
type Outcome uint8

// The outcomes. Doubt means that it is not known whether the write was
// stored: a time-out, a lost acknowledgement, a leader change.
const (
	Stored Outcome = iota
	Refused
	Doubt
)

// SnapshotSaved answers [SaveSnapshot]. Revision is the new one if stored.
type SnapshotSaved struct {
	Key      membership.UserKey
	Outcome  Outcome
	Revision uint64
}

// CheckpointSaved answers [SaveCheckpoint]. Refused means another owner has
// saved a later one.
type CheckpointSaved struct{ Outcome Outcome }

// Published answers [Publish]. Seq is the stored message's sequence in the
// transitions stream.
type Published struct {
	Register RegisterKey
	Attempt  uint64
	Outcome  Outcome
	Seq      uint64
	At       int64 // when it was acknowledged, Unix milliseconds
}

// RegisterRead answers [ReadRegister], from the stream's leader. A zero Last.Sequence means that the
// membership record is empty.
type RegisterRead struct {
	Register RegisterKey
	Attempt  uint64
	Last     Register
}

// RejectStored answers [Reject].
type RejectStored struct{ Seq uint64 }

// TickAppended answers [AppendTick]. Outcome Stored or Doubt; either way a
// tick may come back through the log, or not.
type TickAppended struct {
	Place   Place
	Outcome Outcome
}

// RulesAppended answers [AppendRules].
type RulesAppended struct {
	Revision uint64
	Outcome  Outcome
	// Successor is set if the revision was refused because the logs skip it: the one to append instead.
	Successor uint64
}

// RangeRead answers [ReadRange]. First is the log's first sequence, or its next one if the log is empty. Done
// reports the end of the range; without it there is at least one message.
type RangeRead struct {
	Range    int
	First    uint64
	Messages []Message
	Done     bool
	// More reports that the rest of the batch follows without another request. Small parts keep live work
	// from waiting.
	More bool
}

// Rested answers [Rest].
type Rested struct{}

// ReplayPacked answers [ReplayPack], in the order of its keys. Found says which may have a backfill.
type ReplayPacked struct {
	ID     int
	States [][]byte
	Found  []bool
	// Promising says which keys a sweep should load first: see [rules.Replay.Promising]. It may be nil.
	Promising []bool
}

// Replayed answers [ReplayEnd] with the initial state of each stepped key's new conditions.
type Replayed struct {
	Backfill rules.Backfills
}

// Query asks for a user's state after every message read so far. The response is the effect [Inspect] with
// the same ID.
type Query struct {
	Key membership.UserKey
	ID  uint64
	// Background says that the query is no sign of a visit, so the user is not cached for it. Without AwaitsUpTo,
	// their transitions also keep their [Turn].
	Background bool
	// AwaitsUpTo, unless it is 0, says that the caller waits for the user's deadlines up to that instant. The next
	// message of the log fires them. The response does not wait for that, so the caller repeats the query.
	AwaitsUpTo int64
}

// Forget erases a key. [Forgotten] follows when the erasure is complete.
type Forget struct {
	Key membership.UserKey
	ID  uint64
}

// Erased answers [Erase]. Found reports that the key had stored data.
type Erased struct {
	Key   membership.UserKey
	Found bool
}

// Reconcile compares membership records with user state and repairs the differences. The response is
// [Reconciled].
type Reconcile struct{ ID uint64 }

// RegistersCompared answers [CompareRegisters], in any number of batches; Done
// ends them.
type RegistersCompared struct {
	Scan    int // of the effect it answers
	Found   []Disagreement
	Missing []MissingDetails
	Done    bool
}

func (Start) isInput()             {}
func (Clock) isInput()             {}
func (CheckpointDue) isInput()     {}
func (Drain) isInput()             {}
func (Resize) isInput()            {}
func (RevisionAvailable) isInput() {}
func (CheckpointRead) isInput()    {}
func (TransitionChecked) isInput() {}
func (RuleSetRead) isInput()       {}
func (SnapshotsScanned) isInput()  {}
func (LogOpened) isInput()         {}
func (*Message) isInput()          {}
func (SnapshotRead) isInput()      {}
func (*Stepped) isInput()          {}
func (Activated) isInput()         {}
func (Captured) isInput()          {}
func (Recalled) isInput()          {}
func (Passivated) isInput()        {}
func (SnapshotSaved) isInput()     {}
func (CheckpointSaved) isInput()   {}
func (Published) isInput()         {}
func (RegisterRead) isInput()      {}
func (RejectStored) isInput()      {}
func (TickAppended) isInput()      {}
func (RulesAppended) isInput()     {}
func (RangeRead) isInput()         {}
func (Rested) isInput()            {}
func (ReplayPacked) isInput()      {}
func (Replayed) isInput()          {}
func (Query) isInput()             {}
func (Forget) isInput()            {}
func (Erased) isInput()            {}
func (Reconcile) isInput()         {}
func (RegistersCompared) isInput() {}
