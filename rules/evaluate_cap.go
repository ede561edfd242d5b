package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A cap is compiled as a decision that is never true. Its lifecycle record holds the entries that its
// audiences share, so snapshots, identity merges and edits treat them like those of max_entries.

// predecessors returns the audience before each in the lists of caps. It is decided first, so that it takes
// the last slot.
func (c *compiler) predecessors() map[membership.AudienceKey][]membership.AudienceKey {
	before := make(map[membership.AudienceKey][]membership.AudienceKey)
	for _, d := range c.rs.declarations {
		list := d.Cap.Listed()
		for i := 1; i < len(list); i++ {
			before[list[i].Audience] = append(before[list[i].Audience], list[i-1].Audience)
		}
	}
	return before
}

// decideCaps adds the decision of each cap, after those of all audiences. An audience's fingerprint includes
// its caps, so that an edit of one reaches the users who wait for a slot.
func (c *compiler) decideCaps() {
	for _, d := range c.rs.declarations {
		if d.Cap == nil {
			continue
		}
		text := " " + string(d.Audience) + limitFingerprint(d.MaxEntries)
		at := c.decision(decision{name: string(d.Audience), fingerprint: text, limit: d.MaxEntries}, &tree{kind: atLeastNode, need: 1})
		for _, listed := range d.Cap.Audiences {
			dec := &c.rs.decisions[c.rs.decisionByName[string(listed.Audience)]]
			dec.caps, dec.fingerprint = append(dec.caps, at), dec.fingerprint+text
		}
	}
}

// linkLimits compiles the zones of daily limits. A trait that names one affects the limited audiences.
func (c *compiler) linkLimits() {
	for i := range c.rs.decisions {
		if d := &c.rs.decisions[i]; d.limit != nil && d.limit.Per == audience.PerDay {
			d.day = newZoneRule(d.limit.Zone)
			c.setZones(audience.Place{}, d.day)
		}
	}
	for i := range c.rs.decisions {
		at, d := decisionIndex(i), &c.rs.decisions[i]
		for _, of := range append(slices.Clip(d.caps), at) {
			if day := c.rs.decisions[of].day; day != nil && day.trait != nil && !d.isCap() {
				p := c.rs.traits.pathOf(day.trait)
				p.capped = append(p.capped, at)
			}
		}
	}
}

func limitFingerprint(m *audience.MaxEntries) string {
	if m == nil {
		return ""
	}
	text := fmt.Sprintf(" %d/%d %d %s", m.Count, m.Per, m.Within, m.Zone)
	if m.NewEntriesOnly {
		text += " new"
	}
	return text
}

// countsEntry reports whether an entry counts for the audience's own max_entries.
func (d *decision) countsEntry(newEntry bool) bool {
	sent := newEntry && d.audience.Status != audience.Shadow
	return d.limit != nil && (sent || !d.limit.NewEntriesOnly)
}

func (d *decision) isCap() bool { return d.limit != nil && d.audience.Definition == nil }

// takeSlots decides an entry that the audience's own rules allow. If a cap is full, due is when the last full
// one has a slot again. newEntry says that a trigger would send the entry.
//
// Other entries pass, unless the key already waits for a slot: an unrelated edit or import must not end that wait.
func (e *Evaluator) takeSlots(dec *decision, rec *membershipState, newEntry bool) (member bool, due int64) {
	if newEntry || rec.awaitsSlot {
		for _, of := range dec.caps {
			due = max(due, e.limitEnd(&e.set.decisions[of], e.lifecycle(of, false).entries))
		}
	}
	rec.awaitsSlot = due > e.now
	if rec.awaitsSlot {
		return false, due
	}
	if newEntry && dec.audience.Status != audience.Shadow {
		for _, of := range dec.caps {
			e.state.lifecycleOf(of).addEntry(e.set.decisions[of].limit, e.now)
		}
	}
	return true, membership.Never
}

// addEntry records an entry, and drops those that the limit no longer needs.
func (life *lifecycleRecord) addEntry(limit *audience.MaxEntries, at int64) {
	life.entries = append(slices.Clone(life.entries[max(0, len(life.entries)-limit.Count+1):]), at)
	slices.Sort(life.entries) // a merged id's partition may be ahead
}

const dayMillis = 24 * 60 * 60 * 1000

// entered returns how many entries a decision's limit counts now. If it is reached, next is when it allows
// another, or Never if time alone does not.
func (e *Evaluator) entered(dec *decision, entries []int64) (n int, next int64) {
	from, next := int64(firstInstant), membership.Never
	switch m := dec.limit; m.Per {
	case audience.PerSession:
		from = e.state.latestBegin()
	case audience.PerDay:
		from, next = periodBounds(audience.PeriodDay, e.now, dec.day.location(e))
	case audience.PerWindow:
		from = e.now - int64(m.Within) + 1
		if len(entries) >= m.Count {
			next = later(entries[len(entries)-m.Count], m.Within)
		}
	case audience.PerLifetime:
	}
	for _, at := range entries {
		if at >= from {
			n++
		}
	}
	return n, next
}

// limitEnd returns until when a decision's limit blocks an entry, or 0 if it does not.
func (e *Evaluator) limitEnd(dec *decision, entries []int64) int64 {
	if dec.limit != nil {
		if n, next := e.entered(dec, entries); n >= dec.limit.Count {
			return next
		}
	}
	return 0
}
