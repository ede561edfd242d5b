package rules

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// These names were released, so they keep working. Nothing in this module uses them.

// PastTransfer equals [HistoryTransfer].
//
// Deprecated: Use HistoryTransfer.
const PastTransfer = HistoryTransfer

// AnswerTransfer equals [ResponseTransfer].
//
// Deprecated: Use ResponseTransfer.
const AnswerTransfer = ResponseTransfer

// NewPast calls [NewHistory].
//
// Deprecated: Use NewHistory.
func NewPast(from membership.UserKey, l Link, history *State) *Transfer {
	return NewHistory(from, l, history)
}

// NewPublicPast calls [RuleSet.NewPublicHistory].
//
// Deprecated: Use NewPublicHistory.
func (rs *RuleSet) NewPublicPast(from membership.UserKey, l Link, history *State) *Transfer {
	return rs.NewPublicHistory(from, l, history)
}

// Merge updates traits. It has no part in identity merges.
//
// Deprecated: Use [Evaluator.Update].
func (e *Evaluator) Merge(update map[string]any, public bool, at int64, seq uint64, partition int) *membership.Rejection {
	return e.Update(&TraitUpdate{Traits: update, Public: public}, at, seq, partition)
}

// Alone calls [Evaluator.OnEmptyState].
//
// Deprecated: Use OnEmptyState.
func (e *Evaluator) Alone(happen func()) *State { return e.OnEmptyState(happen) }

// Attribute calls [Evaluator.SetWaitCause].
//
// Deprecated: Use SetWaitCause.
func (e *Evaluator) Attribute(cause WaitCause) { e.SetWaitCause(cause) }

// Bulk calls [Evaluator.SetBulk].
//
// Deprecated: Use SetBulk.
func (e *Evaluator) Bulk(is bool) { e.SetBulk(is) }

// Direct calls [Evaluator.MarkOwnMessage].
//
// Deprecated: Use MarkOwnMessage.
func (e *Evaluator) Direct() { e.MarkOwnMessage() }

// Dismiss calls [Evaluator.ExitAll].
//
// Deprecated: Use ExitAll.
func (e *Evaluator) Dismiss() []Change { return e.ExitAll() }

// Divide calls [Evaluator.CutTransfer].
//
// Deprecated: Use CutTransfer.
func (e *Evaluator) Divide(t *Transfer, since, at int64) (gone *State) {
	return e.CutTransfer(t, since, at)
}

// Greet calls [Evaluator.InitKey].
//
// Deprecated: Use InitKey.
func (e *Evaluator) Greet() { e.InitKey() }

// Halve calls [Evaluator.ShrinkTransfer].
//
// Deprecated: Use ShrinkTransfer.
func (e *Evaluator) Halve(t *Transfer) (halved bool) { return e.ShrinkTransfer(t) }

// Hold calls [Evaluator.Intern].
//
// Deprecated: Use Intern.
func (e *Evaluator) Hold(ids ...string) { e.Intern(ids...) }

// Identified calls [Evaluator.SetIdentified].
//
// Deprecated: Use SetIdentified.
func (e *Evaluator) Identified(identified bool) (pending bool) { return e.SetIdentified(identified) }

// Imported calls [Evaluator.SetLedger].
//
// Deprecated: Use SetLedger.
func (e *Evaluator) Imported(l *ImportLedger) { e.SetLedger(l) }

// Join calls [Evaluator.MergeHistory].
//
// Deprecated: Use MergeHistory.
func (e *Evaluator) Join(t *Transfer) *membership.Rejection { return e.MergeHistory(t) }

// JoinImports calls [Evaluator.MergeImports].
//
// Deprecated: Use MergeImports.
func (e *Evaluator) JoinImports(t *Transfer, counted []uint64) *membership.Rejection {
	return e.MergeImports(t, counted)
}

// Owned calls [Evaluator.SetLinksKnownFrom].
//
// Deprecated: Use SetLinksKnownFrom.
func (e *Evaluator) Owned(from int64) { e.SetLinksKnownFrom(from) }

// Recognize calls [Evaluator.FindImported].
//
// Deprecated: Use FindImported.
func (e *Evaluator) Recognize(ev *Event, id uint64) (at int64, entry *ImportLedger, _ *membership.Rejection) {
	return e.FindImported(ev, id)
}

// Restore calls [Evaluator.Rollback].
//
// Deprecated: Use Rollback.
func (e *Evaluator) Restore() { e.Rollback() }

// Awaited calls [State.LastDeadline].
//
// Deprecated: Use LastDeadline.
func (s *State) Awaited(rs *RuleSet, limit int64) (last int64) { return s.LastDeadline(rs, limit) }

// LatestVisit calls [State.LatestSessionID].
//
// Deprecated: Use LatestSessionID.
func (s *State) LatestVisit() string { return s.LatestSessionID() }

// Visits calls [State.SessionCount].
//
// Deprecated: Use SessionCount.
func (s *State) Visits() int { return s.SessionCount() }

// MissedPaths is [Sightings.Misreadings], which include the pages that are recorded in another spelling.
//
// Deprecated: Use Misreadings.
func (s *Sightings) MissedPaths() audience.Diagnostics { return s.Misreadings() }
