package partition

import (
	"slices"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// entry is a user in memory. Users without an entry have only a snapshot and a timer.
//
// Its phase follows one of these paths:
//
//	loading → activating → active → passivating → gone
//	loading → rebuilding → active       (undecodable snapshot)
//	active → stopping → erasing → gone  (erasure)
//
// A passivated or erased entry that holds inputs loads again. While active, each save goes through
// awaitingTurns, awaitingAcks, capturing, awaitingTransfers and writing, and through comparing if the write is
// refused or in doubt.
//
// An input moves from held to delivered, and leaves that when it is stepped. Its results count in unacked and
// transfers until they are stored.
type entry struct {
	key   membership.UserKey
	phase entryPhase
	save  savePhase

	reconcile    reconcilePhase
	missedChange bool // the loaded snapshot is not valid under sweptTo: its successor was lost
	wasErased    bool // an erasure has deleted its snapshot

	visitor   bool     // had a live event; see userCache
	promoted  bool     // its deadline is among the visitors'; see timerIndex
	evicting  bool     // passivate as soon as it is saved
	dirty     bool     // stepped since the last capture
	queued    bool     // in checkpointer.dirty
	inRound   bool     // the checkpoint round waits for it
	saveAgain bool     // the current save was captured before the round began
	inSweep   bool     // the sweep waits for it to be loaded
	blocksLog bool     // reading is blocked until it is erased
	inUpgrade bool     // the upgrade waits for it to be loaded
	inLRU     bool     // in one of the cache's lists
	queuedAt  int32    // its index in checkpointer.dirty, while queued
	erasure   *erasure // set once the erasure has a position; later inputs are held

	timer keyindex.Timer

	entered []RegisterKey // records that the reconciliation found to say "member"

	createdUnder   uint64         // active revision when the entry was created or last passivated
	storedRevision uint64         // last known storage revision of the snapshot; 0 if there is none
	sweepsAtRead   int            // sweeper.finished when the snapshot was requested
	sweptTo        uint64         // the revision under which that snapshot is valid, if its own is earlier
	loaded         *Snapshot      // read, and waiting for its rule set or activation
	upgradeTo      *rules.RuleSet // replaces the rule set that decoded the snapshot; nil once it is sent to the actor
	writing        *Snapshot      // captured, being written
	encoded        []byte         // the stored snapshot, for packing; nil once the state differs
	packedIn       int            // ID of the generation that takes it, unless it is a visitor; 0 if none
	used           int64          // wall clock at the last input

	behind    []*change   // deferred rule changes, which precede all held inputs
	held      []heldInput // inputs that cannot be delivered yet, in log order
	delivered []delivery  // sent and not yet stepped, in order
	unacked   int32       // transitions and rejections not yet stored
	transfers int32       // transfers not stored
	records   []memberRecord

	turnUpTo  [LastTurn]uint64 // the transitions of the messages up to each sequence get that turn, or an earlier one
	saveAfter uint64           // the last message that was read when the save was requested

	captures          uint32 // how often the state was captured
	capturedTransfers int32  // the part of transfers that precedes the last capture

	prev, next *entry // in its list
}

type entryPhase uint8

const (
	loading    entryPhase = iota
	activating            // the actor is decoding the state
	rebuilding            // from the recorded log
	active
	passivating
	stopping // the actor is being stopped for an erasure
	erasing
	gone
)

type savePhase uint8

const (
	notSaving     savePhase = iota
	awaitingTurns           // inputs are still sent, while the requests up to saveAfter may be waiting
	awaitingAcks            // inputs are held until all sent ones are stepped and acknowledged
	capturing
	awaitingTransfers // captured; its transfers are not stored yet
	writing
	comparing // the stored snapshot or checkpoint is being read to decide whether to write
)

// delivery is an input that was sent to the actor and is not yet stepped.
type delivery struct {
	f     *flight // the message that it comes from
	kind  rules.InputKind
	event *rules.Event // nil for another kind
}

// heldInput is an input or query that waits, in order, until the user's actor can take it.
type heldInput struct {
	input   rules.Input
	f       *flight // stays in flight until the input is stepped
	query   uint64  // the query's ID
	isQuery bool    // if set, input and f are unset
}

// accepts reports whether the actor can be sent inputs now.
func (e *entry) accepts() bool {
	return e.phase == active && e.save != awaitingAcks && e.save != capturing
}

// takesNewInput reports whether an input that arrives now can be sent at once. During an erasure it cannot.
func (e *entry) takesNewInput() bool { return e.accepts() && e.erasure == nil }

// holdsInput reports whether an input, and not only a query, waits for the actor.
func (e *entry) holdsInput() bool {
	return slices.ContainsFunc(e.held, func(h heldInput) bool { return !h.isQuery })
}

// erasedBy reports whether the user is being erased at or before a sequence of the log.
func (e *entry) erasedBy(seq uint64) bool { return e.erasure != nil && e.erasure.at.seq <= seq }

// takeDelivered removes and returns the oldest input that was sent to the actor.
func (e *entry) takeDelivered() delivery {
	d := e.delivered[0]
	e.delivered = e.delivered[1:]
	if len(e.delivered) == 0 {
		e.delivered = nil
	}
	return d
}

// canDefer reports whether a rule change may be deferred for this user: the actor is active, and has no
// pending work that must follow the change.
func (e *entry) canDefer() bool {
	return e.inLRU && e.accepts() && e.erasure == nil && e.reconcile == notReconciling && len(e.held) == 0
}

// starting reports whether the user is still being loaded or rebuilt.
func (e *entry) starting() bool {
	return e.phase == loading || e.phase == activating || e.phase == rebuilding
}

// acked reports whether every sent input is stepped and its transitions are stored. idle also requires that
// its transfers are stored.
func (e *entry) acked() bool { return len(e.delivered) == 0 && e.unacked == 0 }
func (e *entry) idle() bool  { return e.acked() && e.transfers == 0 }

// entryList is a list of entries by time of use, least recent first.
type entryList struct {
	first, last *entry
	len         int
}

func (l *entryList) push(e *entry) {
	e.prev = l.last
	e.next = nil
	e.inLRU = true
	if l.last == nil {
		l.first = e
	} else {
		l.last.next = e
	}
	l.last = e
	l.len++
}

func (l *entryList) remove(e *entry) {
	if !e.inLRU {
		return
	}
	if e.prev == nil {
		l.first = e.next
	} else {
		e.prev.next = e.next
	}
	if e.next == nil {
		l.last = e.prev
	} else {
		e.next.prev = e.prev
	}
	e.prev = nil
	e.next = nil
	e.inLRU = false
	l.len--
}

func (l *entryList) touch(e *entry) {
	if l.last != e {
		l.remove(e)
		l.push(e)
	}
}
