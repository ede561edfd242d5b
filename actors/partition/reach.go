package partition

import (
	"encoding/json"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// DecodeReach reads the reach of a rules message that was read at a log time.
func DecodeReach(payload []byte, at int64) rules.Reach {
	var b rulesBody
	if json.Unmarshal(payload, &b) != nil {
		return rules.Reach{Until: at}
	}
	r := rules.Reach{Until: b.Defined, Keep: max(b.Keep, 0)}
	if b.Defined <= 0 || b.Defined > at || at-b.Defined > int64(rules.Margin(r.Keep)) {
		r.Until = at
	}
	return r
}

// ahead reads the log for the next revision before that is appended, so that it need
// not be read while messages wait. It reports whether there is nothing to wait for.
func (m *Machine) ahead(revision uint64) (ready bool) {
	if r := m.replay; r != nil {
		return r.phase == readAhead && !r.resting && m.recalls[revision] == nil
	}
	if m.read.seq == 0 || m.now-m.defined[revision] > int64(rules.Margin(m.cfg.Keep))/2 && m.ruleSets[revision] != nil {
		return true
	}
	if len(m.sweeps) > 0 || m.rebuild != nil {
		return false
	}
	set := m.ruleSets[revision]
	if set == nil {
		m.readRuleSet(revision)
		return false
	}
	plan := m.cfg.Plan(m.rules, set)
	if plan == nil {
		return true
	}
	r := m.newReplay(plan, set, rules.Reach{Until: m.defined[revision], Keep: m.cfg.Keep})
	r.phase = readingRange
	m.replay = r
	m.emit(ReplayBegin{Plan: plan, Reach: r.reach})
	m.readRange()
	return false
}

// blocks reports whether a rules message waits for the replay.
func (r *replay) blocks() bool { return r != nil && r.f != nil }

// arrive has a rules message wait for what was read ahead of it, if that is what it
// asks for.
func (m *Machine) arrive(f *flight, set *rules.RuleSet) bool {
	r := m.replay
	if r == nil || r.set.Revision() != set.Revision() || r.reach != DecodeReach(f.message.Payload, f.at.logTime) {
		return false
	}
	r.f = f
	m.recalls[set.Revision()].awaitedBy(f)
	if r.phase == readAhead {
		m.endReplay()
	}
	return true
}

// follow has a replay that is ahead of its message go on with the log's messages as they
// come, so that nothing is left to be read while others wait.
func (r *replay) follow(m *Machine, msg *Message) {
	switch {
	case r == nil || r.f != nil || msg.Kind == RulesMessage || m.cfg.Without&RuleFollow != 0:
	case r.phase == readAhead:
		m.replayMessage(msg, 0)
	default:
		r.recent = append(r.recent, *msg)
	}
}

// readOn has read all that there was when it began. What the sessions recall of the last of it
// comes before a rest is over.
func (m *Machine) readOn() {
	r := m.replay
	for i := range r.recent {
		m.replayMessage(&r.recent[i], 0)
	}
	r.phase, r.recent, r.events, r.resting = readAhead, nil, nil, true
	m.emit(Rest{})
}

// erasedAhead forgets what was read of a key before the place of its erasure. A resumed
// erasure may find a key that has only later messages, which stay.
func (r *replay) erasedAhead(m *Machine, x *erasure) {
	if r == nil {
		return
	}
	r.erased[x.key] = x.at
	if first, read := r.keys[x.key]; read && first < x.at.seq {
		delete(r.keys, x.key)
		m.emit(ReplayDrop{Key: x.key})
	}
}

// goneAhead reports whether a recorded input goes with its key's erasure, which may still be
// under way, or comes by a link from before it (rule 19).
func (m *Machine) goneAhead(key membership.UserKey, in *rules.Input) bool {
	place, erasing := m.replay.erased[key]
	_, listed := m.erasedSince(key, membership.Position{At: in.At, Seq: in.Seq}, m.read.seq)
	if listed || in.Seq < place.seq {
		return true
	}
	return in.Kind == rules.TransferInput && (erasing && in.Transfer.Link.At <= place.logTime || m.leadsToNobody(in.Transfer, in.At))
}
