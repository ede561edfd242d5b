package partition

import (
	"fmt"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// backfiller computes the initial state of new conditions from the retained log (rule 20). The driver
// steps temporary user states through the messages before the rules message, and each user gets the
// result with the change.
//
//  1. prepare continues the revision's stored backfill, or begins one. It reads the log beside live work, and
//     then follows the live messages.
//  2. The states move to the [backfillStore] whenever ReplaysMax of them are in memory, and at the log's end
//     after every few messages.
//  3. The revision is appended once all partitions are that far (rule 23).
//  4. Its rules message blocks reading until the backfill has reached it (start). After a crash, that takes the
//     newest indexes and the few messages since the last save.
//
// Every owner finds the same backfill (rule 21), for three reasons. The rules message determines both
// ends of the span. The log keeps that span until the message is done ([PurgeBefore]). And the stored
// checkpoint is read after the log: if it has reached the message, the log may have been purged, so
// this owner gives up ([Superseded]).
type backfiller struct {
	m *Machine

	current *backfill     // nil if none is running
	planned plannedChange // while it waits for earlier sweeps

	recalls  map[uint64]*recallWait // not yet stored, by revision
	outgoing []pendingRecall        // those of them that are not yet appended

	requests map[int]func([]byte) // to the store, by ID
}

// plannedChange is the plan for a change of rule set, which is slow to compute. plan is nil if the change needs no
// backfill.
type plannedChange struct {
	from, to *rules.RuleSet
	plan     *rules.Replay
}

// backfill is the progress of one revision's backfill.
type backfill struct {
	f      *flight // the rules message; nil while reading ahead
	plan   *rules.Replay
	set    *rules.RuleSet
	reach  rules.Reach
	sparse bool // see [rules.Replay.Sparse]
	phase  backfillPhase
	head   backfillHead
	source backfillSource

	keys   map[membership.UserKey]*backfillKey // in memory
	store  *backfillStore                      // the other keys
	erased map[membership.UserKey]logPos       // erasure positions; a key's earlier messages are skipped
	result rules.Backfills

	waiting bool          // for the store or for [ReplayPacked], so no message can be stepped
	resting bool          // a [Rest] is unanswered
	unsaved int           // messages read since the last save began
	save    *backfillSave // nil if none is in progress
	// savedEnd reports that the last finished save began at the log's end. Under load, another follows it at once.
	savedEnd bool
}

type backfillPhase uint8

const (
	notBegun backfillPhase = iota
	openingStore
	readingRange
	readAhead // has reached the log's end and follows live messages
	collectingResult
	comparingCheckpoint
)

// prepare reads a revision's backfill ahead of its rules message, so that live messages need not wait for it.
// It reports whether the revision can be appended.
func (bf *backfiller) prepare(revision uint64) (ready bool) {
	if r := bf.current; r != nil && r.set.Revision() == revision {
		return r.caughtUp() && !r.resting && !r.waiting && (r.save == nil || r.savedEnd) && bf.recalls[revision] == nil
	}
	if bf.dropSkipped(revision) {
		return false
	}
	reach, usable := bf.m.ruleSets.reach(revision)
	reachUnsettled := !usable && bf.m.ruleSets.byRevision[revision] != nil // it may depend on when the message is appended
	if bf.m.log.read.seq == 0 || reachUnsettled {
		return true
	}
	set := bf.m.ruleSets.need(revision)
	if set == nil {
		return false
	}
	if bf.planned.from != bf.m.editor.active || bf.planned.to != set {
		bf.planned = plannedChange{bf.m.editor.active, set, bf.m.cfg.Plan(bf.m.editor.active, set)}
	}
	plan := bf.planned.plan
	if plan == nil {
		return true
	}
	if len(bf.m.sweeper.queue) == 0 && bf.m.rebuilder.current == nil {
		bf.current = bf.newBackfill(plan, set, reach)
		bf.begin()
	}
	return false
}

// start makes the blocked rules message wait for its backfill, reusing one that was read ahead if possible. If
// that is unfinished, another owner was ready for the change, and the store has more.
func (bf *backfiller) start(plan *rules.Replay, set *rules.RuleSet) {
	f, r := bf.m.editor.blocked, bf.current
	overtaken := r != nil && (r.phase != readAhead || r.source.behind) && bf.m.cfg.StoreBackfills
	if r == nil || overtaken || r.set.Revision() != set.Revision() || r.reach != DecodeReach(f.message.Payload, f.at.logTime) {
		r = bf.newBackfill(plan, set, bf.reach(f))
		bf.current = r
	}
	r.f = f
	bf.recalls[set.Revision()].awaitedBy(f)
	bf.advance(r)
}

func (bf *backfiller) newBackfill(plan *rules.Replay, set *rules.RuleSet, reach rules.Reach) *backfill {
	r := &backfill{
		plan: plan, set: set, reach: reach, sparse: plan.Sparse(reach, bf.m.cfg.Forget),
		keys: make(map[membership.UserKey]*backfillKey), erased: make(map[membership.UserKey]logPos),
	}
	r.store = newBackfillStore(bf.m, set.Revision(), reach, func(name string) { bf.onDamaged(r, name) })
	for key, x := range bf.m.eraser.byKey { // into a map; the order does not matter
		r.erased[key] = x.at
	}
	for _, span := range plan.Spans {
		if reach.Keep > 0 && span > reach.Keep && span != rules.Everything {
			r.head.Incomplete = fmt.Sprintf("it requests %s of the log, but the retention is %s", span, reach.Keep)
		}
	}
	return r
}

// reach returns the bounds of a rules message's backfill.
func (bf *backfiller) reach(f *flight) rules.Reach {
	reach := DecodeReach(f.message.Payload, f.at.logTime)
	if bf.m.without(RuleBackfill) {
		reach.Keep = 0
	}
	return reach
}

// pump begins a backfill that waited for the driver's temporary states, and writes a save that waited for its
// recalls: an owner that continues from it would not send them again.
func (bf *backfiller) pump() {
	switch r := bf.current; {
	case r == nil:
	case r.phase == notBegun && !bf.m.rebuilder.backfilling():
		bf.begin()
	case r.save != nil && r.save.records != nil && bf.recalls[r.set.Revision()] == nil:
		bf.writeSave(r)
	}
}

// begin continues the current backfill from its stored head, or else reads its span from the start. After a
// possible power loss, other logs may lack the recalls up to that head, so it is then used only if live messages wait.
func (bf *backfiller) begin() {
	r := bf.current
	r.phase = openingStore
	bf.m.emit(ReplayBegin{Plan: r.plan, Reach: r.reach})
	distrustsHead := bf.m.cfg.Reconcile && r.f == nil
	if !bf.m.cfg.StoreBackfills || distrustsHead {
		bf.beginReading(r)
		return
	}
	r.store.read(r.store.head, func(data []byte) {
		head, usable := decodeHead(data)
		if !usable || head.Seq >= bf.end() {
			bf.beginReading(r)
			return
		}
		r.head = head
		r.source.verify = true
		r.store.open(&head, func() { bf.beginReading(r) })
	})
}

func (bf *backfiller) beginReading(r *backfill) {
	if bf.current != r {
		return
	}
	for _, c := range r.head.Changes {
		bf.m.emit(c)
	}
	bf.readRange(r)
}

// end returns the sequence below which a backfill must read for now.
func (bf *backfiller) end() uint64 {
	if f := bf.m.editor.blocked; f != nil {
		return f.at.seq
	}
	return bf.m.log.read.seq + 1
}

// expect returns the ID for a request to the store, whose response is passed to then.
func (bf *backfiller) expect(then func([]byte)) int {
	id := bf.m.newRangeID()
	bf.requests[id] = then
	return id
}

func (bf *backfiller) onResponse(in BackfillResponse) {
	if then := bf.requests[in.ID]; then != nil {
		delete(bf.requests, in.ID)
		then(in.Data)
	}
}

// onDamaged starts a backfill over because a record is unusable. Usually another owner is ahead and has deleted it;
// that owner's head is later, and stays.
func (bf *backfiller) onDamaged(r *backfill, name string) {
	if r.head.Damaged {
		return
	}
	r.head.Damaged = true
	r.waiting = true
	records := []BackfillRecord{{r.store.head, r.head.encode()}}
	if name != "" {
		records = append(records, BackfillRecord{Name: name})
	}
	r.store.write(records, func() {
		switch {
		case r.f != nil:
			bf.m.giveUp()
		case bf.current == r:
			bf.cancel()
		}
	})
}

// finish requests the result of a backfill that has reached its rules message. It raises an alarm if the log does
// not cover the span.
func (bf *backfiller) finish(r *backfill) {
	if first := r.source.first; r.head.Seq == 0 && first >= r.f.at.seq && first > 1 && r.plan.Spans[0] != rules.Everything {
		r.head.Incomplete = "the log holds no earlier messages"
	}
	if r.head.Incomplete != "" {
		bf.m.emit(Alarm{
			Kind: BackfillShort, Seq: r.f.at.seq,
			Detail: fmt.Sprintf("the backfill of revision %d is incomplete: %s", r.set.Revision(), r.head.Incomplete),
		})
	}
	r.phase = collectingResult
	bf.m.emit(ReplayEnd{At: r.f.at.logTime, Seq: r.f.at.seq})
}

// onReplayed keeps the result until the stored checkpoint has been checked.
func (bf *backfiller) onReplayed(in Replayed) {
	if r := bf.current; r != nil && r.phase == collectingResult {
		r.result = in.Backfill
		r.phase = comparingCheckpoint
		bf.m.checkpoints.read(forBackfill)
	}
}

// onCheckpointRead activates the change, or gives up if another owner has passed the rules message.
func (bf *backfiller) onCheckpointRead(stored *Checkpoint) {
	r := bf.current
	if r == nil || r.phase != comparingCheckpoint {
		return
	}
	if stored == nil || !stored.reaches(r.f.at) || bf.m.without(RuleBackfill) {
		bf.m.editor.activate(r.set, r)
		return
	}
	bf.m.giveUp()
}

// cancel drops the current backfill, if there is one. What it has stored stays.
func (bf *backfiller) cancel() { bf.current = nil }

// onActivated ends all work for the rule set that is being replaced.
func (bf *backfiller) onActivated() {
	bf.cancel()
	bf.planned = plannedChange{}
}

func (bf *backfiller) onRested() {
	if bf.current != nil {
		bf.current.resting = false
	}
}

// statesInUse reports whether the backfill is using the driver's temporary states.
func (bf *backfiller) statesInUse() bool { return bf.current != nil && bf.current.phase != notBegun }

// caughtUp reports whether the backfill has stepped every message that the partition has read.
func (r *backfill) caughtUp() bool {
	return r.phase == readAhead && len(r.source.live) == 0 && !r.source.behind
}

// blocks reports whether a rules message waits for the backfill.
func (r *backfill) blocks() bool { return r != nil && r.f != nil }

// status returns the backfill's progress.
func (r *backfill) status() ReplayStatus {
	s := ReplayStatus{Revision: r.set.Revision(), Seq: r.head.Seq, Below: r.source.below, Ahead: r.f == nil}
	switch {
	case r.phase >= readAhead:
		s.Done = 1
	case s.Seq > 0 && s.Below > r.head.From:
		s.Done = min(1, float64(s.Seq-r.head.From)/float64(s.Below-r.head.From))
	}
	return s
}
