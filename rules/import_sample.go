package rules

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// ReadPaths returns the paths of the properties, traits and context that the rule set reads, sorted. Only those
// of the context have their prefix.
func (rs *RuleSet) ReadPaths() []string {
	paths := rs.paths.traits.appendWanted(rs.paths.properties.appendWanted(nil, ""), "")
	paths = rs.paths.context.appendWanted(paths, "context.")
	var cel celLinter
	expression := func(text string) {
		if text == "" {
			return
		}
		for _, path := range cel.expression(text).mentioned {
			if top, rest, _ := strings.Cut(path, "."); top != "context" {
				path = rest
			}
			paths = append(paths, path)
		}
	}
	for i := range rs.conds {
		audience.Walk(rs.conds[i].source, func(part audience.Condition) {
			for _, m := range part.Events() {
				expression(m.CEL)
			}
			if aggregate, ok := part.(*audience.Aggregate); ok {
				expression(aggregate.Formula)
			}
			for _, read := range audience.TraitsRead(part) {
				paths = append(paths, read.Path)
			}
		})
	}
	return sortedSet(paths)
}

// appendWanted appends the paths below a node that some rule reads.
func (n *pathNode) appendWanted(paths []string, prefix string) []string {
	for _, kid := range n.kids {
		if kid.wanted {
			paths = append(paths, prefix+kid.name)
		}
		paths = kid.appendWanted(paths, prefix+kid.name+".")
	}
	return paths
}

// importSampleMax bounds the events that one condition is tried on.
const importSampleMax = 10_000

// ImportSample tries conditions on the events of an import before it is sent.
type ImportSample struct {
	set        *RuleSet
	now        int64
	checks     *Sightings
	conditions []*sampledCondition
	paths      []*sampledPath
	byName     map[eventName]*sampledName
	event      Event
}

// SampledCondition counts the events that match a condition.
type SampledCondition struct {
	Condition string `json:"condition"`
	// Sampled events have one of the condition's names and lie in its window.
	Sampled int `json:"sampled"`
	// Matched events also satisfy its filter, and have the value that it aggregates.
	Matched int `json:"matched"`
}

type sampledCondition struct {
	SampledCondition
	from   int64 // the start of its window
	checks []*matchCheck
}

// MissingProperty is a path that conditions read, but none of the events has.
type MissingProperty struct {
	Events Selector
	Path   string
	// Present lists some of the names that the events have at the root of the path.
	Present []string
}

type sampledPath struct {
	MissingProperty
	path    checkedPath
	events  int
	found   bool
	present map[string]bool
}

// sampledName lists what the events of one name can still change.
type sampledName struct {
	conditions []*sampledCondition
	paths      []*sampledPath
}

// NewImportSample returns an empty sample for the lookbacks with the given ids.
func (rs *RuleSet) NewImportSample(ids []uint64, now int64) *ImportSample {
	s := &ImportSample{set: rs, now: now, checks: newSecondReading(nil, rs), byName: map[eventName]*sampledName{}}
	for _, id := range ids {
		i, ok := rs.condition(id)
		if !ok {
			continue
		}
		c, first := &rs.conds[i], len(s.checks.matches)
		audience.Walk(c.source, func(part audience.Condition) {
			if a, ok := part.(*audience.Aggregate); ok { // its comparison applies to the result, not to each event
				unbounded := *a
				unbounded.Operators = []audience.Operator{{Op: audience.OpExists, Operand: true}}
				part = &unbounded
			}
			s.checks.condition(part)
		})
		checks := slices.Clone(s.checks.matches[first:])
		s.conditions = append(s.conditions, &sampledCondition{SampledCondition{Condition: c.label}, now - int64(c.spans.lookback), checks})
		for _, check := range checks {
			s.watchPaths(check)
		}
	}
	return s
}

func (s *ImportSample) watchPaths(check *matchCheck) {
	var paths []string
	for _, v := range append(slices.Clone(check.where), check.property) {
		if v == nil {
			continue
		}
		if v.lookups != nil { // events have only the id
			v = v.lookups.id
		}
		paths = append(paths, v.of.Path)
	}
	var inCEL []string
	if check.cel != nil {
		inCEL = check.cel.paths
	}
	if check.formula != nil {
		inCEL = slices.Concat(inCEL, check.formula.paths)
	}
	for _, path := range inCEL {
		paths = append(paths, strings.TrimPrefix(path, "properties."))
	}
	for _, events := range selectorsOf(check.match) {
		for _, path := range paths {
			if !slices.ContainsFunc(s.paths, func(p *sampledPath) bool { return p.Events == events && p.Path == path }) {
				s.paths = append(s.paths, &sampledPath{MissingProperty: MissingProperty{Events: events, Path: path}, path: newCheckedPath(path), present: map[string]bool{}})
			}
		}
	}
}

func (sg *matchCheck) selects(name eventName) bool {
	return slices.ContainsFunc(selectorsOf(sg.match), func(s Selector) bool { return s.Matches(name.call, name.name) })
}

func (s *ImportSample) named(name eventName) *sampledName {
	n := s.byName[name]
	if n != nil {
		return n
	}
	n = &sampledName{}
	for _, c := range s.conditions {
		if slices.ContainsFunc(c.checks, func(check *matchCheck) bool { return check.selects(name) }) {
			n.conditions = append(n.conditions, c)
		}
	}
	for _, p := range s.paths {
		if p.Events.Matches(name.call, name.name) {
			n.paths = append(n.paths, p)
		}
	}
	s.byName[eventName{name.call, strings.Clone(name.name)}] = n
	return n
}

// Add takes an event in the form of [Import.Events]. Conditions are tried on their first events only, but
// every event is searched for the properties that are still missing.
func (s *ImportSample) Add(call audience.CallType, name string, at int64, event string) {
	decoded := lazyObject(event)
	n, ready := s.named(eventName{call, name}), false
	for _, c := range n.conditions {
		if at < c.from || c.Sampled == importSampleMax {
			continue
		}
		if !ready {
			if s.set.decodeInto(&s.event, `{"userId":"-",`+strings.TrimPrefix(event, "{")) != nil {
				return
			}
			s.checks.vars.reset(&s.event, at)
			ready = true
		}
		c.Sampled++
		if slices.ContainsFunc(c.checks, func(check *matchCheck) bool {
			return check.selects(eventName{call, name}) && s.checks.satisfied(check, decoded, s.now)
		}) {
			c.Matched++
		}
	}
	n.conditions = slices.DeleteFunc(n.conditions, func(c *sampledCondition) bool { return c.Sampled == importSampleMax })
	n.paths = slices.DeleteFunc(n.paths, func(p *sampledPath) bool { return p.search(event, decoded) })
}

// search reports whether this or an earlier event has the path.
func (p *sampledPath) search(event string, decoded func() map[string]any) bool {
	const namedEventsMax = 100 // of which the names are collected
	last := p.path.rest[strings.LastIndexByte(p.path.rest, '.')+1:]
	p.events++
	if p.found {
		return true
	}
	if p.events > namedEventsMax && !strings.Contains(event, last) && !strings.Contains(event, `\`) {
		return false
	}
	object, _ := decoded()[p.path.top].(map[string]any)
	if p.events <= namedEventsMax {
		for name := range object { // a set; its order does not matter
			p.present[name] = true
		}
	}
	p.found = lookup(object, p.path.rest).kind != missingValue
	return p.found
}

// Conditions returns the counts of each condition, sorted by its description.
func (s *ImportSample) Conditions() []SampledCondition {
	all := make([]SampledCondition, len(s.conditions))
	for i, c := range s.conditions {
		all[i] = c.SampledCondition
	}
	slices.SortStableFunc(all, func(a, b SampledCondition) int { return cmp.Compare(a.Condition, b.Condition) })
	return all
}

// Missing returns the properties that conditions read in events of the import, but none of those events has.
func (s *ImportSample) Missing() []MissingProperty {
	var all []MissingProperty
	for _, p := range s.paths {
		if p.events > 0 && !p.found {
			p.Present = slices.Sorted(maps.Keys(p.present))
			all = append(all, p.MissingProperty)
		}
	}
	slices.SortFunc(all, func(a, b MissingProperty) int {
		return cmp.Or(cmp.Compare(a.Events.String(), b.Events.String()), cmp.Compare(a.Path, b.Path))
	})
	return all
}
