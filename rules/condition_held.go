package rules

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
)

// heldLeaf is true once its inner condition has been true for a duration without a break. It is a decision
// like an audience, evaluated before those that use it. Its membershipState holds the ingestion time at which
// the inner condition became true.
type heldLeaf struct {
	decisionResult
}

func (c *compiler) draftHeld(d *draft, cond *audience.Held) {
	name := fmt.Sprintf("held %016x", d.id)
	inner := c.rs.identity(c.scope, cond.Of)
	d.held = &heldDraft{decision{name: name, fingerprint: name, held: cond.For, inner: inner, scope: c.scope}, c.tree(cond.Of)}
	d.leaf = &heldLeaf{}
}

// elapsed returns how long the inner condition has been true.
func (l *heldLeaf) elapsed(e *Evaluator) audience.Millis {
	if rec := e.record(l.decision); rec.raw {
		return audience.Millis(e.now - rec.since)
	}
	return 0
}

func (l *heldLeaf) observed(e *Evaluator, _ condIndex) observation {
	return observation{value: l.elapsed(e).String()}
}

// shortfall says how much longer the inner condition must be true.
func (l *heldLeaf) shortfall(e *Evaluator, c audience.Condition, _ any) string {
	return (c.(*audience.Held).For - l.elapsed(e)).String() + " more"
}

func (l *heldLeaf) link(c *compiler, d *draft) { l.decision = c.heldDecision(d.held) }

func (l *heldLeaf) affectedBy(k *lingerCheck, _ condIndex, at int64, p polarity) bool {
	held := &k.e.set.decisions[l.decision]
	return k.tree(&held.root, at-int64(held.held), p)
}

func (l *heldLeaf) outlook(e *Evaluator, _ condIndex, wanted bool) outlook {
	o, rec := e.outlookOf(l.decision, wanted), e.record(l.decision)
	if o == outlookTrue && (!rec.raw || later(rec.since, e.set.decisions[l.decision].held) > e.now) {
		return outlookUnknown
	}
	return o
}

func (l *heldLeaf) needsBackfill(previous *RuleSet, c *condition) bool {
	_, kept := previous.condition(c.id)
	return !kept
}

func (l *heldLeaf) assignBackfill(r *Replay, span int, to leaf) {
	r.decisions[l.decision] = replayTarget{span, int(to.(*heldLeaf).decision)}
}
