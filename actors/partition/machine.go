package partition

import (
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
	now   int64 // the wall clock as last reported, Unix milliseconds; it may go back
	life  int64 // when this owner started, which tells it from earlier ones; set once

	out      []Effect  // of the current Step
	delivers []Deliver // backs the *Deliver effects in out
	scans    int       // the last scan ID; none is reused
	ranges   int       // the last ReadRange ID; none is reused

	// The jobs. Each writes only its own fields, and changes another job through that job's methods.
	// They share two kinds of record: a user's [entry] and a message's [flight].
	log         logReader
	cache       userCache
	rebuilder   rebuilder
	publisher   publisher
	reconciler  reconciler
	details     detailFiller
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
	running  // the log is being read
	draining // reading has stopped, and the last users are being saved
	drained  // every further input is ignored
)

// New returns the machine of one partition. Its first input is [Start].
func New(cfg Config) *Machine {
	m := &Machine{cfg: cfg.validate()}
	m.log = logReader{m: m, rejects: make(map[uint64]rejection)}
	m.cache = userCache{m: m, entries: make(map[membership.UserKey]*entry)}
	m.rebuilder = rebuilder{m: m}
	m.publisher = publisher{m: m}
	m.reconciler = reconciler{m: m}
	m.details = detailFiller{m: m, loading: make(map[membership.UserKey]MissingDetails)}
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
	m.out = m.out[:0]
	m.delivers = m.delivers[:0]
	if m.phase == drained {
		return nil
	}
	m.apply(in)
	for { // settling may load further users that need no read
		m.cache.activateFresh()
		m.settle()
		if len(m.cache.fresh) == 0 {
			return m.out
		}
	}
}

// apply routes an input to the job that waits for it. Its cases follow an event from the log to the checkpoint.
func (m *Machine) apply(in Input) {
	switch in := in.(type) {
	// A message is read, and its user is loaded and stepped.
	case *Message:
		m.log.onMessage(*in)
	case SnapshotRead:
		m.cache.onSnapshotRead(in)
	case Activated:
		m.cache.onActivated(in)
	case *Stepped:
		m.cache.onStepped(in)

	// The step's results are stored.
	case Published:
		m.publisher.onPublished(in)
	case RegisterRead:
		m.publisher.onRegisterRead(in)
	case TransferStored:
		m.merger.onStored(in)
	case RejectStored:
		m.log.onRejectStored(in)

	// The user is saved, then the checkpoint, and an idle user leaves memory.
	case CheckpointDue:
		m.onCheckpointDue()
	case Captured:
		m.cache.onCaptured(in)
	case SnapshotSaved:
		m.cache.onSnapshotSaved(in)
	case CheckpointSaved:
		m.checkpoints.onSaved(in)
	case Passivated:
		m.cache.onPassivated(in)

	// Time passes.
	case Clock:
		m.onClock(in.Now)
	case TickAppended:
		m.timers.onTickAppended(in)

	default:
		m.applyRare(in)
	}
}

// onCheckpointDue runs the periodic checks, and starts a checkpoint round if one is worthwhile.
func (m *Machine) onCheckpointDue() {
	m.merger.noteStuck()
	m.checkpoints.onDue()
	m.scanner.rescanIfDue()
}

// settle lets each job start the work that an input has made possible. Earlier jobs get spare capacity first.
func (m *Machine) settle() {
	if !m.working() {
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
	m.details.pump()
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

// emit adds an effect to the result of the current Step.
func (m *Machine) emit(e Effect) { m.out = append(m.out, e) }

// emitDeliver emits a [Deliver] without allocating one per message.
func (m *Machine) emitDeliver(e *entry, in rules.Input) {
	m.delivers = append(m.delivers, Deliver{Key: e.key, Input: in, Transient: !e.visitor})
	m.emit(&m.delivers[len(m.delivers)-1])
}

// without reports whether the simulation has disabled a protocol rule.
func (m *Machine) without(r Rule) bool { return m.cfg.Without&r != 0 }

// working reports whether the takeover has ended and the drain has not.
func (m *Machine) working() bool { return m.phase == running || m.phase == draining }

// serving reports whether the log is being read and no drain was requested.
func (m *Machine) serving() bool { return m.phase == running && !m.drainer.savingAhead() }

// steady reports whether the partition has caught up and no drain was requested. Background
// work starts only then.
func (m *Machine) steady() bool {
	return m.serving() && m.log.caughtUp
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

// routed returns a rejection if the key belongs to another partition.
func (m *Machine) routed(key membership.UserKey) error {
	return Routed(key, m.cfg.Partition, m.cfg.Partitions)
}
