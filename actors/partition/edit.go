package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// editor applies changes of the definitions. Each takes effect at one position of the log, for every
// user of the partition (rule 12).
//
// An edit reaches a stored user like this:
//
//  1. [RevisionAvailable] announces a revision. If it has conditions that need history, the
//     [backfiller] reads the log for them first. appendNext then appends a rules message.
//  2. The message comes back through the log. onRulesMessage blocks reading until the rule set is
//     loaded and the backfill has reached the message.
//  3. activate makes the rule set active, starts a sweep and resumes reading.
//  4. The [sweeper] scans the snapshots and loads each user whose revision is older. A user who gets
//     a message first is loaded by that.
//  5. However a user is loaded, sendMissed delivers the changes after the snapshot's revision, at their
//     own log positions and before any held input. The user is stepped, saved and evicted as usual.
//
// The rules message stays in flight until every user has been stepped by it. So the checkpoint cannot
// pass it earlier, and after a crash the next owner repeats the change for the remaining users.
type editor struct {
	m *Machine

	active  *rules.RuleSet
	changes []*change // that a snapshot may still lack, in revision order
	blocked *flight   // the rules message that waits for its rule set or backfill; nil if none

	newest    uint64 // latest revision in the definitions bucket
	appended  uint64 // last revision that this machine appended
	appendAt  int64  // when it did, by the wall clock
	appending bool   // an AppendRules is unanswered
}

// change is a rule set put in force by the log since the checkpoint.
type change struct {
	revision uint64
	before   uint64 // the revision it follows
	at       logPos
	rules    *rules.RuleSet
	f        *flight
	// backfill is what new conditions begin with, until the change has been
	// brought to every key. It is nil if they begin with nothing.
	backfill rules.Backfills
}

// backfillOf is what new conditions of a key begin with, nil for nothing.
func (c *change) backfillOf(key membership.UserKey) *rules.Backfill {
	if c.backfill == nil {
		return nil
	}
	return c.backfill.Of(key)
}

// input is the change as one key sees it.
func (c *change) input(key membership.UserKey) rules.Input {
	return rules.Input{Kind: rules.RulesInput, At: c.at.logTime, Seq: c.at.seq, Rules: c.rules, Backfill: c.backfillOf(key)}
}

// restore sets the rule set that is active at the checkpoint.
func (ed *editor) restore(set *rules.RuleSet) { ed.active = set }

func (ed *editor) onRevisionAvailable(in RevisionAvailable) { ed.newest = max(ed.newest, in.Revision) }

// appendTimeout is after how long, in milliseconds, a revision that has not come back through
// the log is appended again. One that comes twice is ignored.
const appendTimeout = 10_000

// appendNext appends the next revision that the definitions have and the log lacks (rule
// 12), when the one before has come back through the log: none can be read ahead of before.
func (ed *editor) appendNext() {
	next := ed.active.Revision() + 1
	if !ed.m.steady() || ed.appending || ed.blocked != nil || next > ed.newest {
		return
	}
	if next <= ed.appended && ed.m.now < ed.appendAt+appendTimeout {
		return
	}
	if ed.m.backfiller.prepare(next) {
		ed.appending = true
		ed.m.emit(AppendRules{Revision: next, Keep: ed.m.cfg.Keep, Together: !ed.m.without(RuleTogether)})
	}
}

func (ed *editor) onAppended(in RulesAppended) {
	ed.appending = false
	if in.Outcome == Stored {
		ed.appended, ed.appendAt = in.Revision, ed.m.now
	}
}

// onRulesMessage takes a rules message: reading stops until its rule set is there.
// A revision that is not newer is ignored (rule 12).
func (ed *editor) onRulesMessage(f *flight) {
	rev, err := DecodeRules(f.message.Payload)
	if err != nil {
		ed.m.log.reject(f, err)
		return
	}
	if rev <= ed.active.Revision() && !ed.m.without(RuleRevision) {
		return
	}
	f.hold()
	ed.blocked = f
	if set := ed.m.ruleSets.need(rev); set != nil {
		ed.apply(set)
	}
}

func (ed *editor) revisionOf(f *flight) uint64 {
	rev, err := DecodeRules(f.message.Payload)
	if err != nil {
		panic("partition: a rules message that was decoded cannot be decoded")
	}
	return rev
}

// onRuleSetRead continues the blocked rules message if it waited for this rule set.
func (ed *editor) onRuleSetRead(set *rules.RuleSet) {
	if ed.blocked != nil && ed.revisionOf(ed.blocked) == set.Revision() {
		ed.apply(set)
	}
}

// apply puts a rule set in force at the blocked message's position, at
// once or after a replay.
func (ed *editor) apply(set *rules.RuleSet) {
	if ed.blocked.at.seq > 1 { // else nothing is recorded
		if plan := ed.m.cfg.Plan(ed.active, set); plan != nil {
			ed.m.backfiller.start(plan, set)
			return
		}
	}
	ed.m.backfiller.cancel() // of another revision
	ed.activate(ed.newChange(ed.blocked, set), hashRange{0, hashCount})
}

func (ed *editor) newChange(f *flight, set *rules.RuleSet) *change {
	c := &change{revision: set.Revision(), before: ed.active.Revision(), at: f.at, rules: set, f: f}
	c.at.revision = set.Revision()
	ed.changes = append(ed.changes, c)
	return c
}

// activate puts a change in force for the last slice of the keys, which mostly
// is all of them, and reads on.
func (ed *editor) activate(c *change, of hashRange) {
	ed.blocked = nil
	ed.active = c.rules
	ed.m.log.setRevision(c.f, c.revision)
	ed.m.sweeper.start(c, of)
	ed.m.log.release(c.f)
	ed.m.log.readBacklog()
}

// sendMissed gives a user that was just loaded the changes between its snapshot's revision and
// the creation of its entry. Later changes are among its held inputs.
func (ed *editor) sendMissed(e *entry, revision uint64) {
	for _, c := range ed.changes {
		if c.revision > revision && c.revision <= e.createdUnder {
			c.f.hold()
			ed.m.cache.send(e, c.input(e.key), c.f)
		}
	}
}

// revisionFor is the revision in force for a key.
func (ed *editor) revisionFor(key membership.UserKey) uint64 {
	if r := ed.m.backfiller.current; r.blocks() {
		done := r.keyRange.lo
		if r.phase == sweepingRange {
			done = r.keyRange.hi
		}
		if hashOf(key) < done {
			return r.set.Revision()
		}
	}
	return ed.active.Revision()
}

// blankRevision is the revision under which a key begins of which there is no
// snapshot: the one before a change that has something for it.
func (ed *editor) blankRevision(e *entry) uint64 {
	for _, c := range ed.changes {
		if c.revision <= e.createdUnder && c.backfillOf(e.key) != nil {
			return c.before
		}
	}
	return e.createdUnder
}

// dropCheckpointed drops the rule sets and changes that every snapshot is past.
func (ed *editor) dropCheckpointed() {
	n := 0
	for n < len(ed.changes) && ed.changes[n].revision <= ed.m.checkpoints.stored.Revision && ed.m.cache.loading == 0 {
		n++
	}
	if n == 0 {
		return
	}
	ed.changes = ed.changes[n:]
	ed.m.ruleSets.dropBefore(ed.m.checkpoints.stored.Revision)
}

// onTailLost allows the next append at once: the last one may have been lost with the log's tail.
func (ed *editor) onTailLost() { ed.appended = 0 }

func (ed *editor) rewindClock(back int64) { rewind(back, &ed.appendAt) }

// abandon leaves all unfinished changes to the next owner. It returns the number of their rules
// messages, which stay in flight.
func (ed *editor) abandon() int {
	flights := ed.m.sweeper.abandon()
	if ed.blocked != nil {
		flights[ed.blocked] = struct{}{}
	}
	ed.blocked = nil
	ed.m.backfiller.cancel()
	return len(flights)
}
