package rules

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// membershipLeaf is membership of another audience, after its lifecycle. What
// it needs is the other audience's record.
type membershipLeaf struct {
	audience membership.AudienceKey
	decision decisionIndex
}

func (c *compiler) draftMembership(d *draft, cond *audience.Membership) {
	d.refers = cond.Audience
	d.leaf = &membershipLeaf{audience: cond.Audience}
}

func (l *membershipLeaf) timed() bool { return false }

func (l *membershipLeaf) holds(e *Evaluator, _ condIndex) bool { return e.isMember(l.decision) }

func (l *membershipLeaf) truth(e *Evaluator, _ condIndex) (holds bool, next int64) {
	return e.isMember(l.decision), e.membershipChanges(l.decision)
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
