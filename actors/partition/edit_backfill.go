package partition

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// backfiller computes the initial state of new conditions from the retained log (rule 20). The driver
// steps temporary user states through the messages before the rules message, and each user gets the
// result with the change.
//
// The log is normally read ahead, beside live work, before the rules message is appended (prepare).
// Otherwise it is read when that message arrives (start), and reading is blocked meanwhile.
//
// At most ReplaysMax states exist at once. With more keys, the log is read once per range of key
// hashes, and each range is swept before the next begins. Reading resumes after the last.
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
}

// plannedChange is the plan for a change of rule set, which is slow to compute. plan is nil if the change needs no
// backfill.
type plannedChange struct {
	from, to *rules.RuleSet
	plan     *rules.Replay
}

// backfill is the progress of one revision's backfill.
type backfill struct {
	f     *flight // the rules message; nil while reading ahead
	plan  *rules.Replay
	set   *rules.RuleSet
	reach rules.Reach
	phase backfillPhase

	sparse  bool // see [rules.Replay.Sparse]
	dormant dormantKeys

	keyRange   hashRange
	keys       map[membership.UserKey]uint64 // keys in keyRange, with the sequence of their first stepped message
	reading    int                           // ID of the current ReadRange
	below      uint64                        // its end
	recent     []Message                     // while reading ahead: live messages since that ReadRange began
	resting    bool                          // while reading ahead: a [Rest] is unanswered
	first      uint64                        // the log's first sequence
	seq        uint64                        // of the last message read
	logTime    int64                         // ingestion time at seq; 0 before the span
	accepted   acceptedSet                   // transfers seen, to skip duplicates
	events     []*rules.Event                // reused for each batch; the first used of them are taken
	used       int
	scratch    rules.Event // for trait updates
	result     rules.Backfills
	change     *change
	erased     map[membership.UserKey]logPos // erasure positions; a key's earlier messages are skipped
	incomplete string                        // why the log does not cover the span; empty if it does
	alarmed    bool
}

type backfillPhase uint8

const (
	waitingForSweeps backfillPhase = iota
	readingRange
	readAhead // has reached the log's end and follows live messages
	collectingResult
	comparingCheckpoint
	sweepingRange
)

// hashRange is the set of keys whose hash is in [lo, hi).
type hashRange struct{ lo, hi uint64 }

// hashCount is the number of distinct key hashes.
const hashCount = 1 << 32

func (s hashRange) has(key membership.UserKey) bool {
	h := hashOf(key)
	return s.lo <= h && h < s.hi
}

// hashOf is 32-bit FNV-1a.
func hashOf(key membership.UserKey) uint64 {
	hash := uint32(2166136261)
	for i := range len(key) {
		hash = (hash ^ uint32(key[i])) * 16777619
	}
	return uint64(hash)
}

// start makes the blocked rules message wait for its backfill, reusing one that was read ahead if possible.
func (bf *backfiller) start(plan *rules.Replay, set *rules.RuleSet) {
	f := bf.m.editor.blocked
	if bf.attach(f, set) {
		return
	}
	bf.current = bf.newBackfill(plan, set, bf.reach(f))
	bf.current.f = f
	bf.recalls[set.Revision()].awaitedBy(f)
}

func (bf *backfiller) newBackfill(plan *rules.Replay, set *rules.RuleSet, reach rules.Reach) *backfill {
	r := &backfill{
		plan: plan, set: set, reach: reach, sparse: plan.Sparse(reach, bf.m.cfg.Forget), keyRange: hashRange{0, hashCount},
		keys: make(map[membership.UserKey]uint64), erased: make(map[membership.UserKey]logPos),
	}
	for key, x := range bf.m.eraser.byKey { // into a map; the order does not matter
		r.erased[key] = x.at
	}
	for _, span := range plan.Spans {
		if reach.Keep > 0 && span > reach.Keep && span != rules.Everything {
			r.incomplete = fmt.Sprintf("it requests %s of the log, but the retention is %s", span, reach.Keep)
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

// pump starts reading for the next key range once all earlier sweeps have finished.
func (bf *backfiller) pump() {
	r := bf.current
	if !r.blocks() || len(bf.m.sweeper.queue) > 0 || bf.m.rebuilder.backfilling() {
		return
	}
	switch r.phase {
	case waitingForSweeps:
	case sweepingRange:
		r.keyRange = hashRange{r.keyRange.hi, hashCount}
	default:
		return
	}
	r.phase, r.keys = readingRange, make(map[membership.UserKey]uint64)
	r.seq, r.logTime, r.accepted = 0, 0, nil
	r.dormant = dormantKeys{}
	bf.m.emit(ReplayBegin{Plan: r.plan, Reach: r.reach})
	bf.readRange()
}

func (bf *backfiller) readRange() {
	r := bf.current
	r.reading, r.below = bf.m.newRangeID(), bf.m.log.read.seq+1
	if r.recent = nil; r.f != nil {
		r.below = r.f.at.seq
	}
	bf.m.emit(ReadRange{Range: r.reading, Since: r.reach.Before(r.plan.Spans[0]), After: r.seq, Below: r.below})
}

// onRangeRead steps the temporary states through a batch of the log.
func (bf *backfiller) onRangeRead(in RangeRead) {
	r := bf.current
	if r == nil || r.phase != readingRange || in.Range != r.reading {
		return
	}
	r.first, r.used = in.First, 0
	for i := range in.Messages {
		bf.replayMessage(&in.Messages[i], in.First)
	}
	switch {
	case in.More:
		return
	case !in.Done, r.f != nil && r.below < r.f.at.seq:
		bf.readRange()
		return
	case r.f == nil:
		bf.endReadAhead()
		return
	}
	bf.finish()
}

// finish requests the result of a backfill that has reached its rules message.
func (bf *backfiller) finish() {
	r := bf.current
	if r.seq == 0 && r.first >= r.f.at.seq && r.first > 1 && r.plan.Spans[0] != rules.Everything {
		r.incomplete = "the log holds no earlier messages"
	}
	bf.reportIncomplete()
	r.phase = collectingResult
	bf.m.emit(ReplayEnd{At: r.f.at.logTime, Seq: r.f.at.seq})
}

// reportIncomplete raises one alarm if the log does not cover the backfill's span.
func (bf *backfiller) reportIncomplete() {
	r := bf.current
	if r.incomplete == "" || r.alarmed {
		return
	}
	r.alarmed = true
	bf.m.emit(Alarm{
		Kind: BackfillShort, Seq: r.f.at.seq,
		Detail: fmt.Sprintf("the backfill of revision %d is incomplete: %s", r.set.Revision(), r.incomplete),
	})
}

// replayMessage steps the temporary states of the message's key, if the message is in the span and the key in
// the range. Ingestion time is computed from the span's messages alone: earlier ones are too old to raise it.
func (bf *backfiller) replayMessage(msg *Message, first uint64) {
	r, longest := bf.current, bf.current.plan.Spans[0]
	r.seq = msg.Seq
	at, since := LogTime(r.logTime, msg), r.reach.Before(longest)
	if at <= since {
		return
	}
	if msg.Seq == first && first > 1 && at > r.reach.Since(longest) && r.incomplete == "" && longest != rules.Everything {
		r.incomplete = "the log starts at " + membership.FormatTime(at)
	}
	r.logTime = at
	if msg.Kind == RulesMessage {
		bf.replayChange(msg, at)
		return
	}
	if r.accepted.duplicate(msg, since) { // a duplicate link would outrank newer links
		return
	}
	in := rules.Input{At: at, Seq: msg.Seq}
	if r.phase == readingRange && msg.Kind == EventMessage {
		in.Event = r.event()
	}
	key, ok := bf.decodeFor(r, msg, &in)
	if !ok || !r.keyRange.has(key) || bf.isErased(key, &in) {
		return
	}
	if _, known := r.keys[key]; !known {
		if bf.absorb(key, &in) {
			return
		}
		if key = bf.m.cache.intern(key); !bf.addKey(key, msg.Seq) {
			return
		}
	}
	bf.m.emit(ReplayStep{Key: key, Input: in})
}

// addKey starts a key's temporary states at a message, after the messages that were absorbed. It returns
// false if that narrowed the range to exclude the key.
func (bf *backfiller) addKey(key membership.UserKey, seq uint64) bool {
	r := bf.current
	d, absorbed := r.dormant.take(key)
	if r.keys[key] = seq; absorbed {
		r.keys[key] = d.first
	}
	if bf.narrow(); !r.keyRange.has(key) {
		return false
	}
	if absorbed {
		bf.wake(key, d)
	}
	return true
}

// replayChange passes a recorded rule change to the temporary states.
func (bf *backfiller) replayChange(msg *Message, at int64) {
	if revision, err := DecodeRules(msg.Payload); err == nil {
		bf.m.emit(ReplayChange{Revision: revision, At: at, Seq: msg.Seq})
	}
}

// event returns a reusable event. Those of earlier batches have been stepped.
func (r *backfill) event() *rules.Event {
	if r.used == len(r.events) {
		r.events = append(r.events, new(rules.Event))
	}
	r.used++
	return r.events[r.used-1]
}

// narrow halves the key range until its states fit into ReplaysMax.
func (bf *backfiller) narrow() {
	r := bf.current
	for len(r.keys)*len(r.plan.Spans) > bf.m.cfg.ReplaysMax && r.keyRange.hi-r.keyRange.lo > 1 {
		r.keyRange.hi = r.keyRange.lo + (r.keyRange.hi-r.keyRange.lo)/2
		var out []membership.UserKey
		for key := range r.keys { // sorted below
			if !r.keyRange.has(key) {
				out = append(out, key)
			}
		}
		slices.Sort(out)
		for _, key := range out {
			delete(r.keys, key)
			bf.m.emit(ReplayDrop{Key: key})
		}
	}
}

// onReplayed keeps the result until the stored checkpoint has been checked.
func (bf *backfiller) onReplayed(in Replayed) {
	if r := bf.current; r != nil && r.phase == collectingResult {
		r.result, r.keys = in.Backfill, nil
		r.dormant = dormantKeys{}
		r.phase = comparingCheckpoint
		bf.m.checkpoints.read(forBackfill)
	}
}

// onCheckpointRead applies the result, or gives up if another owner has passed the rules message.
func (bf *backfiller) onCheckpointRead(stored *Checkpoint) {
	r := bf.current
	if r == nil || r.phase != comparingCheckpoint {
		return
	}
	if stored == nil || !stored.reaches(r.f.at) || bf.m.without(RuleBackfill) {
		bf.applyRange()
		return
	}
	bf.m.giveUp()
}

// applyRange starts the sweep of the current key range. For the last range, it also activates the change.
func (bf *backfiller) applyRange() {
	r := bf.current
	if r.change == nil {
		r.change = bf.m.editor.newChange(r.f, r.set)
	}
	c := r.change
	c.backfill, r.result = r.result, nil
	if r.keyRange.hi < hashCount {
		r.phase = sweepingRange
		bf.m.sweeper.start(c, r.keyRange)
		return
	}
	bf.current = nil
	bf.m.editor.activate(c, r.keyRange)
}

// cancel drops the current backfill, if there is one.
func (bf *backfiller) cancel() { bf.current = nil }

func (bf *backfiller) onRested() {
	if bf.current != nil {
		bf.current.resting = false
	}
}

// decodeFor is decode for a backfill. A sparse one skips the values of trait updates.
func (bf *backfiller) decodeFor(r *backfill, msg *Message, in *rules.Input) (key membership.UserKey, ok bool) {
	if !r.sparse || msg.Kind != TraitsMessage {
		return bf.decode(r.plan.Set, msg, in)
	}
	u, err := rules.SkimTraits(msg.Payload, msg.Encoding, &r.scratch)
	if err != nil || bf.m.eraser.list.dropsDated(msg, u.Key, u.Timestamp) || bf.m.routed(u.Key) != nil {
		return "", false
	}
	u.Timestamp = Occurred(u.Timestamp, in.At, msg)
	in.Kind, in.Partition, in.Traits = rules.TraitsInput, bf.m.cfg.Partition, u
	return u.Key, true
}

// decode decodes a recorded message into in. It returns false for a message that is invalid, dropped or not a
// user's. Transfers are included because links determine whose history the earlier events are.
func (bf *backfiller) decode(set *rules.RuleSet, msg *Message, in *rules.Input) (key membership.UserKey, ok bool) {
	var err error
	var dropped bool
	in.Partition = bf.m.cfg.Partition
	switch msg.Kind {
	case EventMessage:
		in.Kind = rules.EventInput
		if in.Event == nil {
			in.Event = new(rules.Event)
		}
		if err = set.DecodeEventInto(in.Event, msg.Payload, msg.Encoding); err == nil {
			dropped = bf.m.eraser.list.dropsDated(msg, in.Event.Key, in.Event.Timestamp)
			key, in.Event.Timestamp = in.Event.Key, Occurred(in.Event.Timestamp, in.At, msg)
		}
	case TraitsMessage:
		in.Kind = rules.TraitsInput
		if in.Traits, err = rules.DecodeTraits(msg.Payload, msg.Encoding); err == nil {
			dropped = bf.m.eraser.list.dropsDated(msg, in.Traits.Key, in.Traits.Timestamp)
			key, in.Traits.Timestamp = in.Traits.Key, Occurred(in.Traits.Timestamp, in.At, msg)
		}
	case TransferMessage:
		in.Kind = rules.TransferInput
		if in.Transfer, err = decodeRecorded(set, msg.Payload); err == nil {
			key, dropped = in.Transfer.To, bf.m.eraser.list.DropsTransfer(in.Transfer, msg.Seq)
		}
	default:
		return "", false
	}
	if err == nil {
		err = bf.m.routed(key)
	}
	return key, err == nil && !dropped
}

// statesInUse reports whether the backfill is using the driver's temporary states.
func (bf *backfiller) statesInUse() bool {
	return bf.current != nil && bf.current.phase != waitingForSweeps && bf.current.phase != sweepingRange
}

// prepare reads a revision's backfill ahead of its rules message, so that live messages need not wait for it.
// It reports whether the revision can be appended.
func (bf *backfiller) prepare(revision uint64) (ready bool) {
	if r := bf.current; r != nil && r.set.Revision() == revision {
		return r.phase == readAhead && !r.resting && bf.recalls[revision] == nil
	}
	if bf.dropSkipped(revision) {
		return false
	}
	overdue := bf.m.now-bf.m.ruleSets.defined[revision] > int64(rules.Margin(bf.m.cfg.Keep))/2
	if bf.m.log.read.seq == 0 || overdue && bf.m.ruleSets.byRevision[revision] != nil {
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
	if plan != nil && (len(bf.m.sweeper.queue) > 0 || bf.m.rebuilder.current != nil) {
		return false
	}
	if bf.planned = (plannedChange{}); plan == nil {
		return true
	}
	r := bf.newBackfill(plan, set, rules.Reach{Until: bf.m.ruleSets.defined[revision], Keep: bf.m.cfg.Keep})
	r.phase = readingRange
	bf.current = r
	bf.m.emit(ReplayBegin{Plan: plan, Reach: r.reach})
	bf.readRange()
	return false
}

// blocks reports whether a rules message waits for the backfill.
func (r *backfill) blocks() bool { return r != nil && r.f != nil }

// attach connects a rules message to the backfill that was read ahead. It returns false if their revisions or
// bounds differ.
func (bf *backfiller) attach(f *flight, set *rules.RuleSet) bool {
	r := bf.current
	if r == nil || r.set.Revision() != set.Revision() || r.reach != DecodeReach(f.message.Payload, f.at.logTime) {
		return false
	}
	r.f = f
	bf.recalls[set.Revision()].awaitedBy(f)
	if r.phase == readAhead {
		bf.finish()
	}
	return true
}

// follow feeds a live message to a backfill that is reading ahead, so that nothing is left to read when its
// rules message arrives.
func (bf *backfiller) follow(msg *Message) {
	r := bf.current
	switch {
	case r == nil || r.f != nil || msg.Kind == RulesMessage || bf.m.without(RuleFollow):
	case r.phase == readAhead:
		bf.replayMessage(msg, 0)
	default:
		r.recent = append(r.recent, *msg)
	}
}

// endReadAhead steps the live messages that arrived during the last read. It then rests, so that their
// recalls are reported before the revision is appended.
func (bf *backfiller) endReadAhead() {
	r := bf.current
	for i := range r.recent {
		bf.replayMessage(&r.recent[i], 0)
	}
	r.phase, r.recent, r.events, r.resting = readAhead, nil, nil, true
	bf.m.emit(Rest{})
}

// onErasure drops a key's temporary states if they include messages before its erasure. A resumed erasure may
// find a key that has only later messages, which stay.
func (bf *backfiller) onErasure(x *erasure) {
	r := bf.current
	if r == nil {
		return
	}
	r.erased[x.key] = x.at
	r.dormant.erase(x.key, x.at.seq)
	if first, read := r.keys[x.key]; read && first < x.at.seq {
		delete(r.keys, x.key)
		bf.m.emit(ReplayDrop{Key: x.key})
	}
}

// isErased reports whether a recorded input precedes its key's erasure, which may still be in progress, or
// follows a link from before it (rule 19).
func (bf *backfiller) isErased(key membership.UserKey, in *rules.Input) bool {
	place, erasing := bf.current.erased[key]
	_, listed := bf.m.eraser.erasedSince(key, membership.Position{At: in.At, Seq: in.Seq}, bf.m.log.read.seq)
	if listed || in.Seq < place.seq {
		return true
	}
	return in.Kind == rules.TransferInput && (erasing && in.Transfer.Link.At <= place.logTime || bf.m.eraser.followsErasedLink(in.Transfer, in.At))
}
