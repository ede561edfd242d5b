package partition

import (
	"fmt"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Machine is the state machine of one partition's owner. It is not safe for concurrent use.
//
// Machine only coordinates. It routes each input to the job that waits for it, and then lets
// every job start the work that has become possible. The package comment lists the jobs.
//
// Invariants at the end of every Step:
//
//	checkpoint <= floor <= read, in log order
//	floor is the message before the first one in flight, or else the last one read
//	a user is saved only if none of their transitions is unacknowledged
//	an entry is dropped only if it is saved, idle and holds no input
type Machine struct {
	cfg   Config
	phase phase // advanced by the takeover and the drain
	now   int64 // wall clock as last told, Unix milliseconds
	life  int64 // Start.Now, which tells this owner from earlier ones

	out      []Effect  // of the current Step
	delivers []Deliver // backs the *Deliver effects in out
	scans    int       // last scan ID
	ranges   int       // last ReadRange ID

	// The jobs. Each writes only its own fields, and changes another job through that job's methods.
	// They share two kinds of record: a user's [entry] and a message's [flight].
	log         logReader
	cache       userCache
	rebuilder   rebuilder
	publisher   publisher
	reconciler  reconciler
	merger      merger
	ruleSets    ruleSetCache
	appender    appender
	editor      editor
	sweeper     sweeper
	backfiller  backfiller
	upgrader    upgrader
	timers      timers
	scanner     scanner
	checkpoints checkpointer
	eraser      eraser
	drainer     drainer
}

// phase is the stage of the machine's life: the steps of the takeover, then running and the drain.
type phase uint8

const (
	notStarted phase = iota
	readingCheckpoint
	readingErasures
	checkingTransitions
	readingRules
	running
	draining
	drained
)

// New returns the machine of one partition. Its first input is [Start].
func New(cfg Config) *Machine {
	m := &Machine{cfg: cfg.validate()}
	m.log = logReader{m: m, rejects: make(map[uint64]rejection)}
	m.cache = userCache{m: m, entries: make(map[membership.UserKey]*entry)}
	m.rebuilder = rebuilder{m: m}
	m.publisher = publisher{m: m}
	m.reconciler = reconciler{m: m}
	m.merger = merger{m: m, outboxes: make(map[int]*outbox)}
	m.ruleSets = newRuleSetCache(m)
	m.appender = appender{m: m}
	m.editor = editor{m: m, queued: make(map[*entry][]queuedEffect)}
	m.sweeper = sweeper{m: m}
	m.backfiller = backfiller{m: m, recalls: make(map[uint64]*recallWait), requests: make(map[int]func([]byte))}
	m.upgrader = upgrader{m: m}
	m.timers = timers{m: m, armed: membership.Never}
	m.scanner = scanner{m: m}
	m.checkpoints = checkpointer{m: m, evicted: &entry{phase: gone}}
	m.eraser = eraser{m: m, byKey: make(map[membership.UserKey]*erasure), inherited: make(map[string]logPos)}
	m.eraser.log.byKey = make(map[membership.UserKey]*erasure)
	m.drainer = drainer{m: m}
	return m
}

// Step handles one input and returns the effects to carry out, in order. The slice, and any effect that it
// points to, is valid until the next Step. An input passed by pointer is not retained.
func (m *Machine) Step(in Input) []Effect {
	m.out, m.delivers = m.out[:0], m.delivers[:0]
	if m.phase == drained {
		return nil
	}
	m.apply(in)
	for {
		m.cache.activateFresh()
		m.settle()
		if len(m.cache.fresh) == 0 {
			return m.out
		}
	}
}

func (m *Machine) emit(e Effect) { m.out = append(m.out, e) }

func (m *Machine) apply(in Input) {
	switch in := in.(type) {
	case *Message:
		m.log.onMessage(*in)
	case *Stepped:
		m.cache.onStepped(in)
	case Published:
		m.publisher.onPublished(in)
	case RegisterRead:
		m.publisher.onRegisterRead(in)
	case SnapshotRead:
		m.cache.onSnapshotRead(in)
	case Captured:
		m.cache.onCaptured(in)
	case SnapshotSaved:
		m.cache.onSnapshotSaved(in)
	case Passivated:
		m.cache.onPassivated(in)
	case RejectStored:
		m.log.onRejectStored(in)
	case Clock:
		m.onClock(in.Now)
	case TransferStored:
		m.merger.onStored(in)
	case TickAppended:
		m.timers.onTickAppended(in)
	case CheckpointDue:
		m.merger.noteStuck()
		m.checkpoints.onDue()
		m.scanner.rescanIfDue()
	case CheckpointSaved:
		m.checkpoints.onSaved(in)
	default:
		m.applyRare(in)
	}
}

// applyRare routes the inputs of the takeover, rule changes and requests.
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
		m.log.onOpened(in)
	case RangeRead:
		if !m.rebuilder.onRangeRead(in) {
			m.backfiller.onRangeRead(in)
		}
	case Replayed:
		if !m.rebuilder.onReplayed(in) {
			m.backfiller.onReplayed(in)
		}
	case ReplayPacked:
		m.backfiller.onPacked(in)
	case BackfillResponse:
		m.backfiller.onResponse(in)
	case Recalled:
		m.backfiller.onRecalled(in)
	case Activated:
		m.cache.onActivated(in)
	case Rested:
		m.backfiller.onRested()
		m.sweeper.onRested()
	case RevisionAvailable:
		m.appender.onRevisionAvailable(in)
	case RulesAppended:
		m.appender.onAppended(in)
	case Query:
		m.cache.onQuery(in)
	case Forget:
		m.eraser.onForget(in)
	case Erased:
		m.eraser.onErased(in)
	case LogErased:
		m.eraser.onLogErased(in)
	case ErasuresRead:
		m.onErasuresRead(in)
	case TombstonesStored:
		m.eraser.onTombstonesStored(in)
	case DroppedDeleted:
		m.eraser.dropped.deleted(in.Below)
	case Reconcile:
		m.reconciler.onReconcile(in)
	case RegistersCompared:
		m.reconciler.onRegistersCompared(in)
	case Drain:
		m.drainer.onDrain()
	case Resize:
		m.cfg.SessionsMax = max(1, in.SessionsMax)
	default:
		panic(fmt.Sprintf("partition: unknown input %T", in))
	}
}

// settle lets each job start the work that an input has made possible. Earlier jobs get spare capacity first.
func (m *Machine) settle() {
	if m.phase != running && m.phase != draining {
		return
	}
	m.cache.evict()
	m.upgrader.pump()
	m.sweeper.pump()
	m.backfiller.pump()
	m.rebuilder.pump()
	m.eraser.pump()
	m.eraser.pumpDropped()
	m.reconciler.pump()
	m.checkpoints.earlyRound()
	m.checkpoints.pump()
	m.merger.pump()
	m.backfiller.pumpRecalls()
	m.log.throttle()
	m.timers.pump()
	m.drainer.saveAhead()
	m.log.noteCaughtUp()
	m.drainer.finish()
	m.appender.pump()
}

// emitDeliver emits a [Deliver] without allocating one per message.
func (m *Machine) emitDeliver(e *entry, in rules.Input) {
	m.delivers = append(m.delivers, Deliver{Key: e.key, Input: in, Transient: !e.visitor})
	m.emit(&m.delivers[len(m.delivers)-1])
}

// without reports whether the simulation has disabled a protocol rule.
func (m *Machine) without(r Rule) bool { return m.cfg.Without&r != 0 }

// steady reports whether the partition has caught up and no drain was requested. Background
// work starts only then.
func (m *Machine) steady() bool {
	return m.phase == running && m.log.caughtUp && m.drainer.roundsLeft == 0
}

// unacknowledged counts the transitions, rejections and transfers that steps have produced
// and that are not yet stored.
func (m *Machine) unacknowledged() int { return m.publisher.unacked + m.merger.unstored }

// newScanID returns an ID that matches a scan's responses to its request.
func (m *Machine) newScanID() int {
	m.scans++
	return m.scans
}

// newRangeID is newScanID for a [ReadRange], or another request of a backfill.
func (m *Machine) newRangeID() int {
	m.ranges++
	return m.ranges
}

// onClock sets the wall clock. If it went back, pending waits keep their remaining duration;
// otherwise they would stall until the clock reached its old value.
func (m *Machine) onClock(now int64) {
	if back := m.now - now; back > 0 {
		m.timers.rewindClock(back)
		m.eraser.rewindClock(back)
		m.appender.rewindClock(back)
		m.checkpoints.rewindClock(back)
	}
	m.now = now
	m.timers.onClock()
}

// rewind moves wall-clock instants back by some milliseconds. Zero means unset and stays zero.
func rewind(back int64, instants ...*int64) {
	for _, at := range instants {
		*at = max(*at-back, 0)
	}
}

// giveUp stops a machine that cannot continue, because another owner is ahead or the log has lost messages
// that it waits for.
func (m *Machine) giveUp() {
	m.eraser.abandon(every)
	m.reconciler.abandon()
	ended := m.drainer.roundsLeft > 0 || m.phase == draining
	m.phase = drained
	if ended {
		m.emit(Drained{})
		return
	}
	m.emit(Superseded{})
}

func (m *Machine) routed(key membership.UserKey) error {
	return Routed(key, m.cfg.Partition, m.cfg.Partitions)
}

func (m *Machine) onRuleSetRead(in RuleSetRead) {
	if in.Successor > 0 {
		m.appender.onSuccessor(in.Successor)
		return
	}
	entries := m.ruleSets.add(in)
	if in.Rules.Evaluation() != m.cfg.Evaluation {
		m.cache.resumeLoads(entries)
		return
	}
	if m.phase == readingRules && in.Rules.Revision() == m.checkpoints.stored.Revision {
		m.run(in.Rules)
	}
	m.cache.resumeLoads(entries)
	m.editor.onRuleSetRead(in.Rules)
}

func (m *Machine) onSnapshotsScanned(in SnapshotsScanned) {
	switch {
	case in.Scan == m.scanner.takeoverScan:
		m.scanner.onScanned(in)
	case m.sweeper.scanning(in.Scan):
		m.sweeper.onScanned(in)
	case in.Scan == m.scanner.saved.rescan:
		m.scanner.onRescanned(in)
	}
}
