package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// admit checks an input before it changes anything, and removes the parts that must not count.
func (s *Session) admit(in *rules.Input) *membership.Rejection {
	if rejection := s.reduceOversized(in); rejection != nil {
		return rejection
	}
	if rejection := s.set.Admit(in); rejection != nil {
		return rejection
	}
	dropSharedID(in)
	return nil
}

// receiveTraits applies a message of the kind [rules.TraitsInput].
func (st *step) receiveTraits(u *rules.TraitUpdate) *membership.Rejection {
	if u.Oversize != nil && !st.admitsOversized(u.Oversize) {
		return nil
	}
	st.s.lastMessageAt = st.in.At
	if u.Owner != "" {
		st.claimImported(&rules.Owner{UserID: u.Owner, At: st.in.At})
	}
	return st.applyTraits(u)
}

// applyTraits updates the trait cache, and decides the audiences that read a changed trait.
func (st *step) applyTraits(u *rules.TraitUpdate) *membership.Rejection {
	eventTime := min(u.Timestamp, st.in.At)
	link := st.s.lastLink()
	if u.UserID != "" {
		st.s.dropPublicLinks()
		st.forwardRenamed(eventTime, st.in.At)
	} else {
		st.noteGuestTraits(u.Traits, u.Public, false)
	}
	if u.Imported {
		st.beginImport()
	} else {
		st.ev.MarkOwnMessage()
	}
	var refused *membership.Rejection
	merge := func() { refused = st.updateTraits(u, eventTime) }
	if st.forwardLate(eventTime, "", nil, merge) {
		return refused
	}
	st.ev.InitKey()
	st.s.recordIDs(u.UserID, u.AnonymousID)
	if rejection := st.updateTraits(u, eventTime); rejection != nil {
		return rejection
	}
	st.evaluate(st.onMessage(membership.CauseTraits))
	st.forwardWithdrawals(link, u.Traits, u.Public)
	return nil
}

func (st *step) updateTraits(u *rules.TraitUpdate, eventTime int64) *membership.Rejection {
	return st.ev.Update(u, eventTime, st.in.Seq, st.in.Partition)
}

// applyWithdrawal applies a [rules.Event.Withdrawal]. It creates no user, since its sender refuses to be tracked.
func (st *step) applyWithdrawal(e *rules.Event) *membership.Rejection {
	if !st.s.isStored() {
		return nil
	}
	st.s.lastMessageAt = st.in.At
	return st.applyTraits(&rules.TraitUpdate{
		UserID:      e.UserID,
		AnonymousID: e.AnonymousID,
		Timestamp:   e.Timestamp,
		Traits:      e.Traits,
		Public:      e.Public,
	})
}

// receiveTransfer applies a message of the kind [rules.TransferInput].
func (st *step) receiveTransfer(t *rules.Transfer) *membership.Rejection {
	if renewsRetention(t) {
		st.s.lastMessageAt = st.in.At
	}
	if t.Imported {
		st.beginImport()
	}
	if rejection := st.routeTransfer(t); rejection != nil {
		return rejection
	}
	// A transfer that leaves no history here decides nothing, but still shows that the key is a user id.
	if st.ev.SetIdentified(st.s.Identified()) {
		on := st.onMessage(membership.CauseMerge)
		on.other = t.From
		st.evaluate(on)
	}
	return nil
}

// renewsRetention reports whether a transfer's arrival counts as a message of the key. For a copy, applyCopy
// decides that.
func renewsRetention(t *rules.Transfer) bool {
	switch t.Kind {
	case rules.ErasureTransfer, rules.SlotTransfer, rules.CopyTransfer:
		return false
	default:
		return !t.Recalled
	}
}

// placeUpgrade moves a change of evaluation version to the state's position, if the state is already beyond it.
// Unlike a message, it must not be skipped.
func (s *Session) placeUpgrade(in *rules.Input) {
	if in.Kind == rules.RulesInput && in.Follows && s.isAfter(in) {
		in.At, in.Seq = s.at, s.seq
	}
}

// applyRules activates a rule set, unless a later one is already active.
func (st *step) applyRules(rs *rules.RuleSet, b *rules.Backfill) {
	s, old := st.s, st.s.set
	if rs.Revision() < old.Revision() {
		return
	}
	if rs.Evaluation() != old.Evaluation() {
		s.unlinkShared()
	}
	st.migrate(rs, s.admitBackfill(rs, b))
	s.set = rs
	if old.Evaluation() < grantsSince {
		st.upgradeGrants()
	}
	if rs.ScopeOf(s.key) != old.ScopeOf(s.key) {
		st.changeScope()
		return
	}
	if st.revised != 0 {
		st.ev.Resume()
	}
	on := st.onMessage(membership.CauseRuleChanged)
	if rs.IsNewsAfter(old) {
		on.cause = membership.CauseTraits
	}
	on.keepsCause = rs.Level() != old.Level() || rs.IsLoadAfter(old)
	st.evaluate(on)
}

// admitBackfill returns the part of a backfill that the key takes with a rule set, or nil. If that set is the
// active one, no condition is new.
func (s *Session) admitBackfill(rs *rules.RuleSet, b *rules.Backfill) *rules.Backfill {
	active := rs.Revision() == s.set.Revision() && rs.Evaluation() == s.set.Evaluation()
	if b == nil || active {
		return nil
	}
	if s.retiredUnder(rs) || s.hasOtherOwner(rs, b) {
		return nil
	}
	if s.isEmptyOwnedEntity() && rs.Level().KeepsOwnedEntitiesEmpty() {
		return nil
	}
	s.observeRank(b.Rank)
	return b.Beside(s.links().known)
}

// migrate converts the state to another rule set, whose new conditions start from the backfill.
func (st *step) migrate(rs *rules.RuleSet, b *rules.Backfill) {
	s := st.s
	st.ev.Heirless = s.without&RuleHeirs != 0
	wasKnown := s.state.Known()
	if !rs.IsNewsAfter(s.set) {
		st.ev.SetWaitCause(rules.RuleChangeWait)
	}
	st.ev.Replace(rs, b)
	revived := !wasKnown && s.state.Known()
	if revived && expiresVisitors(rs) {
		s.lastMessageAt = st.in.At // its retention starts here
	}
}
