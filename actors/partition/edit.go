package partition

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// editor applies changes of the definitions. Each takes effect at one position of the log, for every
// user of the partition (rule 12).
//
// An edit reaches a stored user like this:
//
//  1. [RevisionAvailable] announces a revision. If it has conditions that need history, the
//     [backfiller] reads the log for them first. The [appender] then appends a rules message.
//  2. The message comes back through the log. onRulesMessage blocks reading until the rule set is
//     loaded and the backfill has reached the message.
//  3. activate makes the rule set active, starts a sweep and resumes reading.
//  4. The [sweeper] scans the snapshots and loads each user whom the change affects. A user who gets
//     a message first is loaded by that.
//  5. However a user is loaded, sendMissed delivers the changes after the snapshot's revision, at their
//     own log positions and before any held input. The user is stepped, saved and evicted as usual.
//
// The rules message stays in flight until it has stepped every affected user. So the checkpoint cannot
// pass it earlier, and after a crash the next owner repeats the change for the remaining users.
type editor struct {
	m *Machine

	active    *rules.RuleSet
	changes   []*change // that a snapshot may still lack, in revision order
	blocked   *flight   // the rules message that waits for its rule set or backfill; nil if none
	blockedOn uint64    // its revision

	queued map[*entry][]queuedEffect // of the users who wait for a record of a backfill
}

// change is a revision that the log has activated since the checkpoint.
type change struct {
	revision uint64
	before   uint64 // the revision it follows
	at       logPos
	rules    *rules.RuleSet
	f        *flight
	// skippable ends the later messages that the next owner may skip; nil if nothing does yet.
	skippable *logPos
	// backfill is the initial state of new conditions, for the keys in memory. It is nil if there is none, and
	// after the sweep. stored has that of the other keys.
	backfill rules.Backfills
	stored   *backfill
}

// backfillOf returns the key's backfill if it is in memory, and otherwise nil.
func (c *change) backfillOf(key membership.UserKey) *rules.Backfill {
	if c.backfill == nil {
		return nil
	}
	return c.backfill.Of(key)
}

// input returns the change as an input for one key.
func (c *change) input(key membership.UserKey) rules.Input {
	return rules.Input{Kind: rules.RulesInput, At: c.at.logTime, Seq: c.at.seq, Rules: c.rules, Backfill: c.backfillOf(key)}
}

// restore sets the rule set that is active at the checkpoint.
func (ed *editor) restore(set *rules.RuleSet) { ed.active = set }

// onRulesMessage blocks reading until the message's rule set is active. A revision that is not newer is
// ignored (rule 12).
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
	ed.blocked, ed.blockedOn = f, rev
	if set := ed.m.ruleSets.need(rev); set != nil {
		ed.apply(set)
	}
}

// onRuleSetRead continues the blocked rules message if it waited for this rule set.
func (ed *editor) onRuleSetRead(set *rules.RuleSet) {
	if ed.blocked != nil && ed.blockedOn == set.Revision() {
		ed.apply(set)
	}
}

// apply activates a rule set at the blocked message's position, at once or after its backfill.
func (ed *editor) apply(set *rules.RuleSet) {
	if ed.blocked.at.seq > 1 { // otherwise the log has no history
		if plan := ed.m.cfg.Plan(ed.active, set); plan != nil {
			ed.m.backfiller.start(plan, set)
			return
		}
	}
	ed.activate(set, nil)
}

// activate makes a rule set active at the blocked message, starts its sweep and resumes reading. r is its finished
// backfill, or nil.
func (ed *editor) activate(set *rules.RuleSet, r *backfill) {
	c := &change{revision: set.Revision(), before: ed.active.Revision(), at: ed.blocked.at, rules: set, f: ed.blocked, stored: r}
	c.at.revision = c.revision
	if r != nil {
		c.backfill = r.result
	}
	ed.mustReplayAfter(c.f.before)
	ed.changes = append(ed.changes, c)
	ed.blocked = nil
	ed.active = set
	ed.m.backfiller.onActivated()
	ed.m.log.setRevision(c.f, c.revision)
	ed.m.log.skipServed(c)
	ed.m.sweeper.start(c)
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

// awaitIndexes reports whether blankRevision must wait for a stored backfill. If so, the read is handled again
// afterwards.
func (ed *editor) awaitIndexes(in SnapshotRead) bool {
	return slices.ContainsFunc(ed.changes, func(c *change) bool {
		return c.backfill != nil && c.stored.store.awaitIndex(in.Key, func() { ed.m.cache.onSnapshotRead(in) })
	})
}

// blankRevision returns the revision at which a user without a snapshot starts. If a change has a backfill
// for the user, that is the revision before it, so that sendMissed delivers the change.
func (ed *editor) blankRevision(e *entry) uint64 {
	for _, c := range ed.changes {
		if c.revision <= e.createdUnder && ed.backfills(c, e.key) {
			return c.before
		}
	}
	return e.createdUnder
}

// backfills reports whether a change has a backfill for a key, in memory or stored. See awaitIndexes.
func (ed *editor) backfills(c *change, key membership.UserKey) bool {
	if c.backfill == nil {
		return false
	}
	return c.backfillOf(key) != nil || ed.m.backfiller.resultPage(c.stored, key) != nil
}

// dropCheckpointed drops the changes and rule sets that the checkpoint has passed, unless a user is loading
// and may need them.
func (ed *editor) dropCheckpointed() {
	n := 0
	for n < len(ed.changes) && ed.changes[n].revision <= ed.m.checkpoints.stored.Revision && ed.m.cache.loading == 0 {
		n++
	}
	if n == 0 {
		return
	}
	clear(ed.changes[:n])
	ed.changes = ed.changes[n:]
	ed.m.ruleSets.dropBefore(ed.m.checkpoints.stored.Revision)
}

// abandon leaves all unfinished changes to the next owner. It returns the number of their rules
// messages, which stay in flight.
func (ed *editor) abandon() int {
	flights := ed.m.sweeper.abandon()
	if ed.blocked != nil {
		flights++
	}
	ed.blocked = nil
	ed.m.backfiller.cancel()
	return flights
}
