package partition

import (
	"slices"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// rebuilder recovers users whose snapshot cannot be decoded, one at a time (rule 13).
//
// It steps an empty state through the user's messages and the rule changes in the retained log, up
// to the user's first held input. Transitions are published as usual, so stored ones are skipped.
//
// Only an owner that no other owner is ahead of may rebuild. Otherwise the snapshot that it saves
// would be older than the other's checkpoint.
type rebuilder struct {
	m *Machine

	current *rebuild // nil if none is running
	queue   []*entry
}

// rebuild is the progress of one user's rebuild.
type rebuild struct {
	e       *entry
	phase   rebuildPhase
	below   uint64 // sequence of the first held input
	reading int    // ID of the current ReadRange
	first   uint64 // the log's first sequence
	seq     uint64 // of the last message read
	logTime int64  // ingestion time at seq

	accepted acceptedSet // transfers seen, to skip duplicates
	recorded []*flight   // the user's messages and all rules messages
	next     int         // index in recorded of the next one to send
	set      *rules.RuleSet
	deadline int64 // the state's next deadline
}

type rebuildPhase uint8

const (
	checkingOwners rebuildPhase = iota
	readingLog
	steppingState
	readingBackfill // a rule change waits for its backfill
)

// rebuildAhead bounds the recorded messages that are sent and not yet stepped.
const rebuildAhead = 256

// enqueue schedules the rebuild of a user whose snapshot is undecodable.
func (rb *rebuilder) enqueue(e *entry) {
	if rb.m.without(RuleRebuild) {
		rb.m.cache.activate(e, &Snapshot{Revision: rb.m.editor.blankRevision(e), Next: membership.Never})
		return
	}
	e.phase = rebuilding
	e.loaded = nil
	e.upgradeTo = nil
	rb.queue = append(rb.queue, e)
}

// pump starts the next rebuild, or continues the current one.
func (rb *rebuilder) pump() {
	if rb.current == nil && len(rb.queue) > 0 {
		rb.current = &rebuild{e: rb.queue[0], deadline: membership.Never}
		rb.queue = rb.queue[1:]
		rb.m.checkpoints.read(forRebuild)
	}
	if r := rb.current; r != nil && r.phase == steppingState {
		rb.step(r)
	}
}

// onCheckpointRead begins to read the log unless another owner is ahead.
func (rb *rebuilder) onCheckpointRead(stored *Checkpoint) {
	r := rb.current
	if stored != nil && stored.Later(rb.m.checkpoints.recordAt(rb.m.log.read)) {
		rb.m.giveUp()
		return
	}
	r.phase, r.below = readingLog, rb.m.log.read.seq+1
	if i := slices.IndexFunc(r.e.held, func(h heldInput) bool { return !h.isQuery }); i >= 0 {
		r.below = r.e.held[i].input.Seq
		if r.e.held[i].input.Kind == rules.TickInput {
			r.below++ // a tick carries its message's sequence minus one
		}
	}
	if stored != nil { // the next owner would skip these messages, so the new snapshot must have them
		r.below = max(r.below, stored.Beyond.Seq+1)
	}
	rb.readRange(r)
}

func (rb *rebuilder) readRange(r *rebuild) {
	r.reading = rb.m.newRangeID()
	rb.m.emit(ReadRange{Range: r.reading, After: r.seq, Below: r.below})
}

// onRangeRead reports whether the batch belongs to the rebuild, and handles it if so.
func (rb *rebuilder) onRangeRead(in RangeRead) bool {
	r := rb.current
	ours := r != nil && r.phase == readingLog && in.Range == r.reading
	if ours {
		rb.collect(in)
	}
	return ours
}

// collect keeps a batch's rules messages and those of the user.
func (rb *rebuilder) collect(in RangeRead) {
	r := rb.current
	r.first = in.First
	for _, msg := range in.Messages {
		r.seq = msg.Seq
		r.logTime = LogTime(r.logTime, &msg)
		if msg.Kind != RulesMessage {
			in := rules.Input{At: r.logTime}
			if key, ok := rb.decode(rb.m.editor.active, &msg, &in); !ok || key != r.e.key {
				continue
			}
			if !address.IsKey(r.e.key) && r.accepted.duplicate(&msg, -1) { // most changes of an address have no position
				continue
			}
			if _, erased := rb.m.eraser.erasedSince(r.e.key, membership.Position{At: r.logTime, Seq: msg.Seq}, r.below-1); erased {
				continue // not deleted yet
			}
		}
		at := logPos{seq: msg.Seq, timestamp: msg.Time, logTime: r.logTime}
		r.recorded = append(r.recorded, &flight{at: at, message: msg})
	}
	if in.More {
		return
	}
	if !in.Done {
		rb.readRange(r)
		return
	}
	r.phase = steppingState
}

// decode is [backfiller.decode], except that transfers are decoded as for a live user.
func (rb *rebuilder) decode(set *rules.RuleSet, msg *Message, in *rules.Input) (key membership.UserKey, ok bool) {
	if msg.Kind != TransferMessage {
		return rb.m.backfiller.decode(set, msg, in)
	}
	t, err := DecodeTransfer(msg.Payload)
	if err != nil || rb.m.eraser.list.Drops(msg) {
		return "", false
	}
	in.Kind, in.Partition = rules.TransferInput, rb.m.cfg.Partition
	if in.Transfer, err = t.decode(set); err != nil || rb.m.eraser.followsErasedLink(in.Transfer, in.At) {
		return "", false
	}
	return in.Transfer.To, rb.m.routed(in.Transfer.To) == nil
}

// firstRevision returns the revision that was active before the first retained message. In a purged log, the
// first retained change names it. If the retained changes do not reach the entry's revision, that revision is
// used throughout.
func (rb *rebuilder) firstRevision(r *rebuild) uint64 {
	if r.first <= 1 {
		return 0
	}
	from, found := uint64(0), false
	for _, f := range r.recorded {
		if revision, err := DecodeRules(f.message.Payload); f.message.Kind == RulesMessage && err == nil && revision > 0 {
			if !found {
				from, _ = RevisionBefore(f.message.Payload)
				found = true
			}
			if revision >= r.e.createdUnder {
				return from
			}
		}
	}
	return r.e.createdUnder
}

// step sends the next recorded messages to the actor.
func (rb *rebuilder) step(r *rebuild) {
	if r.set == nil { // the actor starts empty, under the rule set of the log's start
		r.set = rb.m.ruleSets.need(rb.firstRevision(r))
		if r.set == nil {
			return
		}
		rb.m.emit(Activate{Key: r.e.key, Rules: r.set})
	}
	for len(r.e.delivered) < rebuildAhead && r.next < len(r.recorded) {
		f := r.recorded[r.next]
		in := rules.Input{At: f.at.logTime, Seq: f.at.seq}
		if f.message.Kind == RulesMessage {
			if !rb.applyChange(r, f, in) {
				return
			}
		} else if _, ok := rb.decode(r.set, &f.message, &in); ok && recalledFor(&f.message) <= r.set.Revision() {
			rb.m.cache.send(r.e, in, f)
		}
		r.next++
	}
	if r.next == len(r.recorded) && len(r.e.delivered) == 0 {
		rb.finish(r)
	}
}

// applyChange sends a recorded rule change to the actor. It returns false if it must wait for the rule set or
// a backfill.
func (rb *rebuilder) applyChange(r *rebuild, f *flight, in rules.Input) bool {
	revision, err := DecodeRules(f.message.Payload)
	if err != nil || revision <= r.set.Revision() {
		return true
	}
	set := rb.m.ruleSets.need(revision)
	if set == nil {
		return false
	}
	plan := rb.m.cfg.Plan(r.set, set)
	if plan != nil && rb.m.backfiller.statesInUse() {
		if rb.m.backfiller.current.blocks() {
			return false
		}
		// The backfill is reading ahead, and its message may never be read while this user's held inputs
		// pause the log. It restarts after the rebuild.
		rb.m.backfiller.cancel()
	}
	r.set = set
	if plan != nil {
		rb.startBackfill(r, f, plan)
		return false
	}
	in.Kind, in.Rules = rules.RulesInput, set
	rb.m.cache.send(r.e, in, f)
	return true
}

// startBackfill computes the user's backfill for a recorded rule change, from the messages before it.
func (rb *rebuilder) startBackfill(r *rebuild, change *flight, plan *rules.Replay) {
	reach := rb.m.backfiller.reach(change)
	rb.m.emit(ReplayBegin{Plan: plan, Reach: reach})
	for _, f := range r.recorded[:r.next] {
		if f.at.logTime <= plan.Before(reach) {
			continue
		}
		in := rules.Input{At: f.at.logTime, Seq: f.at.seq}
		if f.message.Kind == RulesMessage {
			rb.m.backfiller.replayChange(&f.message, f.at.logTime)
		} else if _, ok := rb.m.backfiller.decode(plan.Set, &f.message, &in); ok && plan.Reads(reach, r.e.key, in.At) {
			rb.m.emit(ReplayStep{Key: r.e.key, Input: in})
		}
	}
	rb.m.emit(ReplayEnd{At: change.at.logTime, Seq: change.at.seq})
	r.phase = readingBackfill
}

// onReplayed sends the waiting rule change with its backfill. It reports whether the input belongs to the
// rebuild.
func (rb *rebuilder) onReplayed(in Replayed) bool {
	if !rb.backfilling() {
		return false
	}
	r := rb.current
	f := r.recorded[r.next]
	r.next++
	r.phase = steppingState
	rb.m.cache.send(r.e, rules.Input{
		Kind: rules.RulesInput, At: f.at.logTime, Seq: f.at.seq, Rules: r.set, Backfill: in.Backfill.Of(r.e.key),
	}, f)
	return true
}

// finish makes the rebuilt user active.
func (rb *rebuilder) finish(r *rebuild) {
	rb.current = nil
	rb.m.checkpoints.markDirty(r.e)
	rb.m.cache.begin(r.e, r.set.Revision(), r.deadline)
}

// backfilling reports whether the rebuild is using the driver's backfill states.
func (rb *rebuilder) backfilling() bool {
	return rb.current != nil && rb.current.phase == readingBackfill
}

func (rb *rebuilder) setDeadline(next int64) { rb.current.deadline = next }
