package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// membershipLeaf is true for members of another audience, after that audience's lifecycle. It reads that
// audience's membershipState and has no state of its own.
type membershipLeaf struct {
	audience membership.AudienceKey
	decisionResult
}

func (c *compiler) draftMembership(d *draft, cond *audience.Membership) {
	d.leaf = &membershipLeaf{audience: cond.Audience}
}

func (l *membershipLeaf) observed(e *Evaluator, _ condIndex) observation {
	if e.isMember(l.decision) {
		return observation{value: "member"}
	}
	return observation{value: "not_member"}
}

func (l *membershipLeaf) shortfall(*Evaluator, audience.Condition, any) string {
	return "membership of " + string(l.audience)
}

func (l *membershipLeaf) link(c *compiler, _ *draft) {
	l.decision = c.rs.decisionByName[string(l.audience)]
}

func (l *membershipLeaf) affectedBy(k *lingerCheck, _ condIndex, _ int64, _ polarity) bool {
	if slices.Contains(k.followed, l.decision) {
		return false
	}
	k.followed = append(k.followed, l.decision)
	return k.tree(&k.e.set.decisions[l.decision].root, distantPast, unknownPolarity)
}

func (l *membershipLeaf) outlook(e *Evaluator, _ condIndex, wanted bool) outlook {
	o, rec := e.outlookOf(l.decision, wanted), e.record(l.decision)
	if !rec.member && e.now < e.set.decisions[l.decision].start {
		return outlookFalse // otherwise a distant start would keep the reader's other entries silent until then
	}
	if o == outlookUnknown || (o == outlookTrue) != rec.member {
		return outlookUnknown
	}
	return certain(rec.visible())
}

// decisionResult is the common part of the leaves whose result is that of another decision.
type decisionResult struct{ decision decisionIndex }

func (l *decisionResult) target() decisionIndex { return l.decision }

func (l *decisionResult) timed() bool { return false }

func (l *decisionResult) holds(e *Evaluator, _ condIndex) bool { return e.isMember(l.decision) }

func (l *decisionResult) evaluate(e *Evaluator, _ condIndex) (holds bool, next int64) {
	return e.isMember(l.decision), e.membershipChanges(l.decision)
}

func (l *decisionResult) addLookbacks(w *lookbackWalk, _ *condition, negated bool) {
	w.node(&w.set.decisions[l.decision].root, negated)
}
