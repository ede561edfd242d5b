package partition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// change is a rule set put in force by the log since the checkpoint.
type change struct {
	revision uint64
	before   uint64 // the revision it follows
	at       mark
	rules    *rules.RuleSet
	f        *flight
	// backfill is what new conditions begin with, until the change has been
	// brought to every key. It is nil if they begin with nothing.
	backfill rules.Backfills
}

// begins is what new conditions of a key begin with, nil for nothing.
func (c *change) begins(key membership.UserKey) *rules.Backfill {
	if c.backfill == nil {
		return nil
	}
	return c.backfill.Of(key)
}

// input is the change as one key sees it.
func (c *change) input(key membership.UserKey) rules.Input {
	return rules.Input{Kind: rules.RulesInput, At: c.at.logTime, Seq: c.at.seq, Rules: c.rules, Backfill: c.begins(key)}
}

// sweep brings every key of the partition to a revision, also those that are
// not active: each has its snapshot loaded, stepped and saved. The rules
// message is not done before its sweep is.
type sweep struct {
	change  *change
	slice   slice
	scan    int // 0 until it is its turn
	scanned bool
	keys    keyindex.List // found and not yet asked for
	loading int           // asked for and not yet active
	behind  []*entry      // active, and not given the change yet
	resting bool          // a [Rest] is under way
	// unseen are the keys of the backfill that have no snapshot, as far as the
	// scan has come.
	unseen map[membership.UserKey]struct{}
}

// rulesRead takes a rules message: reading stops until its rule set is there.
// A revision that is not newer is ignored (rule 12).
func (m *Machine) rulesRead(f *flight) {
	rev, err := DecodeRules(f.message.Payload)
	if err != nil {
		m.reject(f, err)
		return
	}
	if rev <= m.rules.Revision() && m.cfg.Without&RuleRevision == 0 {
		return
	}
	f.hold()
	m.blocked = f
	if set := m.ruleSets[rev]; set != nil {
		m.applyRules(set)
		return
	}
	m.readRuleSet(rev)
}

func (m *Machine) rulesWanted(f *flight) uint64 {
	rev, err := DecodeRules(f.message.Payload)
	if err != nil {
		panic("partition: a rules message that was decoded cannot be decoded")
	}
	return rev
}

// applyRules puts a rule set in force at the blocked message's position, at
// once or after a replay.
func (m *Machine) applyRules(set *rules.RuleSet) {
	if m.blocked.at.seq > 1 { // else nothing is recorded
		if plan := m.cfg.Plan(m.rules, set); plan != nil {
			m.startReplay(plan, set)
			return
		}
	}
	m.replay = nil // of another revision
	m.enforce(m.newChange(m.blocked, set), slice{0, hashes})
}

func (m *Machine) newChange(f *flight, set *rules.RuleSet) *change {
	c := &change{revision: set.Revision(), before: m.rules.Revision(), at: f.at, rules: set, f: f}
	c.at.revision = set.Revision()
	m.changes = append(m.changes, c)
	return c
}

// enforce puts a change in force for the last slice of the keys, which mostly
// is all of them, and reads on.
func (m *Machine) enforce(c *change, of slice) {
	m.blocked = nil
	m.rules = c.rules
	m.read.revision, c.f.at.revision = c.revision, c.revision
	m.bring(c, of)
	m.release(c.f)
	m.readBacklog()
}

// bring delivers a change to the keys in hand, and begins a sweep over all
// others.
func (m *Machine) bring(c *change, of slice) {
	s := &sweep{change: c, slice: of}
	if c.backfill != nil {
		s.unseen = make(map[membership.UserKey]struct{})
		for key := range c.backfill.Keys() { // a set; the order does not matter
			s.unseen[key] = struct{}{}
		}
	}
	var busy []*entry
	for _, e := range m.keys { // sorted below
		if !of.has(e.key) {
			continue
		}
		delete(s.unseen, e.key)
		if !e.rests() {
			busy = append(busy, e)
		}
	}
	slices.SortFunc(busy, func(a, b *entry) int { return cmp.Compare(a.key, b.key) })
	for _, e := range busy {
		m.deliver(e.key, c.input(e.key), c.f)
	}
	for e := m.recent.first; e != nil; e = e.next {
		if of.has(e.key) && e.rests() {
			e.behind = append(e.behind, c)
			s.behind = append(s.behind, e)
		}
	}
	c.f.hold()
	m.sweeps = append(m.sweeps, s)
}

// readBacklog takes the messages that came while reading was blocked.
func (m *Machine) readBacklog() {
	messages := m.backlog.messages
	m.backlog = backlog{}
	for i, msg := range messages {
		if m.waits() {
			m.backlog.add(messages[i:]...)
			return
		}
		m.onMessage(msg)
	}
}

// entries returns all entries in the order of their keys.
func (m *Machine) entries() []*entry {
	return slices.SortedFunc(maps.Values(m.keys), func(a, b *entry) int { return cmp.Compare(a.key, b.key) })
}

// sweepHeads takes what the scan of the first sweep found. A key that another
// owner has brought to the revision may have a deadline that only it knew.
func (m *Machine) sweepHeads(in SnapshotsScanned) {
	s := m.sweeps[0]
	for _, h := range in.Heads {
		m.stored.add(h.Key)
		switch {
		case h.Unusable && m.cfg.Without&RuleRebuild != 0:
		case h.Revision < s.change.revision && s.slice.has(h.Key):
			s.keys.Push(string(h.Key))
		case !h.Unusable && m.keys[h.Key] == nil:
			m.timers.idleAtLatest(h.Key, h.Next)
		}
		delete(s.unseen, h.Key)
	}
	if s.scanned = in.Done; s.scanned {
		for _, key := range slices.Sorted(maps.Keys(s.unseen)) {
			if s.change.begins(key) != nil {
				s.keys.Push(string(key))
			}
		}
		s.unseen = nil
	}
}

// pumpSweep goes on with the first sweep, some keys at a time.
func (m *Machine) pumpSweep() {
	if len(m.sweeps) == 0 {
		return
	}
	s := m.sweeps[0]
	if s.scan == 0 {
		m.scans++
		s.scan = m.scans
		m.emit(ScanSnapshots{Scan: s.scan})
	}
	if len(s.behind) > 0 && !s.resting {
		s.resting = true
		m.emit(Rest{})
	}
	for s.keys.Len() > 0 && m.spares() {
		key := membership.UserKey(s.keys.Pop())
		e := m.keys[key]
		if e == nil { // else it is given the change when its turn comes
			e = m.entry(key)
		}
		s.await(e)
	}
	if s.scanned && s.keys.Len() == 0 && s.loading == 0 && len(s.behind) == 0 {
		m.sweeps = m.sweeps[1:]
		s.change.backfill = nil // every key of the slice has been given its own
		m.swept = s.change.revision
		m.sweepsDone++
		m.release(s.change.f)
	}
}

// await has the sweep go on until a key is active that is not yet.
func (s *sweep) await(e *entry) {
	if e.begins() && !e.swept {
		e.swept = true
		s.loading++
	}
}

// spares reports whether one more key may be loaded that nobody waits for. What it comes to,
// transitions and a snapshot, stands before the next events' in the server's queues.
func (m *Machine) spares() bool {
	most := 4 * m.cfg.LoadsMax
	return m.loading < m.cfg.LoadsMax && m.evicting < most && m.unacked < most
}

// behindMax is how many active keys are given a change at a time. Of very many audiences there are
// fewer keys, at least one: events wait while behindAudiencesMax are decided, some milliseconds.
const (
	behindMax          = 8
	behindAudiencesMax = 10_000
)

// onRested gives a change to some of the active keys that nobody has touched since, and has a
// replay that is ahead know all that was recalled.
func (m *Machine) onRested() {
	if m.replay != nil {
		m.replay.resting = false
	}
	if len(m.sweeps) == 0 || !m.sweeps[0].resting {
		return
	}
	s := m.sweeps[0]
	s.resting = false
	most := min(behindMax, behindAudiencesMax/(len(s.change.rules.Audiences())+1))
	n := min(len(s.behind), max(1, most))
	for _, e := range s.behind[:n] {
		m.catchUp(e)
	}
	s.behind = s.behind[n:]
}

// catchUp gives an active key the changes that it is behind of. Whatever else comes to
// it, or asks what it holds, comes after them: so they take effect at one place of the
// log for every key, though not all are stepped there.
func (m *Machine) catchUp(e *entry) {
	behind := e.behind
	e.behind = nil
	for _, c := range behind {
		m.deliver(e.key, c.input(e.key), c.f)
	}
}

// rulesLost is after how long, in milliseconds, a revision that has not come back through
// the log is appended again. One that comes twice is ignored.
const rulesLost = 10_000

// appendRules appends the next revision that the definitions have and the log lacks (rule
// 12), when the one before has come back through the log: none can be read ahead of before.
func (m *Machine) appendRules() {
	next := m.rules.Revision() + 1
	if m.phase != running || m.leaving > 0 || !m.caught || m.appending || m.blocked != nil || next > m.head {
		return
	}
	if next <= m.appended && m.now < m.appendAt+rulesLost {
		return
	}
	if m.ahead(next) {
		m.appending = true
		m.emit(AppendRules{Revision: next, Keep: m.cfg.Keep, Together: m.cfg.Without&RuleTogether == 0})
	}
}

func (m *Machine) onRulesAppended(in RulesAppended) {
	m.appending = false
	if in.Outcome == Stored {
		m.appended, m.appendAt = in.Revision, m.now
	}
}
