package partition

import "github.com/usher-audiences/usher/rules"

// ruleSetCache holds the compiled rule sets that snapshots and backfills may need. It requests each
// one once, and remembers the loading entries that wait for it.
type ruleSetCache struct {
	m *Machine

	byRevision map[uint64]*rules.RuleSet
	reaches    map[uint64]rules.Reach
	pending    map[uint64]uint64            // of the interim revisions: see [RuleSetRead]
	former     map[ruleSetID]*rules.RuleSet // compiled for other evaluation versions
	waiting    map[ruleSetID][]*entry       // has a key for each rule set being read
}

// ruleSetID names a revision as compiled for an evaluation version.
type ruleSetID struct {
	revision   uint64
	evaluation int
}

func newRuleSetCache(m *Machine) ruleSetCache {
	return ruleSetCache{
		m:          m,
		byRevision: make(map[uint64]*rules.RuleSet),
		reaches:    make(map[uint64]rules.Reach),
		pending:    make(map[uint64]uint64),
		waiting:    make(map[ruleSetID][]*entry),
		former:     make(map[ruleSetID]*rules.RuleSet),
	}
}

// need returns the rule set of a revision. If it is missing, need requests it and returns nil.
func (rs *ruleSetCache) need(revision uint64) *rules.RuleSet {
	return rs.needFor(ruleSetID{revision, rs.m.cfg.Evaluation})
}

// needFor is need for any evaluation version. It queues the loading entries until a missing rule set is read.
func (rs *ruleSetCache) needFor(id ruleSetID, loading ...*entry) *rules.RuleSet {
	set := rs.byRevision[id.revision]
	if id.evaluation != rs.m.cfg.Evaluation {
		set = rs.former[id]
	}
	if set != nil {
		return set
	}
	if _, asked := rs.waiting[id]; !asked {
		rs.m.emit(ReadRuleSet{Revision: id.revision, Evaluation: id.evaluation})
	}
	rs.waiting[id] = append(rs.waiting[id], loading...)
	return nil
}

// decoderOf returns the rule set that decodes a user's snapshot. If the user must then be re-evaluated under
// another, it sets e.upgradeTo. While one is missing, it queues the entry and returns nil.
func (rs *ruleSetCache) decoderOf(e *entry, s *Snapshot) *rules.RuleSet {
	revision := e.revisionOf(s)
	set := rs.needFor(ruleSetID{revision, rs.m.cfg.Evaluation}, e)
	if set == nil {
		return nil
	}
	if !e.missedChange && s.Revision < revision {
		e.missedChange = s.missedStatus(set)
	}
	upToDate := s.Evaluation == rs.m.cfg.Evaluation && !e.missedChange
	if s.State == nil || upToDate {
		return set
	}
	e.upgradeTo = set
	if e.missedChange {
		revision = s.Revision
	}
	return rs.needFor(ruleSetID{revision, s.Evaluation}, e)
}

// add stores a rule set and returns the entries that waited for it.
func (rs *ruleSetCache) add(in RuleSetRead) []*entry {
	rev := in.Rules.Revision()
	id := ruleSetID{rev, in.Rules.Evaluation()}
	entries := rs.waiting[id]
	delete(rs.waiting, id)
	if id.evaluation != rs.m.cfg.Evaluation {
		rs.former[id] = in.Rules
		return entries
	}
	rs.byRevision[rev] = in.Rules
	rs.reaches[rev] = rules.Reach{
		Until: in.Defined, Keep: rs.m.cfg.Keep, Fixed: in.Fixed, Sessions: in.Sessions.In(rs.m.cfg.Partition, rs.m.cfg.Partitions),
	}
	if in.Pending > 0 {
		rs.pending[rev] = in.Pending
	}
	return entries
}

// reach returns the reach that a revision's rules message will have, once its rule set has been read. It is not
// usable if it may still depend on when that message is appended.
func (rs *ruleSetCache) reach(revision uint64) (r rules.Reach, usable bool) {
	r = rs.reaches[revision]
	return r, r.Fixed || rs.m.now-r.Until <= int64(rules.Margin(r.Keep))/2
}

func (rs *ruleSetCache) dropBefore(revision uint64) {
	for rev := range rs.byRevision {
		if rev < revision {
			delete(rs.byRevision, rev)
			delete(rs.reaches, rev)
			delete(rs.pending, rev)
		}
	}
}
