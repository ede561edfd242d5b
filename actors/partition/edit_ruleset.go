package partition

import "github.com/usher-audiences/usher/rules"

// ruleSetCache holds the compiled rule sets that snapshots and backfills may need. It requests each
// one once, and remembers the loading entries that wait for it.
type ruleSetCache struct {
	m *Machine

	byRevision map[uint64]*rules.RuleSet
	reaches    map[uint64]rules.Reach
	pending    map[uint64]uint64           // of the interim revisions: see [RuleSetRead]
	waiting    map[uint64][]*entry         // has a key for each revision being read
	former     map[formerID]*formerRuleSet // compiled for other evaluation versions
}

func newRuleSetCache(m *Machine) ruleSetCache {
	return ruleSetCache{
		m:          m,
		byRevision: make(map[uint64]*rules.RuleSet),
		reaches:    make(map[uint64]rules.Reach),
		pending:    make(map[uint64]uint64),
		waiting:    make(map[uint64][]*entry),
		former:     make(map[formerID]*formerRuleSet),
	}
}

// need returns the rule set of a revision. If it is missing, need requests it and returns nil.
func (rs *ruleSetCache) need(revision uint64) *rules.RuleSet {
	set := rs.byRevision[revision]
	if set == nil {
		rs.request(revision)
	}
	return set
}

// request emits a [ReadRuleSet], unless one for the revision is unanswered.
func (rs *ruleSetCache) request(revision uint64) {
	if _, asked := rs.waiting[revision]; !asked {
		rs.waiting[revision] = nil
		rs.m.emit(ReadRuleSet{Revision: revision, Evaluation: rs.m.cfg.Evaluation})
	}
}

// decoderOf returns the rule set that decodes a user's snapshot. If the user must then be re-evaluated under
// another, it sets e.upgradeTo. While one is missing, it queues the entry and returns nil.
func (rs *ruleSetCache) decoderOf(e *entry, s *Snapshot) *rules.RuleSet {
	revision := e.revisionOf(s)
	set := rs.needFor(e, revision)
	e.missedChange = e.missedChange || set != nil && s.Revision < revision && s.missedStatus(set)
	if set == nil || s.State == nil || s.Evaluation == rs.m.cfg.Evaluation && !e.missedChange {
		return set
	}
	if e.upgradeTo = set; e.missedChange {
		revision = s.Revision
	}
	if s.Evaluation == rs.m.cfg.Evaluation {
		return rs.needFor(e, revision)
	}
	return rs.needFormer(e, formerID{revision, s.Evaluation})
}

// needFor is need, and queues a loading entry until a missing rule set is read.
func (rs *ruleSetCache) needFor(e *entry, revision uint64) *rules.RuleSet {
	set := rs.need(revision)
	if set == nil {
		rs.waiting[revision] = append(rs.waiting[revision], e)
	}
	return set
}

// add stores a rule set and returns the entries that waited for it.
func (rs *ruleSetCache) add(in RuleSetRead) []*entry {
	rev := in.Rules.Revision()
	rs.byRevision[rev] = in.Rules
	rs.reaches[rev] = rules.Reach{
		Until: in.Defined, Keep: rs.m.cfg.Keep, Fixed: in.Fixed, Sessions: in.Sessions.In(rs.m.cfg.Partition, rs.m.cfg.Partitions),
	}
	if in.Pending > 0 {
		rs.pending[rev] = in.Pending
	}
	entries := rs.waiting[rev]
	delete(rs.waiting, rev)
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

// formerID names a rule set compiled for another evaluation version.
type formerID struct {
	revision   uint64
	evaluation int
}

// formerRuleSet is such a rule set, nil until it is read, and the entries that wait for it.
type formerRuleSet struct {
	set     *rules.RuleSet
	waiting []*entry
}

// needFormer returns the rule set that decodes a snapshot of another evaluation version. If it is missing,
// needFormer queues the entry and returns nil.
func (rs *ruleSetCache) needFormer(e *entry, id formerID) *rules.RuleSet {
	former := rs.former[id]
	if former == nil {
		former = &formerRuleSet{}
		rs.former[id] = former
		rs.m.emit(ReadRuleSet{Revision: id.revision, Evaluation: id.evaluation})
	}
	if former.set == nil {
		former.waiting = append(former.waiting, e)
	}
	return former.set
}

func (rs *ruleSetCache) onFormerRead(set *rules.RuleSet) {
	former := rs.former[formerID{set.Revision(), set.Evaluation()}]
	if former == nil {
		return
	}
	waiting := former.waiting
	former.set, former.waiting = set, nil
	rs.m.cache.resumeLoads(waiting)
}
