package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Discard is a condition or value that a change of rule set removes, and whose state no new one inherits for its
// whole window. What it remembers from before the backfill is lost, and a later change cannot restore it.
type Discard struct {
	ID    uint64
	Key   membership.AudienceKey // the first definition that had it
	Label string
	// Span is how far back its state reaches at most, and Backfill how much of the log the edited definition asks for.
	Span, Backfill audience.Millis
	// Inherited is the longest window of a new condition that inherits from it, or 0.
	Inherited audience.Millis
	// Kept lists the conditions that stay, and count at least its events. Their history may be shorter.
	Kept []Inherited
	// Partly is set for a held condition that only keys with events in the log can lose.
	Partly bool
	// Shared is set if only Key loses the condition. Another definition keeps it, so undoing the edit restores it.
	Shared bool

	set  *RuleSet
	cond condIndex
}

// Discards returns what a change of rule set discards, in the order of the old definitions and with the shared ones
// last. It leaves out the conditions that sessions bound.
func Discards(from, to *RuleSet) []Discard {
	diff := &ruleDiff{from: from, to: to}
	diff.planMigrations()
	inherited := make(map[condIndex]audience.Millis)
	for _, h := range diff.migrations {
		reach := to.conds[h.to].reach()
		if _, sequence := to.conds[h.to].leaf.(chainLeaf); sequence { // it keeps every match that can still count
			reach = Everything
		}
		for _, c := range h.from {
			inherited[c] = max(inherited[c], reach)
		}
	}
	var all []Discard
	done := make(map[condIndex]bool)
	for _, def := range append(from.Definitions(), from.Attributes()...) {
		backfill := Everything
		if edited, ok := to.definition(def.Audience); ok {
			backfill = cmp.Or(edited.Backfill, Everything)
		}
		from.eachOwnCondition(def, func(i condIndex) {
			c := &from.conds[i]
			if _, kept := to.condition(c.id); kept || done[i] {
				return
			}
			done[i] = true
			d := Discard{ID: c.id, Key: def.Audience, Label: c.label, Span: c.reach(), Backfill: backfill, Inherited: inherited[i], set: from, cond: i}
			if l, held := c.leaf.(*heldLeaf); held && !diff.keepsStart(l.decision, diff.to.heldDecisions(), &d) {
				d.Span = Everything
			}
			if d.Span > d.Inherited {
				all = append(all, d)
			}
		})
	}
	diff.findKept(all)
	return append(all, diff.sharedDiscards()...)
}

// sharedDiscards returns the conditions that an edited definition loses, while another definition keeps them.
func (diff *ruleDiff) sharedDiscards() (all []Discard) {
	before := newPredecessorIndex(diff.from)
	done := make(map[condIndex]bool)
	for _, def := range append(diff.from.Definitions(), diff.from.Attributes()...) {
		edited, ok := diff.to.definition(def.Audience)
		if !ok || edited.Digest() == def.Digest() {
			continue
		}
		used := diff.to.usedConditions(edited)
		diff.from.eachOwnCondition(def, func(i condIndex) {
			c := &diff.from.conds[i]
			_, kept := diff.to.condition(c.id)
			if !kept || done[i] || slices.ContainsFunc(used, func(u condIndex) bool { return diff.to.conds[u].id == c.id }) {
				return
			}
			d := Discard{ID: c.id, Key: def.Audience, Label: c.label, Span: c.reach(), Backfill: cmp.Or(edited.Backfill, Everything), Shared: true, set: diff.from, cond: i}
			var held []decisionIndex
			for _, u := range used {
				next := &diff.to.conds[u]
				if l, ok := next.leaf.(*heldLeaf); ok {
					held = append(held, l.decision)
				}
				if from, _ := before.of(next); slices.Contains(from, i) {
					diff.addSuccessor(&d, next)
				}
			}
			if l, ok := c.leaf.(*heldLeaf); ok && !diff.keepsStart(l.decision, held, &d) {
				d.Span = Everything
			}
			if d.Span > d.Inherited {
				done[i] = true
				all = append(all, d)
			}
		})
	}
	return all
}

// addSuccessor notes a condition of the new rule set that counts at least the events of a discarded one.
func (diff *ruleDiff) addSuccessor(d *Discard, c *condition) {
	_, kept := diff.from.condition(c.id)
	_, sequence := c.leaf.(chainLeaf)
	switch {
	case kept:
		d.Kept = append(d.Kept, Inherited{ID: c.id, Span: c.reach()})
	case sequence:
		d.Inherited = Everything
	default:
		d.Inherited = max(d.Inherited, c.reach())
	}
}

// usedConditions returns the conditions of a definition, and of the audiences and attributes that it names.
func (rs *RuleSet) usedConditions(def audience.Versioned) (used []condIndex) {
	keys := []membership.AudienceKey{def.Audience}
	add := func(key membership.AudienceKey) {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	for i := 0; i < len(keys); i++ {
		d, ok := rs.definition(keys[i])
		if !ok {
			continue
		}
		rs.eachOwnCondition(d, func(c condIndex) { used = append(used, c) })
		audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
			switch c := c.(type) {
			case *audience.Membership:
				add(c.Audience)
			case *audience.AttributeRef:
				add(audience.AttributeKey(c.Path))
			}
		})
	}
	return used
}

// reach returns how long a condition's events matter, or 0 if it retains none or only sessions bound that.
func (c *condition) reach() audience.Millis { return cmp.Or(c.spans.lookback, c.spans.retention) }

// keepsStart reports whether one of some held conditions continues an old one for every key. If one does for some keys, it
// sets d.Partly.
func (diff *ruleDiff) keepsStart(old decisionIndex, among []decisionIndex, d *Discard) bool {
	for _, to := range among {
		source, ok := diff.heldSource(old, to)
		if !ok {
			continue
		}
		if len(source.doubtful) == 0 {
			return true
		}
		d.Partly = true
	}
	return false
}

// findKept sets [Discard.Kept].
func (diff *ruleDiff) findKept(all []Discard) {
	if len(all) == 0 {
		return
	}
	byCondition := make(map[condIndex]*Discard, len(all))
	for i := range all {
		byCondition[all[i].cond] = &all[i]
	}
	before := newPredecessorIndex(diff.from)
	for i := range diff.to.conds {
		c := &diff.to.conds[i]
		if _, kept := diff.from.condition(c.id); !kept || c.reach() == 0 {
			continue
		}
		from, _ := before.of(c)
		for _, old := range from {
			if d := byCondition[old]; d != nil {
				d.Kept = append(d.Kept, Inherited{ID: c.id, Span: c.reach()})
			}
		}
	}
}

// Affects reports whether a state of the old rule set loses history at now, and whether that ends a pending wait of
// an absence or a held condition. The backfill finds the events that were ingested after since.
// With Partly it reports whether that may happen, because a state does not know the events of the added names.
func (d *Discard) Affects(st *State, now, since int64) (history, wait bool) {
	since = min(since, now-int64(d.Inherited))
	if l, held := d.set.conds[d.cond].leaf.(*heldLeaf); held {
		i, ok := searchMember(st.members, l.decision)
		// Even a start within the log may rest on inherited events, which the backfill lacks.
		if !ok || !st.members[i].raw || (st.members[i].since > since && !d.Partly) {
			return false, false
		}
		return true, later(st.members[i].since, d.set.decisions[l.decision].held) > now
	}
	_, history = searchSum(st.sums, d.cond)
	if folded, _ := st.slicesOf(d.cond).inWindow(now - int64(d.Span) + 1); len(folded) > 0 && folded[0].start <= since {
		history = true
	}
	history = history || slices.ContainsFunc(st.occurrences(d.cond), func(o occurrence) bool {
		return !o.since && o.ingested() <= since && (d.Span == Everything || o.at > now-int64(d.Span))
	})
	if l, ok := d.set.conds[d.cond].leaf.(chainLeaf); ok && history && l.wait() > 0 {
		i, _ := st.search(d.cond)
		rec := &st.records[i]
		wait = !rec.holds && rec.next != membership.Never && rec.next-l.wait() <= since
	}
	return history, wait
}

// ingested returns the event's ingestion time.
func (m moment) ingested() int64 { return m.at + int64(m.late) }
