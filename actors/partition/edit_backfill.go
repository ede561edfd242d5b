package partition

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// replay is what a rules message waits for whose new conditions begin with
// what the recorded log says: fresh sessions are stepped by the log's messages
// before it, and what they hold at the end comes with the change to each key.
// Reading waits meanwhile, since nothing after the message can be applied.
//
// At most ReplaysMax sessions are stepped at once: if there are more, the keys
// are taken a slice of their hashes at a time, and the log is read once for
// each slice. A slice that is done has been brought to all of its keys before
// the next begins; after the last one reading goes on.
//
// That another attempt gives the same rests on three things. What is read ends
// before the rules message and begins at an instant that follows from it. The
// log promises to keep what is read until the message is done ([Purgeable]).
// And the stored checkpoint is read after the log: if it has come to the
// message, another owner is done with it, the log may have been purged, and
// this one is behind and gives up ([Superseded]).
type replay struct {
	f     *flight // the rules message; nil while it is read ahead
	plan  *rules.Replay
	set   *rules.RuleSet
	reach rules.Reach
	phase replayPhase

	slice    slice
	keys     map[membership.UserKey]uint64 // of the slice, with the sequence of the first message stepped
	reading  int                           // of the ReadRange under way
	below    uint64                        // its end
	recent   []Message                     // ahead: what has come since that began
	resting  bool                          // ahead: a [Rest] is under way
	first    uint64                        // of the log
	seq      uint64                        // of the last message read
	logTime  int64                         // there; 0 before the first that is of interest
	taken    taken                         // transfers, since then
	events   []*rules.Event                // to be used again, the first used of them by this step
	used     int
	backfill rules.Backfills
	change   *change
	erased   map[membership.UserKey]mark // the places of erasures: what there is of the key before goes
	short    string                      // what is missing of what was asked for
	alarmed  bool
}

type replayPhase uint8

const (
	waitingForSweeps replayPhase = iota
	readingRange
	readAhead // as far as the log went
	endingSessions
	comparingCheckpoint
	sweepingSlice
)

// slice is the keys whose hash is at or after lo and before hi.
type slice struct{ lo, hi uint64 }

// hashes is how many hashes there are.
const hashes = 1 << 32

func (s slice) has(key membership.UserKey) bool {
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

// startReplay has the blocked rules message wait for the recorded log.
func (m *Machine) startReplay(plan *rules.Replay, set *rules.RuleSet) {
	f := m.blocked
	if m.arrive(f, set) {
		return
	}
	m.replay = m.newReplay(plan, set, m.reach(f))
	m.replay.f = f
	m.recalls[set.Revision()].awaitedBy(f)
}

func (m *Machine) newReplay(plan *rules.Replay, set *rules.RuleSet, reach rules.Reach) *replay {
	r := &replay{
		plan: plan, set: set, reach: reach, slice: slice{0, hashes},
		keys: make(map[membership.UserKey]uint64), erased: make(map[membership.UserKey]mark),
	}
	for key, x := range m.erasures { // into a map; the order does not matter
		r.erased[key] = x.at
	}
	for _, span := range plan.Spans {
		if reach.Keep > 0 && span > reach.Keep && span != rules.Everything {
			r.short = fmt.Sprintf("it requests %s of the log, but the retention is %s", span, reach.Keep)
		}
	}
	return r
}

// reach is how far back a rules message at a log time has the log read.
func (m *Machine) reach(f *flight) rules.Reach {
	reach := DecodeReach(f.message.Payload, f.at.logTime)
	if m.cfg.Without&RuleBackfill != 0 {
		reach.Keep = 0
	}
	return reach
}

// pumpReplay begins to read for the next slice once what comes before it has
// been brought to every key.
func (m *Machine) pumpReplay() {
	r := m.replay
	if !r.blocks() || len(m.sweeps) > 0 || m.rebuild != nil && m.rebuild.phase == readingBackfill {
		return
	}
	switch r.phase {
	case waitingForSweeps:
	case sweepingSlice:
		r.slice = slice{r.slice.hi, hashes}
	default:
		return
	}
	r.phase, r.keys = readingRange, make(map[membership.UserKey]uint64)
	r.seq, r.logTime, r.taken = 0, 0, nil
	m.emit(ReplayBegin{Plan: r.plan, Reach: r.reach})
	m.readRange()
}

func (m *Machine) readRange() {
	m.ranges++
	r := m.replay
	r.reading, r.below = m.ranges, m.read.seq+1
	if r.recent = nil; r.f != nil {
		r.below = r.f.at.seq
	}
	m.emit(ReadRange{Range: m.ranges, Since: r.reach.Before(r.plan.Spans[0]), After: r.seq, Below: r.below})
}

// onRangeRead steps the slice's sessions by some messages of the log.
func (m *Machine) onRangeRead(in RangeRead) {
	if b := m.rebuild; b != nil && b.phase == readingLog && in.Range == b.reading {
		m.rebuildRead(in)
		return
	}
	r := m.replay
	if r == nil || r.phase != readingRange || in.Range != r.reading {
		return
	}
	r.first, r.used = in.First, 0
	for i := range in.Messages {
		m.replayMessage(&in.Messages[i], in.First)
	}
	switch {
	case in.More:
		return
	case !in.Done, r.f != nil && r.below < r.f.at.seq:
		m.readRange()
		return
	case r.f == nil:
		m.readOn()
		return
	}
	m.endReplay()
}

// endReplay ends the sessions of a replay that has come to its message.
func (m *Machine) endReplay() {
	r := m.replay
	if r.seq == 0 && r.first >= r.f.at.seq && r.first > 1 && r.plan.Spans[0] != rules.Everything {
		r.short = "the log holds no earlier messages"
	}
	m.sayShort()
	r.phase = endingSessions
	m.emit(ReplayEnd{At: r.f.at.logTime, Seq: r.f.at.seq})
}

// sayShort reports, once, that a backfill holds less than it asks for.
func (m *Machine) sayShort() {
	r := m.replay
	if r.short == "" || r.alarmed {
		return
	}
	r.alarmed = true
	m.emit(Alarm{
		Kind: BackfillShort, Seq: r.f.at.seq,
		Detail: fmt.Sprintf("the backfill of revision %d is incomplete: %s", r.set.Revision(), r.short),
	})
}

// replayMessage steps the sessions of the message's key, if it is of interest. Log
// time is the log's own: before the first message that is late enough, it was
// not.
func (m *Machine) replayMessage(msg *Message, first uint64) {
	r, longest := m.replay, m.replay.plan.Spans[0]
	r.seq = msg.Seq
	at, since := LogTime(r.logTime, msg), r.reach.Before(longest)
	if at <= since {
		return
	}
	if msg.Seq == first && first > 1 && at > r.reach.Since(longest) && r.short == "" && longest != rules.Everything {
		r.short = "the log starts at " + membership.FormatTime(at)
	}
	r.logTime = at
	if msg.Kind == RulesMessage {
		m.replayChange(msg, at)
		return
	}
	if r.taken.again(msg, since) { // a link that comes again would rank above those learned of since
		return
	}
	in := rules.Input{At: at, Seq: msg.Seq}
	if r.phase == readingRange && msg.Kind == EventMessage {
		in.Event = r.event()
	}
	key, ok := m.recordedInput(r.plan.Set, msg, &in)
	if !ok || !r.slice.has(key) || m.goneAhead(key, &in) {
		return
	}
	if _, known := r.keys[key]; !known {
		key = m.own(key)
		r.keys[key] = msg.Seq
		m.narrow()
		if !r.slice.has(key) {
			return
		}
	}
	m.emit(ReplayStep{Key: key, Input: in})
}

// replayChange tells of a recorded change of rules.
func (m *Machine) replayChange(msg *Message, at int64) {
	if revision, err := DecodeRules(msg.Payload); err == nil {
		m.emit(ReplayChange{Revision: revision, At: at, Seq: msg.Seq})
	}
}

// event returns memory for one that was read before, whose step is done.
func (r *replay) event() *rules.Event {
	if r.used == len(r.events) {
		r.events = append(r.events, new(rules.Event))
	}
	r.used++
	return r.events[r.used-1]
}

// narrow halves the slice until there is room for the sessions of its keys.
func (m *Machine) narrow() {
	r := m.replay
	for len(r.keys)*len(r.plan.Spans) > m.cfg.ReplaysMax && r.slice.hi-r.slice.lo > 1 {
		r.slice.hi = r.slice.lo + (r.slice.hi-r.slice.lo)/2
		var out []membership.UserKey
		for key := range r.keys { // sorted below
			if !r.slice.has(key) {
				out = append(out, key)
			}
		}
		slices.Sort(out)
		for _, key := range out {
			delete(r.keys, key)
			m.emit(ReplayDrop{Key: key})
		}
	}
}

// onReplayed has the checkpoint compared before what was read is used.
func (m *Machine) onReplayed(in Replayed) {
	if b := m.rebuild; b != nil && b.phase == readingBackfill {
		m.rebuildBackfilled(in)
		return
	}
	if r := m.replay; r != nil && r.phase == endingSessions {
		r.backfill, r.keys = in.Backfill, nil
		r.phase = comparingCheckpoint
		m.askCheckpoint(forReplay)
	}
}

// compareCheckpoint gives up if another owner is done with the rules message,
// and uses what was read if none is.
func (m *Machine) compareCheckpoint(stored *Checkpoint) {
	r := m.replay
	if stored == nil || !stored.reaches(r.f.at) || m.cfg.Without&RuleBackfill != 0 {
		m.enforceSlice()
		return
	}
	m.giveUp()
}

// reaches reports whether the message at a place is done and saved.
func (c *Checkpoint) reaches(at mark) bool {
	return c.LogTime > at.logTime || c.LogTime == at.logTime && c.Seq >= at.seq
}

// enforceSlice puts the rule set in force for the keys of the slice, and, if
// it is the last one, reads on.
func (m *Machine) enforceSlice() {
	r := m.replay
	if r.change == nil {
		r.change = m.newChange(r.f, r.set)
	}
	c := r.change
	c.backfill, r.backfill = r.backfill, nil
	if r.slice.hi < hashes {
		r.phase = sweepingSlice
		m.bring(c, r.slice)
		return
	}
	m.replay = nil
	m.enforce(c, r.slice)
}

// revisionFor is the revision in force for a key.
func (m *Machine) revisionFor(key membership.UserKey) uint64 {
	if r := m.replay; r.blocks() {
		done := r.slice.lo
		if r.phase == sweepingSlice {
			done = r.slice.hi
		}
		if hashOf(key) < done {
			return r.set.Revision()
		}
	}
	return m.rules.Revision()
}

// blankRevision is the revision under which a key begins of which there is no
// snapshot: the one before a change that has something for it.
func (m *Machine) blankRevision(e *entry) uint64 {
	for _, c := range m.changes {
		if c.revision <= e.createdUnder && c.begins(e.key) != nil {
			return c.before
		}
	}
	return e.createdUnder
}
