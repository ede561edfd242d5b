package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// entityCheck collects evidence about the copies for one entity.
type entityCheck struct {
	*Sightings                 // of the definitions in its scope
	declared   *audience.Place // nil unless the declaration is among the checked definitions
	taken      int             // the events that it would take
	withoutID  int
	rejected   int
	why        string // the detail of the first rejection
}

// Sightings is [NewSightings] for definitions that may have the scope of one of the rule set's entities. Those
// are checked against the copies that users' events would give.
func (rs *RuleSet) Sightings(defs []*audience.Definition) *Sightings {
	s := rs.SecondReading(defs)
	s.wantAll(inScope(defs, ""))
	for i, name := range rs.scopes {
		check := s.entities[i]
		check.wantAll(inScope(defs, name))
		if at := slices.IndexFunc(defs, func(d *audience.Definition) bool { return d.Audience == audience.EntityKey(name) }); at >= 0 {
			check.declared = &defs[at].Place
		}
	}
	return s
}

// SecondReading is [RuleSet.Sightings] that finds only [Sightings.Misreadings]. Its work per message is bounded.
func (rs *RuleSet) SecondReading(defs []*audience.Definition) *Sightings {
	s := newSecondReading(inScope(defs, ""), rs)
	s.set = rs
	for _, name := range rs.scopes {
		s.entities = append(s.entities, &entityCheck{Sightings: newSecondReading(inScope(defs, name), rs)})
	}
	return s
}

func inScope(defs []*audience.Definition, scope string) []*audience.Definition {
	return slices.DeleteFunc(slices.Clone(defs), func(d *audience.Definition) bool { return d.Scope != scope })
}

// scopes returns the linter of users, and those of the entities.
func (s *Sightings) scopes() []*Sightings {
	all := []*Sightings{s}
	for _, check := range s.entities {
		all = append(all, check.Sightings)
	}
	return all
}

// of returns the linter of a key's scope.
func (s *Sightings) of(key membership.UserKey) *Sightings {
	if len(s.entities) > 0 {
		if i := s.set.scopes.Index(key); i >= 0 {
			return s.entities[i].Sightings
		}
	}
	return s
}

// checkCopies checks the copies of an event, and records the traits of a group call that no entity takes.
func (s *Sightings) checkCopies(ev *Event, now int64) {
	if s.set == nil {
		return
	}
	copies := s.set.Copies(ev, min(ev.Timestamp, now))
	if ev.Call == audience.GroupCall && len(copies) == 0 && !ev.SetsTraits() {
		for name := range objectAt(memberAt(ev.body, "traits")) { // a set; its order does not matter
			s.groupTraits[name] = true
		}
	}
	for _, c := range copies {
		check := s.entities[slices.Index(s.set.scopes, c.Entity.Name)]
		check.taken++
		var copied Event
		switch {
		case c.Rejection != nil:
			check.rejected++
			if check.why == "" {
				check.why = c.Rejection.Detail
			}
		case c.Key == "":
			check.withoutID++
		case s.set.DecodeCopy(&copied, c.Body) == nil:
			check.event(&copied, now)
		}
	}
}

// entityFindings returns the findings of all entities' scopes.
func (s *Sightings) entityFindings() (ds audience.Diagnostics) {
	for i, check := range s.entities {
		ds = append(ds, check.Findings()...)
		if check.declared == nil {
			continue
		}
		e := s.set.entities[i]
		if check.withoutID > 0 {
			ds = append(ds, audience.Diagnostic{
				Place: *check.declared, Note: check.withoutID < check.taken,
				Message: fmt.Sprintf("%d of %d recorded events for entity %s have no id, and are not copied", check.withoutID, check.taken, e.Name),
				Remedy:  "a group call needs groupId, and other events a value at the path that id names",
			})
		}
		if check.rejected > 0 {
			ds = append(ds, audience.Diagnostic{
				Place: *check.declared, Remedy: check.why,
				Message: fmt.Sprintf("%d of %d recorded events for entity %s have an invalid id", check.rejected, check.taken, e.Name),
			})
		}
	}
	for _, v := range s.ofTraits {
		if path := v.of.Path; s.groupTraits[path] || s.groupTraits[newTraitLeaf(path, nil).name] {
			ds = append(ds, audience.GroupTraitsIgnored(v.of.Place))
		}
	}
	return ds
}

// IgnoresGroupTraits reports whether a group call had traits that no entity takes.
func (s *Sightings) IgnoresGroupTraits() bool { return len(s.groupTraits) > 0 }
