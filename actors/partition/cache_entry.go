package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// entry is one key that the machine has in hand: being loaded, active, or
// being passivated. Keys without an entry are known by their snapshot and
// their timer only.
//
// Its life, by phase: loading (the snapshot is read), activating (the session
// is made of it), active, passivating, gone. A key whose snapshot cannot be
// used is rebuilding instead of activating; one that is erased goes from active
// through forgetting and erasing. An active one is saved now and then, by save:
// quieting (given nothing more, until what it was given is stepped and
// acknowledged), capturing (its state is asked for), giving (captured, while what it
// gave others is not stored yet), writing, and comparing if the write is refused or
// in doubt.
//
// Inputs go from held to delivered, and leave that when they are stepped.
// What comes of them is counted in unacked until it is stored. A session is
// given inputs only while it is active and neither quieting nor capturing: see
// takes.
type entry struct {
	key   membership.UserKey
	phase entryPhase
	save  savePhase

	reconcile reconcilePhase

	evicting  bool     // passivate as soon as it is saved
	dirty     bool     // stepped since the last capture
	queued    bool     // stands in Machine.dirty
	inRound   bool     // the checkpoint round waits for it
	saveAgain bool     // the save under way was captured before the round began
	inSweep   bool     // the sweep waits for it to be loaded
	blocksLog bool     // nothing is read before it is erased
	inUpgrade bool     // the upgrade waits for it to be loaded
	inLRU     bool     // in Machine.recent
	queuedAt  int32    // its index in Machine.dirty, while it is queued
	erasure   *erasure // that has a place: what comes after it is held

	timer timer

	entered []RegisterKey // that say the key is a member, for a reconciliation

	createdUnder   uint64         // revision in force when the entry was made, or its session last passivated
	storedRevision uint64         // revision of the snapshot record, as known
	sweepsAtRead   int            // Machine.sweepsDone when the snapshot was asked for
	loaded         *Snapshot      // read, waiting for its rule set
	upgradeTo      *rules.RuleSet // of this evaluation, which the session has yet to be given
	writing        *Snapshot      // captured, being written
	encoded        []byte         // the snapshot as it is stored, if the session is still like it and it may be packed
	used           int64          // wall clock: when something came last

	behind    []*change   // that the session has not been given, before all that is held
	held      []heldInput // inputs that cannot be delivered yet, in log order
	delivered []delivery  // and not stepped, in order
	unacked   int32       // publications, and rejections of a panic, not acknowledged
	transfers int32       // transfers not stored
	records   []memberRecord

	prev, next *entry // in Machine.recent, while active and not evicting
}

type entryPhase uint8

const (
	loading    entryPhase = iota
	activating            // the session is being decoded
	rebuilding            // from the recorded log
	active
	passivating
	stopping // being passivated, then erased
	erasing
	gone
)

type savePhase uint8

const (
	notSaving    savePhase = iota
	awaitingAcks           // waits until nothing is delivered or unacknowledged
	capturing
	awaitingTransfers // captured, and what it gave others is not stored yet
	writing
	comparing // refused or in doubt: the stored record is being read
)

// delivery is one input that the session has been given and has not stepped.
type delivery struct {
	f     *flight // the message that it comes from
	kind  rules.InputKind
	event *rules.Event // nil for another kind
}

// heldInput is one input that waits until its key's session can take it, in its
// place between the others; or a query, which is answered there.
type heldInput struct {
	input   rules.Input
	f       *flight // the message that is not done before the input is stepped
	query   uint64  // of a query: which
	isQuery bool    // it is a query: input and f are not set
}

// accepts reports whether the entry's session can be given inputs now.
func (e *entry) accepts() bool {
	return e.phase == active && e.save != awaitingAcks && e.save != capturing
}

// canDefer reports whether the entry's session can wait for a change of rules: it is
// active, and nothing is to come of it that must follow the change.
func (e *entry) canDefer() bool {
	return e.inLRU && e.accepts() && e.erasure == nil && e.reconcile == notReconciling && len(e.held) == 0
}

// starting reports whether the entry's session has yet to be given what stands
// between its snapshot and now.
func (e *entry) starting() bool {
	return e.phase == loading || e.phase == activating || e.phase == rebuilding
}

// acked reports whether what its registers say is what the entry's session holds, and
// quiet whether nothing at all is under way for it.
func (e *entry) acked() bool { return len(e.delivered) == 0 && e.unacked == 0 }
func (e *entry) idle() bool  { return e.acked() && e.transfers == 0 }

// entryList is a list of entries by time of use, least recent first.
type entryList struct {
	first, last *entry
	len         int
}

func (l *entryList) push(e *entry) {
	e.prev, e.next, e.inLRU = l.last, nil, true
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
	e.prev, e.next, e.inLRU = nil, nil, false
	l.len--
}

func (l *entryList) touch(e *entry) {
	if l.last != e {
		l.remove(e)
		l.push(e)
	}
}
