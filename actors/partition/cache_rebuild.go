package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// rebuild makes the session of a key anew whose snapshot cannot be used, from
// the whole recorded log as far as it goes (rule 13): an empty session is
// stepped by the key's messages and by the changes of rules, in order, until
// what is held for the key comes next. Its transitions go the way of all
// others, and those that are in their registers already are skipped there. One
// key is rebuilt at a time.
//
// It is done by an owner that nobody is ahead of: the snapshot that it saves
// is behind another's checkpoint else.
type rebuild struct {
	e       *entry
	phase   rebuildPhase
	below   uint64 // the sequence that what is held begins at
	reading int    // of the ReadRange under way
	first   uint64 // of the log
	seq     uint64 // of the last message read
	logTime int64  // there

	taken    taken     // transfers
	recorded []*flight // of the key, and the changes of rules
	next     int       // of them to be delivered
	set      *rules.RuleSet
	deadline int64 // the session's next
}

type rebuildPhase uint8

const (
	checkingOwners rebuildPhase = iota
	readingLog
	steppingSession
	readingBackfill // a change of rules waits for it
)

// rebuildAhead is how many recorded messages are delivered at once.
const rebuildAhead = 256

// rebuildLater queues a key whose snapshot cannot be used.
func (m *Machine) rebuildLater(e *entry) {
	if m.cfg.Without&RuleRebuild != 0 {
		m.activate(e, &Snapshot{Revision: m.blankRevision(e), Next: membership.Never})
		return
	}
	e.phase, e.loaded, e.anew = rebuilding, nil, nil
	m.rebuilds = append(m.rebuilds, e)
}

// pumpRebuild goes on with a rebuild as far as it can.
func (m *Machine) pumpRebuild() {
	if m.rebuild == nil && len(m.rebuilds) > 0 {
		m.rebuild = &rebuild{e: m.rebuilds[0], deadline: membership.Never}
		m.rebuilds = m.rebuilds[1:]
		m.askCheckpoint(forRebuild)
	}
	if r := m.rebuild; r != nil && r.phase == steppingSession {
		m.stepRebuilt(r)
	}
}

// rebuildChecked begins to read the log unless another owner is ahead.
func (m *Machine) rebuildChecked(stored *Checkpoint) {
	r := m.rebuild
	if stored != nil && stored.Later(m.mark(m.read)) {
		m.giveUp()
		return
	}
	r.phase, r.below = readingLog, m.read.seq+1
	for _, h := range r.e.held {
		if h.ask {
			continue
		}
		if r.below = h.input.Seq; h.input.Kind == rules.TickInput {
			r.below++ // it carries the sequence below its message's
		}
		break
	}
	m.readForRebuild(r)
}

func (m *Machine) readForRebuild(r *rebuild) {
	m.ranges++
	r.reading = m.ranges
	m.emit(ReadRange{Range: m.ranges, After: r.seq, Below: r.below})
}

// rebuildRead keeps what concerns the key.
func (m *Machine) rebuildRead(in RangeRead) {
	r := m.rebuild
	r.first = in.First
	for _, msg := range in.Messages {
		r.seq = msg.Seq
		r.logTime = LogTime(r.logTime, &msg)
		if msg.Kind != RulesMessage {
			in := rules.Input{At: r.logTime}
			if key, ok := m.rebuildInput(m.rules, &msg, &in); !ok || key != r.e.key || r.taken.again(&msg, -1) {
				continue
			}
		}
		at := mark{seq: msg.Seq, raw: msg.Time, logTime: r.logTime}
		r.recorded = append(r.recorded, &flight{at: at, message: msg})
	}
	if in.More {
		return
	}
	if !in.Done {
		m.readForRebuild(r)
		return
	}
	r.phase = steppingSession
}

// rebuildInput reads a recorded message, or what another key gave.
func (m *Machine) rebuildInput(set *rules.RuleSet, msg *Message, in *rules.Input) (key membership.UserKey, ok bool) {
	if msg.Kind != TransferMessage {
		return m.recordedInput(set, msg, in)
	}
	t, err := DecodeTransfer(msg.Payload)
	if err != nil || m.list.Drops(msg) {
		return "", false
	}
	in.Kind = rules.TransferInput
	if in.Transfer, err = t.decode(set); err != nil || m.leadsToNobody(in.Transfer, in.At) {
		return "", false
	}
	return in.Transfer.To, m.routed(in.Transfer.To) == nil
}

// recordedInput reads a recorded message, which may be of no use. That a key signed
// in says whose was what it did before.
func (m *Machine) recordedInput(set *rules.RuleSet, msg *Message, in *rules.Input) (key membership.UserKey, ok bool) {
	var err error
	var dropped bool
	in.Partition = m.cfg.Partition
	switch msg.Kind {
	case EventMessage:
		in.Kind = rules.EventInput
		if in.Event == nil {
			in.Event = new(rules.Event)
		}
		if err = set.DecodeEventInto(in.Event, msg.Payload, msg.Encoding); err == nil {
			dropped = m.list.dropsDated(msg, in.Event.Key, in.Event.Timestamp)
			key, in.Event.Timestamp = in.Event.Key, Occurred(in.Event.Timestamp, in.At, msg)
		}
	case TraitsMessage:
		in.Kind = rules.TraitsInput
		if in.Traits, err = rules.DecodeTraits(msg.Payload, msg.Encoding); err == nil {
			dropped = m.list.dropsDated(msg, in.Traits.Key, in.Traits.Timestamp)
			key, in.Traits.Timestamp = in.Traits.Key, Occurred(in.Traits.Timestamp, in.At, msg)
		}
	case TransferMessage:
		in.Kind = rules.TransferInput
		if in.Transfer, err = recorded(set, msg.Payload); err == nil {
			key, dropped = in.Transfer.To, m.list.DropsTransfer(in.Transfer, msg.Seq)
		}
	default:
		return "", false
	}
	if err == nil {
		err = m.routed(key)
	}
	return key, err == nil && !dropped
}

// beginRebuilt starts the empty session under the rules that were in force
// where the log begins, once they are there.
func (m *Machine) beginRebuilt(r *rebuild) bool {
	revision := m.rebuildFrom(r)
	set := m.ruleSets[revision]
	if set == nil {
		m.readRuleSet(revision)
		return false
	}
	r.set = set
	m.emit(Activate{Key: r.e.key, Rules: set})
	return true
}

// rebuildFrom is the revision in force before what was read. A log that was
// purged does not say so: revisions are appended one by one, so it is the one
// before the first change of rules that is left. If they do not lead to the
// revision in force now, that one stands for all.
func (m *Machine) rebuildFrom(r *rebuild) uint64 {
	if r.first <= 1 {
		return 0
	}
	from, last := r.e.createdUnder, r.e.createdUnder
	var changes []*flight
	for _, f := range r.recorded {
		if revision, err := DecodeRules(f.message.Payload); f.message.Kind == RulesMessage && err == nil && revision > 0 {
			changes = append(changes, f)
			if len(changes) == 1 {
				from, last = revision-1, revision
			}
			last = max(last, revision)
		}
	}
	if last >= r.e.createdUnder {
		return from
	}
	return r.e.createdUnder
}

// stepRebuilt delivers what was recorded, some at a time.
func (m *Machine) stepRebuilt(r *rebuild) {
	if r.set == nil && !m.beginRebuilt(r) {
		return
	}
	for len(r.e.delivered) < rebuildAhead && r.next < len(r.recorded) {
		f := r.recorded[r.next]
		in := rules.Input{At: f.at.logTime, Seq: f.at.seq}
		if f.message.Kind == RulesMessage {
			if !m.changeRebuilt(r, f, in) {
				return
			}
		} else if _, ok := m.rebuildInput(r.set, &f.message, &in); ok && recalledFor(&f.message) <= r.set.Revision() {
			m.send(r.e, in, f)
		}
		r.next++
	}
	if r.next == len(r.recorded) && len(r.e.delivered) == 0 {
		m.rebuilt(r)
	}
}

// changeRebuilt brings a change of rules to the session. It reports whether
// that is done: it may have to wait for the rule set, or for what new
// conditions begin with.
func (m *Machine) changeRebuilt(r *rebuild, f *flight, in rules.Input) bool {
	revision, err := DecodeRules(f.message.Payload)
	if err != nil || revision <= r.set.Revision() {
		return true
	}
	set := m.ruleSets[revision]
	if set == nil {
		m.readRuleSet(revision)
		return false
	}
	plan := m.cfg.Plan(r.set, set)
	if plan != nil {
		if m.replaying() {
			if m.replay.blocks() {
				return false
			}
			// It is ahead of its message, which may not be read before this key is
			// there again: too much may be held for it. It begins anew then.
			m.replay = nil
		}
		m.backfillRebuilt(r, f, plan)
		r.set = set
		return false
	}
	r.set = set
	in.Kind, in.Rules = rules.RulesInput, set
	m.send(r.e, in, f)
	return true
}

// backfillRebuilt steps fresh sessions of the key by what was recorded before
// a change of rules, as a replay does.
func (m *Machine) backfillRebuilt(r *rebuild, change *flight, plan *rules.Replay) {
	reach := m.reach(change)
	m.emit(ReplayBegin{Plan: plan, Reach: reach})
	for _, f := range r.recorded[:r.next] {
		if f.at.logTime <= reach.Before(plan.Spans[0]) {
			continue
		}
		in := rules.Input{At: f.at.logTime, Seq: f.at.seq}
		if f.message.Kind == RulesMessage {
			m.replayChange(&f.message, f.at.logTime)
		} else if _, ok := m.recordedInput(plan.Set, &f.message, &in); ok {
			m.emit(ReplayStep{Key: r.e.key, Input: in})
		}
	}
	m.emit(ReplayEnd{At: change.at.logTime, Seq: change.at.seq})
	r.phase = readingBackfill
}

// rebuildBackfilled brings the change of rules that waited to the session.
func (m *Machine) rebuildBackfilled(in Replayed) {
	r := m.rebuild
	f := r.recorded[r.next]
	r.next++
	r.phase = steppingSession
	m.send(r.e, rules.Input{
		Kind: rules.RulesInput, At: f.at.logTime, Seq: f.at.seq, Rules: r.set, Backfill: in.Backfill.Of(r.e.key),
	}, f)
}

// replaying reports whether the sessions of a replay are in use.
func (m *Machine) replaying() bool {
	return m.replay != nil && m.replay.phase != waitingForSweeps && m.replay.phase != sweepingSlice
}

// rebuilt gives the key to what is held for it.
func (m *Machine) rebuilt(r *rebuild) {
	m.rebuild = nil
	m.markDirty(r.e)
	m.begin(r.e, r.set.Revision(), r.deadline)
}
