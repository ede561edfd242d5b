package partition

import (
	"fmt"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Machine is one partition as its owner runs it. It is not safe for
// concurrent use.
//
// A message's way, from arrival to done:
//
//  1. It is read ([Message]): a flight in undone, and log time moves on to it.
//     Keys whose deadline lies at or before that are given a tick first, as far as
//     there is capacity.
//  2. Its key's entry is found, or made and loaded from the key's snapshot.
//     While the entry's session cannot take it, the message waits there as
//     held; else it is delivered ([Deliver]).
//  3. The session has stepped it ([Stepped]). The entry is dirty from then on,
//     the next deadline is in timers, and each transition waits in its
//     register until it is published and acknowledged ([Published]).
//  4. Nothing is left that the flight waits for: the message is done. When all
//     before it are as well, floor lies beyond it.
//  5. A round saves the dirty entries, then the checkpoint at floor
//     ([CheckpointSaved]). Whoever takes over from now on begins after it.
//
// A message that cannot be used is done when it is stored as rejected, a change
// of rules when a sweep has brought it to every key. What has become possible
// by an answer or by time is begun in settle, after each input.
//
// Invariants, at the end of every Step:
//
//	checkpoint <= floor <= read          in log order
//	floor = the message before the first that is not done, else the last read
//	saved(key) only if unacknowledged(key) = 0
//	an entry is dropped only if it is clean, idle and holds nothing
type Machine struct {
	cfg   Config
	phase phase
	now   int64 // wall clock, Unix milliseconds, as last told
	out   []Effect
	// Memory that is used again: of effects, and of events that were stepped.
	delivers []Deliver
	events   []*rules.Event

	// The log.
	reading int  // of the Read in force
	read    mark // last message read
	undone  flightList
	rejects map[uint64]rejection // by sequence, waiting for RejectStored
	blocked *flight              // the rules message whose rule set is being read
	backlog backlog              // read while blocked
	paused  bool
	opened  bool   // LogOpened has come
	rewound bool   // the log lost its tail: the next sequence may be any
	started bool   // a message has been read
	goal    uint64 // the log's last sequence when it was opened
	caught  bool

	// Rules.
	rules     *rules.RuleSet
	ruleSets  map[uint64]*rules.RuleSet // those that a snapshot or a replay may need
	defined   map[uint64]int64          // when they were stored, Unix milliseconds
	changes   []*change                 // since the checkpoint taken over, by revision
	waiting   map[uint64][]*entry       // for a rule set to be read
	head      uint64                    // newest revision available
	appended  uint64                    // last revision appended by this machine
	appendAt  int64                     // wall clock: when that was
	appending bool
	sweeps    []*sweep // the first is under way
	scans     int
	replay    *replay // of the blocked rules message
	ranges    int
	recalls   map[uint64]*recalls             // by revision
	findings  []finding                       // of them, what is not appended yet
	deadlines int                             // the scan for deadlines, 0 once it is done
	forgotten map[membership.UserKey]struct{} // keys erased since it began
	known     keyindex.Map                    // keys loaded since it began
	nobody    []Nobody                        // Checkpoint.Nobody, never changed in place
	barring   int                             // keys that bar the log: see waits

	upgrade    *upgrade                 // from another evaluation, until every key has been decided anew
	uncompared bool                     // Checkpoint.Uncompared
	former     map[formerSet]*ruleSetOf // rule sets of others

	// Keys.
	keys       map[membership.UserKey]*entry
	recent     entryList // active entries, least recently used first
	held       int       // inputs held by entries
	loading    int       // entries being loaded
	new        []*entry  // of them, those that nothing is read for
	packed     packed    // snapshots of keys without an entry
	swept      uint64    // the last change of rules that was brought to every key
	sweepsDone int       // how many sweeps have ended
	stored     savedKeys // who else may have a snapshot
	evicting   int       // entries being saved to be passivated

	// Registers.
	unacked  int // publications not acknowledged
	attempts uint64
	last     StoredTransition
	losses   uint64          // Checkpoint.Losses, and those noticed since
	life     int64           // Start.Now
	senders  map[int]*sender // transfers on their way, by partition
	giving   int             // how many
	verified uint64          // up to here the transitions stream was whole at the takeover

	reconciliation *reconciliation // under way
	unreconciled   bool            // another is to begin
	saveFirst      bool            // after a round that is still to begin
	savingFirst    *round          // after this one
	reconcileIDs   []uint64        // requests that it answers

	// Time.
	timers    timerIndex
	armed     int64 // what the driver was last asked for
	tickSent  int64 // wall clock of the tick under way, 0 if none
	tickAfter int64 // no tick before this wall-clock time
	lead      *lead // nil unless log time is ahead of the clock

	// Checkpoints.
	dirty      []*entry
	evicted    *entry // stands in dirty for each entry that has been dropped
	round      *round
	roundAt    int64      // wall clock: when the last one began
	firstBegun bool       // the round of a log's first checkpoint
	checkpoint Checkpoint // last saved
	written    Checkpoint // last one that was given to be saved, which may be stored or not
	leaving    int        // rounds to make before reading stops, 0 unless a drain was asked for
	stuck      int        // rules messages whose sweep the drain gave up: undone for the next owner
	drainSaved bool       // the checkpoint of the drain is saved, or another owner's is later

	// Erasures.
	erasures     map[membership.UserKey]*erasure
	places       uint64 // ticks appended to give erasures their place
	placeAfter   int64  // no other before this wall-clock time
	erasureAfter int64  // no round for them before this wall-clock time: the last one is in doubt

	inherited map[string]mark // by hash: the places of other owners' erasures whose keys have not been met

	list    *ErasureList // nil without Config.ErasureList
	edited  uint64       // ErasuresRead.Edited
	storing []*flight    // waiting for TombstonesStored
	dropped dropped

	rebuild  *rebuild
	rebuilds []*entry // waiting for theirs

	unsure [][]*entry // whose snapshot waits for the checkpoint, by who reads it together

	suspicion *suspicion
	asking    []asker // for the stored checkpoint, in order
}

// phase is how far the takeover has come.
type phase uint8

const (
	idle phase = iota
	readingCheckpoint
	readingErasures
	checkingTransitions
	readingRules
	running
	draining
	drained
)

// mark is a place in the log with what the checkpoint must know of it.
type mark struct {
	seq      uint64
	raw      int64 // the message's own timestamp, Unix nanoseconds
	logTime  int64 // Unix milliseconds
	revision uint64
	taken    taken // transfers, at and before it
	// evaluation is by which every key has been decided there.
	evaluation int
}

// New returns the machine of one partition. Its first input is [Start].
func New(cfg Config) *Machine {
	return &Machine{
		cfg:       cfg.validate(),
		rejects:   make(map[uint64]rejection),
		ruleSets:  make(map[uint64]*rules.RuleSet),
		defined:   make(map[uint64]int64),
		waiting:   make(map[uint64][]*entry),
		keys:      make(map[membership.UserKey]*entry),
		senders:   make(map[int]*sender),
		former:    make(map[formerSet]*ruleSetOf),
		recalls:   make(map[uint64]*recalls),
		erasures:  make(map[membership.UserKey]*erasure),
		inherited: make(map[string]mark),
		evicted:   &entry{phase: gone},
		armed:     membership.Never,
	}
}

// Step takes one input and returns what to do, in order. The slice is valid
// until the next Step, and so is what a pointer in it leads to. An input that is
// given by a pointer is not kept.
func (m *Machine) Step(in Input) []Effect {
	m.out, m.delivers = m.out[:0], m.delivers[:0]
	if m.phase == drained {
		return nil
	}
	m.apply(in)
	for {
		m.beginNew()
		m.settle()
		if len(m.new) == 0 {
			return m.out
		}
	}
}

func (m *Machine) emit(e Effect) { m.out = append(m.out, e) }

func (m *Machine) apply(in Input) {
	switch in := in.(type) {
	case *Message:
		m.onMessage(*in)
	case *Stepped:
		m.onStepped(in)
	case Published:
		m.onPublished(in)
	case RegisterRead:
		m.onRegisterRead(in)
	case SnapshotRead:
		m.onSnapshotRead(in)
	case Captured:
		m.onCaptured(in)
	case SnapshotSaved:
		m.onSnapshotSaved(in)
	case Passivated:
		m.onPassivated(in)
	case RejectStored:
		m.onRejectStored(in)
	case Clock:
		m.onClock(in.Now)
	case TransferStored:
		m.onTransferStored(in)
	case TickAppended:
		m.onTickAppended(in)
	case CheckpointDue:
		m.noteStuck()
		m.roundDue()
		m.rescanIfDue()
	case CheckpointSaved:
		m.onCheckpointSaved(in)
	default:
		m.applyRare(in)
	}
}

// applyRare takes the inputs of takeover, rule changes and requests.
func (m *Machine) applyRare(in Input) {
	switch in := in.(type) {
	case Start:
		m.onStart(in)
	case CheckpointRead:
		m.onCheckpointRead(in)
	case TransitionChecked:
		m.onTransitionChecked(in)
	case RuleSetRead:
		m.onRuleSetRead(in)
	case SnapshotsScanned:
		m.onSnapshotsScanned(in)
	case LogOpened:
		m.onLogOpened(in)
	case RangeRead:
		m.onRangeRead(in)
	case Replayed:
		m.onReplayed(in)
	case Recalled:
		m.onRecalled(in)
	case Activated:
		m.onActivated(in)
	case Rested:
		m.onRested()
	case RevisionAvailable:
		m.head = max(m.head, in.Revision)
	case RulesAppended:
		m.onRulesAppended(in)
	case Query:
		m.onQuery(in)
	case Forget:
		m.onForget(in)
	case Erased:
		m.onErased(in)
	case Reconcile:
		m.onReconcile(in)
	case RegistersCompared:
		m.onRegistersCompared(in)
	case Drain:
		m.onDrain()
	case Resize:
		m.cfg.SessionsMax = max(1, in.SessionsMax)
	default:
		if !m.applyErasureList(in) {
			panic(fmt.Sprintf("partition: unknown input %T", in))
		}
	}
}

// settle does what any input may have made possible.
func (m *Machine) settle() {
	if m.phase != running && m.phase != draining {
		return
	}
	m.evict()
	m.pumpUpgrade()
	m.pumpSweep()
	m.pumpReplay()
	m.pumpRebuild()
	m.pumpErasures()
	m.pumpDropped()
	m.pumpReconciliation()
	m.firstRound()
	m.pumpRound()
	m.pumpTransfers()
	m.pumpRecalls()
	m.throttle()
	m.tick()
	m.leave()
	m.finish()
	m.appendRules()
}

// finish tells that the log has been caught up with, and ends a drain.
func (m *Machine) finish() {
	if !m.caught && m.opened && m.upgrade == nil && m.caughtUp(m.goal) {
		m.caught = true
		m.unreconciled = m.unreconciled || m.cfg.Reconcile || m.uncompared
		m.emit(Caught{})
	}
	if m.phase == draining {
		m.drain()
	}
}
