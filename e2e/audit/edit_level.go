package audit

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const hourMillis = 60 * 60 * 1000

// levelOf returns the level of a revision.
func (cfg *Config) levelOf(revision uint64) level.Level {
	return cmp.Or(cfg.Levels[revision], level.Newest)
}

// level returns the level of the key's active revision.
func (k *keyAudit) level() level.Level { return cmp.Or(k.rules.level, level.Newest) }

// noteCorrections prepares for the corrections of the gates that open with the next revision. A change of level that
// opens none of them is judged as any edit is.
func (k *keyAudit) noteCorrections(next *ruleSet) {
	from, to := k.level(), cmp.Or(next.level, level.Newest)
	movesZones := from.HasCurrentZones() != to.HasCurrentZones()
	readsConstants := from.ReadsConstantAttributes() != to.ReadsConstantAttributes()
	if movesZones || readsConstants {
		k.noteExpected(next)
	}
	if movesZones {
		k.markMovedPeriods()
	}
}

// noteExpected notes, before a correction, the audiences in which the key expects a transition.
func (k *keyAudit) noteExpected(next *ruleSet) {
	k.input.expected = make(map[membership.AudienceKey]bool)
	for _, key := range k.rules.order {
		d := k.rules.defs[key]
		if after, kept := next.defs[key]; !kept || (d.Status == audience.Shadow && after.Status != audience.Shadow) {
			continue
		}
		near := k.nearProspect(key)
		if k.audiences[key].member {
			k.input.expected[key] = near == unknown
			continue
		}
		limited := d.MaxEntries != nil || d.Cooldown > 0
		k.input.expected[key] = near != no || (limited && k.prospect(key, false) != no)
	}
}

// nearProspect is prospect for the next hour.
func (k *keyAudit) nearProspect(key membership.AudienceKey) int {
	k.near = true
	defer func() { k.near = false }()
	return k.prospect(key, false)
}

// nearResult returns the result of a condition, or unknown if time changes it within an hour.
func (k *keyAudit) nearResult(c audience.Condition) int {
	now, truth := k.now, k.truth(c)
	defer func() { k.now = now }()
	var instants []int64
	k.instants(c, func(at int64) { instants = append(instants, at) })
	for _, at := range instants {
		k.now = at
		if now < at && at <= now+hourMillis && k.truth(c) != truth {
			return unknown
		}
	}
	return definite(truth)
}

// interrupt is called when a change of definitions makes the rule false for a member.
func (k *keyAudit) interrupt(key membership.AudienceKey) {
	if k.input.expected[key] && k.nearProspect(key) == no {
		return
	}
	delete(k.input.expected, key)
	k.audiences[key].interrupted = k.applied
}

// hasZone reports whether a condition reads the clock or the calendar of a zone.
func hasZone(c audience.Condition) bool {
	switch c := c.(type) {
	case *audience.TimeOfDay:
		return true
	case *audience.Trait:
		return comparesInZone(c.Comparison)
	case *audience.ContextProperty:
		return comparesInZone(c.Comparison)
	case *audience.AttributeRef:
		return comparesInZone(c.Comparison)
	}
	per := audience.PerOf(c)
	return windowOf(c).This != "" || (per != nil && per.Calendar != "")
}

func comparesInZone(c audience.Comparison) bool {
	return slices.ContainsFunc(c.Operators, func(op audience.Operator) bool {
		if rows, isSome := op.Operand.(*audience.Rows); isSome {
			return slices.ContainsFunc(rows.Where, comparesInZone)
		}
		return op.Yearly || op.Zone != audience.TimeZone{}
	})
}

// markMovedPeriods marks the conditions with an event that the correction of a fixed zone moves to another period.
// The engine may have dropped that event, or one that it displaced.
func (k *keyAudit) markMovedPeriods() {
	for id, c := range k.rules.distinct {
		w, per := windowOf(c), audience.PerOf(c)
		moved := func(e *entry) bool {
			return changesPeriod(e.o, w.This, w.Zone) || changesPeriod(k.now, w.This, w.Zone) ||
				(per != nil && changesPeriod(e.o, per.Calendar, per.Zone))
		}
		for _, m := range matchesOf(c) {
			if slices.ContainsFunc(k.matching(c, m), moved) {
				k.markInexact(map[string]bool{id: true, inexactPeriod: true})
			}
		}
	}
}

func changesPeriod(at int64, period audience.Period, z audience.TimeZone) bool {
	if period == "" || z.Trait != "" {
		return false
	}
	return periodNumber(period, at, fixedZone(oldZone+z.Name)) != periodNumber(period, at, fixedZone(z.Name))
}

// oldZone precedes the name of a zone that has the rules of level 22.
const oldZone = "2025c:"

// loadZone returns nil for an unknown name.
func loadZone(name string) *time.Location {
	var zones audience.Zones // data, not evaluation
	name, old := strings.CutPrefix(name, oldZone)
	if old {
		zones.Level = level.Base
	}
	found, _ := zones.Load(name)
	return found
}

// zoned returns a comparison of where with the zones under which the event was matched.
func (e *entry) zoned(c *audience.Comparison) *audience.Comparison {
	if !e.oldZones {
		return c
	}
	return withZones(c, func(z audience.TimeZone) string { return oldZone + z.Name })
}

// comparedAt returns the time at which a condition on an attribute is evaluated. At level 22, one on a constant
// keeps its result of 1970 for a key that came after it. That level does read it beside a time or a trait's date,
// which is not modelled.
func (k *keyAudit) comparedAt(c *audience.AttributeRef) int64 {
	if k.level().ReadsConstantAttributes() || k.constantsRead[k.rules.identity[c]] || !k.rules.values.isConstant(c.Path) {
		return k.now
	}
	return 0
}

// readConstants notes the conditions on attributes that a change has added or redefined for a stored key.
func (k *keyAudit) readConstants(before *ruleSet) {
	for id, c := range k.rules.distinct {
		ref, is := c.(*audience.AttributeRef)
		if !is {
			continue
		}
		_, kept := before.distinct[id]
		if !kept || before.values.attributes[ref.Path].Formula != k.rules.values.attributes[ref.Path].Formula {
			k.constantsRead[id] = true
		}
	}
}

// doubtConstants follows a merge that has emptied the key. At level 22, its conditions on constants keep their
// results, but their audiences miss the key's return until something else decides them. That is not modelled.
func (k *keyAudit) doubtConstants() {
	if k.level().ReadsConstantAttributes() {
		return
	}
	for _, key := range k.rules.order {
		walk(k.rules.defs[key].When, func(c audience.Condition) {
			ref, is := c.(*audience.AttributeRef)
			if is && k.constantsRead[k.rules.identity[c]] && k.rules.values.isConstant(ref.Path) {
				k.markUncertain(key)
			}
		})
	}
}

// withEmptyParts adds the empty histories of the levels before 24 to the parts of a divided history, which go along
// the used links. Any other link after an enrollment gets one, if the engine retains only goal events after that link.
func (k *keyAudit) withEmptyParts(parts []transfer, used []*link, p *linkedHistory, given *keyAudit) []transfer {
	if k.level().SkipsEmptyParts() {
		return parts
	}
	for i := range k.links {
		l := &k.links[i]
		if slices.Contains(used, l) || !k.mayLeaveBy(l, p) || l.at < firstEnrollment(p.lifecycles) {
			continue
		}
		laterGoals, _ := p.goals.split(l.at, membership.Never)
		if len(laterGoals) == 0 || given.surelyRetained(p.entries.from(l.at+1)) {
			continue
		}
		part := k.newPart(l, p)
		part.optional, part.history.empty = true, true
		parts = append(parts, part)
	}
	slices.SortStableFunc(parts, func(a, b transfer) int { return cmp.Compare(a.at, b.at) })
	return parts
}

// isConstant reports whether an attribute is a formula without variables.
func (vs *values) isConstant(name string) bool {
	v := vs.attributes[name]
	return v.Of == nil && len(vs.inputs(v)) == 0
}
