package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// orderDecisions puts audiences and held conditions into evaluation order. It repeatedly takes the audience
// with the smallest key whose references and predecessors in caps are all placed, preceded by the held
// conditions that it is the first to use.
func (c *compiler) orderDecisions(defs []audience.Versioned, trees map[membership.AudienceKey]*tree) {
	waits := make(map[membership.AudienceKey]int)
	waiting := make(map[membership.AudienceKey][]membership.AudienceKey)
	predecessors := c.predecessors()
	for _, d := range defs {
		refs := predecessors[d.Audience]
		for _, m := range audience.References(d.When) { // CheckSet has verified that they exist and form no cycle
			refs = append(refs, m.Audience)
		}
		waits[d.Audience] = len(refs)
		for _, ref := range refs {
			waiting[ref] = append(waiting[ref], d.Audience)
		}
	}
	ready := make(heap[membership.AudienceKey], 0, len(defs))
	for _, d := range defs {
		if waits[d.Audience] == 0 {
			ready.push(d.Audience)
		}
	}
	var maxKey membership.AudienceKey
	for len(ready) > 0 {
		key := ready.pop()
		maxKey = max(maxKey, key)
		c.decideAudience(key, maxKey, trees[key])
		for _, next := range waiting[key] {
			waits[next]--
			if waits[next] == 0 {
				ready.push(next)
			}
		}
	}
}

func (c *compiler) decideAudience(key membership.AudienceKey, maxKey membership.AudienceKey, t *tree) {
	d := c.rs.defs[key]
	measured := c.rs.measurements[MeasurementID(d.Definition)]
	lookups, _ := c.rs.lookupsOf(d.When)
	at := c.decision(decision{name: string(key), fingerprint: fingerprint(d.Definition) + lookups, audience: d, limit: d.MaxEntries, scope: c.rs.scopeNamed(d.Scope), maxKey: maxKey, measurement: measured}, t)
	c.follow(&c.rs.decisions[at])
	c.compileTiming(at)
}

// decision compiles a decision's tree, and gives it the next index.
func (c *compiler) decision(d decision, t *tree) decisionIndex {
	d.root = c.node(t, &d)
	d.end = membership.Never
	at := decisionIndex(len(c.rs.decisions))
	c.rs.decisions = append(c.rs.decisions, d)
	c.rs.decisionByName[d.name] = at
	if hold, _ := d.root.may(c.rs.conds); hold {
		c.rs.first = append(c.rs.first, at)
	}
	return at
}

// linkDecisions registers every decision with the conditions and decisions that can change it.
func (c *compiler) linkDecisions() {
	uses := make([]int32, len(c.rs.conds))
	for i := range c.rs.decisions {
		for _, cond := range c.rs.decisions[i].leaves {
			uses[cond]++
		}
	}
	for i := range c.rs.decisions {
		at, d := decisionIndex(i), &c.rs.decisions[i]
		d.guards = d.root.guards(c.rs.conds, uses)
		for _, of := range d.leaves {
			cond := &c.rs.conds[of]
			switch l, refers := cond.leaf.(referenceLeaf); {
			case refers:
				referred := &c.rs.decisions[l.target()]
				referred.targets = append(referred.targets, at)
			case d.guards == nil:
				cond.targets = append(cond.targets, at)
			case slices.Contains(d.guards, of):
				cond.guards = append(cond.guards, at)
			default:
				cond.guarded = append(cond.guarded, at)
			}
		}
	}
}

// node converts a tree to its final form. Referenced audiences already have their index; a held condition
// gets its own here, at its first use. It adds the leaves to their decision d.
func (c *compiler) node(t *tree, d *decision) node {
	n := node{kind: t.kind, need: t.need}
	if t.kind == leafNode {
		at, _ := c.rs.condition(t.draft.id)
		n.cond = at
		if l, ok := c.rs.conds[at].leaf.(referenceLeaf); ok {
			l.link(c, t.draft)
		}
		if l, ok := c.rs.conds[at].leaf.(onDemandLeaf); ok && l.timed() {
			d.timed = true
		}
		if !slices.Contains(d.leaves, at) {
			d.leaves = append(d.leaves, at)
		}
	}
	for _, k := range t.kids {
		n.kids = append(n.kids, c.node(k, d))
	}
	return n
}

func (c *compiler) heldDecision(h *heldDraft) decisionIndex {
	if at, ok := c.rs.decisionByName[h.name]; ok {
		return at
	}
	d := h.decision
	if n := len(c.rs.decisions); n > 0 {
		d.maxKey = c.rs.decisions[n-1].maxKey
	}
	return c.decision(d, h.tree)
}

// fingerprint returns the parts of a definition that affect evaluation, as text. Definitions with equal
// fingerprints give the same result from the same state.
func fingerprint(d *audience.Definition) string {
	var b strings.Builder
	b.WriteString(audience.CanonicalCondition(d.When))
	fmt.Fprintf(&b, " %d %d %d %d %d", d.Status, d.HoldFor, d.Linger, d.Cooldown, d.OnSessionEnd)
	b.WriteString(limitFingerprint(d.MaxEntries))
	b.WriteString(d.Measurement())
	return b.String()
}
