package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Sightings lints definitions against recorded messages. It finds the conditions that no message could have
// satisfied, and those that a person would read differently: see [Sightings.Misreadings].
type Sightings struct {
	cel     celLinter
	vars    celVars
	matches []*matchCheck
	// branches has the event filters of each any and none.
	branches [][]*audience.Match
	byName   map[eventName][]*matchCheck // the checks that need more events
	// byPrefix holds the checks of name patterns, by call.
	byPrefix map[audience.CallType][]prefixCheck
	events   int
	traits   map[string]bool // top-level traits that were set
	// Comparisons with an event's context, and with the traits.
	ofEvents, ofTraits []*valueCheck
	ofTables           []tableCheck
	ofZones            []*zoneCheck
	zones              audience.Zones
	storedInPart       bool
	stored             int // keys given to Stored, in any scope

	reading secondReading
	models  *modelView

	set         *RuleSet        // nil unless it comes from [RuleSet.Sightings]
	entities    []*entityCheck  // as set.entities
	groupTraits map[string]bool // the traits of group calls that no entity takes
}

type eventName struct {
	call audience.CallType
	name string
}

// prefixCheck is a check of the events whose name has a prefix.
type prefixCheck struct {
	prefix string
	of     *matchCheck
}

// matchCheck collects evidence about one event match of a definition.
type matchCheck struct {
	match  *audience.Match
	models *modelView
	where  []*valueCheck
	// property is the value that an aggregate reads, or nil.
	property   *valueCheck
	formula    *formulaCheck  // in place of property
	currencies *currencyCheck // nil unless it aggregates money
	cel        *celExpression
	key        *keyCheck                  // set with per
	reads      map[string]int             // by path of the expression: how many events had it
	failed     int                        // how many events the expression failed on
	badSamples samples                    // values from those events
	known      map[string]map[string]bool // member names seen in properties, context and traits
	named      int                        // events of its call and name
	seen       bool
	anyValues  bool // seen is set once each field has occurred
}

// checkedEventsMax bounds the events that a satisfied condition still checks for uncomparable values.
const checkedEventsMax = 10_000

// quickEventsMax replaces checkedEventsMax after [Sightings.AcceptAnyValues].
const quickEventsMax = 1000

// checkedNamesMax bounds the property names that a check retains.
const checkedNamesMax = 200

// storedSample is how many stored keys the second reading of traits asks for.
const storedSample = 10_000

// NewSightings returns a linter for defs that has seen no messages. It ignores scopes and models.
func NewSightings(defs []*audience.Definition) *Sightings {
	s := newSecondReading(defs, nil)
	s.wantAll(defs)
	return s
}

// newSecondReading returns a linter that finds only misreadings. An attribute that defs lack may be in rs, unless that is nil.
func newSecondReading(defs []*audience.Definition, rs *RuleSet) *Sightings {
	s := &Sightings{
		byName: make(map[eventName][]*matchCheck), byPrefix: make(map[audience.CallType][]prefixCheck),
		traits: make(map[string]bool), groupTraits: make(map[string]bool),
	}
	s.models = rs.modelView()
	s.reading.models = s.models
	attributes := make(map[string]*audience.Value)
	if rs != nil {
		for _, a := range rs.Attributes() {
			attributes[a.Attribute()], _ = a.When.(*audience.Value)
		}
	}
	for _, d := range defs {
		if v, ok := d.When.(*audience.Value); ok {
			attributes[d.Attribute()] = v
		}
	}
	for _, d := range defs {
		s.reading.add(d, attributes)
	}
	return s
}

// wantAll adds the checks other than the second reading.
func (s *Sightings) wantAll(defs []*audience.Definition) {
	for _, d := range defs {
		audience.Walk(&audience.Group{Of: d.Roots()}, s.condition)
		s.wantZones(d)
	}
}

func (s *Sightings) condition(c audience.Condition) {
	for _, read := range audience.TraitsRead(c) {
		if read.Role != audience.CurrentValue { // an earlier value may be older than the log; wantZones has the zones
			continue
		}
		if v := newValueCheck(&read.Comparison, "the trait ", checkedPath{rest: read.Path}); v != nil {
			s.ofTraits = append(s.ofTraits, v)
		}
	}
	switch c := c.(type) {
	case *audience.Group:
		s.wantBranches(c)
	case *audience.Count:
		s.want(&c.Match, c.Since).wantKey(c.Per)
	case *audience.Aggregate:
		sg := s.want(&c.Match, c.Since)
		sg.wantKey(c.Per)
		s.aggregated(sg, c)
	case *audience.Sequence:
		for i := range c.Steps {
			s.want(&c.Steps[i].Match, nil)
		}
	case *audience.Formula:
		for _, named := range c.Named() {
			if trait, ok := named.Value.Of.(*audience.Trait); ok && len(trait.Operators) == 0 {
				s.condition(&audience.Trait{Comparison: *existenceOf(trait.Place, trait.Path)})
			}
		}
	case *audience.ModelRows:
		s.wantRows(c)
	case *audience.ContextProperty:
		sent := newValueCheck(&c.Comparison, "context ", checkedPath{top: "context", rest: c.Path})
		if v := s.models.check(sent, "context."+c.Path); v != nil {
			s.ofEvents = append(s.ofEvents, v)
		}
	case *audience.SessionProperty:
		if paths := pathsOfEntry(c.Path); paths != nil {
			s.ofEvents = append(s.ofEvents, newValueCheck(&c.Comparison, "the session's ", paths...))
		}
	}
}

// want adds a check for a match, and one for its since.
func (s *Sightings) want(m, since *audience.Match) *matchCheck {
	if since != nil {
		s.want(since, nil)
	}
	sg := &matchCheck{match: m, models: s.models, reads: make(map[string]int), known: make(map[string]map[string]bool)}
	for i := range m.Where {
		sg.wantValue(&m.Where[i])
	}
	if m.CEL != "" {
		sg.cel = s.cel.expression(m.CEL)
	}
	s.matches = append(s.matches, sg)
	names := m.Names
	if len(names) == 0 {
		names = []string{""} // any
	}
	for _, name := range names {
		if prefix, pattern := audience.NamePrefix(name); pattern {
			s.byPrefix[m.Call] = append(s.byPrefix[m.Call], prefixCheck{prefix, sg})
			continue
		}
		at := eventName{m.Call, name}
		s.byName[at] = append(s.byName[at], sg)
	}
	return sg
}

// wantValue requires a comparison of the event.
func (sg *matchCheck) wantValue(of *audience.Comparison) {
	sent := newValueCheck(of, "", newCheckedPath(of.Path))
	if v := sg.models.check(sent, of.Path); v != nil {
		sg.where = append(sg.where, v)
	}
}

// wantKey requires the property by which events are grouped; per may be nil.
func (sg *matchCheck) wantKey(per *audience.Per) {
	if per != nil && per.Path != "" {
		sg.wantValue(existenceOf(per.Place, per.Path))
		sg.key = &keyCheck{per: per, path: sg.models.path(per.Path, nil)}
	}
}

// Event checks an event that was applied at now.
func (s *Sightings) Event(ev *Event, now int64) {
	s.of(ev.Key).event(ev, now)
	s.checkCopies(ev, now)
}

func (s *Sightings) event(ev *Event, now int64) {
	s.events++
	if ev.SetsTraits() {
		s.setTraits(ev.Traits, now)
	}
	s.vars.reset(ev, min(ev.Timestamp, now))
	decoded := lazyObject(ev.body)
	s.reading.event(ev, decoded, now)
	s.checkByName(eventName{ev.Call, ev.Name}, decoded, now)
	if ev.Name != "" {
		s.checkByName(eventName{ev.Call, ""}, decoded, now)
	}
	for _, p := range s.byPrefix[ev.Call] {
		if strings.HasPrefix(ev.Name, p.prefix) {
			s.checkEvent(p.of, decoded, now)
		}
	}
	for _, v := range s.ofEvents {
		if !v.enough() {
			v.take(decoded(), now)
		}
	}
}

// lazyObject returns a function that decodes an event on first use.
func lazyObject(text string) func() map[string]any {
	var body map[string]any
	return func() map[string]any {
		if body == nil {
			body = objectAt(text)
		}
		return body
	}
}

// Traits checks a trait update that was applied at now.
func (s *Sightings) Traits(u *TraitUpdate, now int64) {
	s = s.of(u.Key)
	s.setTraits(u.Traits, now)
	s.reading.traits(u.Traits, origin{key: u.Key, now: now})
}

// LacksTraits reports whether nothing has satisfied some trait condition yet.
func (s *Sightings) LacksTraits() bool {
	return slices.ContainsFunc(s.ofTraits, func(v *valueCheck) bool { return !v.held }) ||
		slices.ContainsFunc(s.entities, func(e *entityCheck) bool { return e.LacksTraits() })
}

// WantsStored reports whether further stored keys could change the findings: it lacks traits, or has not yet seen a
// sample of their spellings.
func (s *Sightings) WantsStored() bool {
	rereads := func(scope *Sightings) bool {
		return slices.ContainsFunc(scope.reading.ofTraits, (*comparisonReading).mayDiffer)
	}
	return s.LacksTraits() || (s.stored < storedSample && slices.ContainsFunc(s.scopes(), rereads))
}

// Stored checks a stored key's traits, whose messages may have left the log. Call it after the messages, whose
// counts it leaves as they are.
func (s *Sightings) Stored(key membership.UserKey, traits map[string]any, now int64) {
	s.stored++
	s = s.of(key)
	s.reading.traits(traits, origin{key: key, stored: true, now: now})
	for name := range traits { // marks only; their order does not matter
		s.traits[name] = true
	}
	for _, v := range s.ofTraits {
		if x := lookup(traits, v.of.Path); !v.held && x.kind != missingValue {
			v.found, v.held = max(v.found, 1), v.compare.holds(&x, now)
			v.listed = v.listed || x.kind == listValue
			v.failed.add("", &x)
		}
	}
}

// StoredInPart says that there are more stored keys than [Sightings.Stored] was given. A trait condition that nothing
// has satisfied is then only a note.
func (s *Sightings) StoredInPart() {
	s.storedInPart = true
	for _, e := range s.entities {
		e.storedInPart = true
	}
}

func (s *Sightings) setTraits(traits map[string]any, now int64) {
	for name := range traits { // marks only; their order does not matter
		s.traits[name] = true
	}
	for _, v := range s.ofTraits {
		if !v.enough() && traits != nil {
			v.take(traits, now)
		}
	}
	for _, z := range s.ofZones {
		z.take(traits, &s.zones)
	}
}

func (s *Sightings) checkByName(at eventName, decoded func() map[string]any, now int64) {
	if len(s.byName[at]) == 0 {
		return
	}
	left := s.byName[at][:0]
	for _, sg := range s.byName[at] {
		s.checkEvent(sg, decoded, now)
		if !sg.enough() {
			left = append(left, sg)
		}
	}
	s.byName[at] = left
}

// checkEvent checks an event whose name matches.
func (s *Sightings) checkEvent(sg *matchCheck, decoded func() map[string]any, now int64) {
	if !sg.enough() {
		sg.named++
		sg.seen = s.satisfied(sg, decoded, now) || sg.seen
		if sg.anyValues && !sg.seen {
			sg.seen = sg.hasAllFields()
		}
	}
}

// hasAllFields reports whether each field that the match needs has occurred in some event.
func (sg *matchCheck) hasAllFields() bool {
	if sg.cel != nil && len(sg.reads) < len(sg.cel.paths) {
		return false
	}
	if sg.formula != nil && sg.formula.results == 0 {
		return false
	}
	lacking := func(v *valueCheck) bool { return v != nil && !v.held }
	return !lacking(sg.property) && !slices.ContainsFunc(sg.where, lacking)
}

// AcceptAnyValues limits the findings about unsatisfied conditions to the events and fields that never occur. A check
// then ends early even if no value satisfies it. Call it before the first message.
func (s *Sightings) AcceptAnyValues() {
	for _, scope := range s.scopes() {
		for _, sg := range scope.matches {
			sg.anyValues = true
		}
	}
	for _, v := range s.valueChecks() {
		v.anyValue = true
	}
}

// Refutes reports whether the messages contradict the premise of a finding of [Judge].
func (s *Sightings) Refutes(d *audience.Diagnostic) bool {
	return d.Premise == audience.PathHasList && slices.ContainsFunc(s.valueChecks(), func(v *valueCheck) bool {
		return v.of.Place == d.Place && v.found > 0 && !v.listed
	})
}

// valueChecks returns those of all scopes.
func (s *Sightings) valueChecks() (all []*valueCheck) {
	for _, scope := range s.scopes() {
		all = slices.Concat(all, scope.ofEvents, scope.ofTraits)
		for _, table := range scope.ofTables {
			all = append(all, table.where...)
		}
		for _, sg := range scope.matches {
			all = append(all, sg.where...)
			if sg.property != nil {
				all = append(all, sg.property)
			}
		}
	}
	return all
}

// enough reports whether further events would add no evidence.
func (sg *matchCheck) enough() bool {
	reads := sg.key != nil || sg.cel != nil || sg.property != nil || sg.formula != nil || slices.ContainsFunc(sg.where, func(v *valueCheck) bool { return v.reads })
	limit := checkedEventsMax
	if sg.anyValues {
		limit = quickEventsMax
	}
	return sg.seen && (!reads || sg.named >= limit)
}

// filters reports whether an event of the right name can fail the check.
func (sg *matchCheck) filters() bool {
	return len(sg.where) > 0 || sg.cel != nil || sg.property != nil || sg.formula != nil
}

// satisfied compares one event with a match, and records its values.
func (s *Sightings) satisfied(sg *matchCheck, decoded func() map[string]any, now int64) bool {
	if !sg.filters() {
		return true
	}
	body, all := decoded(), true
	if sg.key != nil {
		sg.key.take(body)
	}
	for _, v := range sg.where {
		all = v.take(body, now) && all
	}
	if sg.property != nil {
		all = sg.property.take(body, now) && all
	}
	if sg.cel != nil {
		all = sg.evaluateCEL(body, &s.vars) && all
	}
	if sg.formula != nil {
		all = sg.formula.take(body, &s.vars, all) && all
	}
	if all && sg.currencies != nil {
		sg.currencies.take(body)
	}
	for _, top := range []string{"properties", "context", "traits"} {
		object, _ := body[top].(map[string]any)
		if sg.known[top] == nil {
			sg.known[top] = make(map[string]bool)
		}
		for name := range object { // a set; its order does not matter
			if len(sg.known[top]) < checkedNamesMax {
				sg.known[top][name] = true
			}
		}
	}
	return all
}

// evaluateCEL evaluates the match's expression, and records the values that it read.
func (sg *matchCheck) evaluateCEL(body map[string]any, vars *celVars) bool {
	holds, failed := true, false
	if sg.cel.test != nil {
		holds, failed = sg.cel.test.holds(vars)
	}
	if failed {
		sg.failed++
	}
	for _, path := range sg.cel.paths {
		if v := stepwise(body, strings.Split(path, ".")); v.kind != missingValue {
			sg.reads[path]++
			if failed {
				sg.badSamples.add(path+" ", &v)
			}
		}
	}
	return holds
}

// failure reports that the expression failed on some events.
func (sg *matchCheck) failure() audience.Diagnostic {
	bare := audience.Match{Call: sg.match.Call, Names: sg.match.Names}
	return audience.Diagnostic{
		Place:   sg.match.CELAt,
		Message: fmt.Sprintf("where fails on %d of %d recorded %s, and is false for them: it cannot compare or convert a value", sg.failed, sg.named, bare.Label()),
		Remedy:  sg.badSamples.String() + "; double(x) reads a number that came as text",
	}
}

// Findings reports the conditions that no message could have satisfied, the values that could not be
// compared, and the misreadings.
func (s *Sightings) Findings() audience.Diagnostics {
	ds := s.uncomparable(false) // the findings below cover the unsatisfied conditions
	ds = append(ds, s.currencyFindings()...)
	misread, explained := s.reading.findings() // where those are the reason that nothing matches, they suffice
	ds = append(ds, misread...)
	matching := s.matchingSiblings()
	for _, sg := range s.matches {
		var found audience.Diagnostics
		switch {
		case sg.seen:
			ds = append(ds, sg.skippedByFormula()...)
		case sg.named == 0 && explained[sg.match.Place]:
		case sg.named == 0:
			found = append(found, s.unnamed(sg.match))
		default:
			found = sg.findings(explained)
		}
		sg.noteHarmless(found, matching[sg.match])
		ds = append(ds, found...)
	}
	ds = append(ds, s.longKeys()...)
	for _, table := range s.ofTables {
		ds = append(ds, table.unmatchedTexts(explained)...)
	}
	for _, v := range s.ofEvents {
		if d, found := v.finding("event", nil); found && s.events > 0 && !explained[d.Place] {
			ds = append(ds, d)
		}
	}
	for _, v := range s.ofTraits {
		if d, found := v.finding("message", slices.Sorted(maps.Keys(s.traits))); found && !explained[d.Place] {
			if d.Nearest == "" && v.uncomparable == 0 {
				d.Premise = audience.LogIsTypical
			}
			if s.storedInPart {
				d.Note, d.Remedy = true, "only some of the stored users were checked; `usher validate --from` checks all"
			}
			ds = append(ds, d)
		}
	}
	return append(ds, s.entityFindings()...).Sorted()
}

// Misreadings reports the recorded values on which a condition differs from a person's reading of it. That reading
// ignores the spelling of values and names, takes a blank value for a missing one, includes a range's last day, and
// knows a page by its path. [Sightings.Findings] includes them.
func (s *Sightings) Misreadings() (ds audience.Diagnostics) {
	for _, scope := range s.scopes() {
		found, _ := scope.reading.findings()
		ds = append(ds, found...)
	}
	return ds.Sorted()
}

// IgnoreStrays leaves out the misreadings of a few values, which any page can send.
func (s *Sightings) IgnoreStrays() {
	for _, scope := range s.scopes() {
		scope.reading.ignoresStrays = true
	}
}

// Unread reports the values that could not be compared, such as text in place of a number or a date, and how
// often.
func (s *Sightings) Unread() audience.Diagnostics {
	ds := s.uncomparable(true)
	for _, check := range s.entities {
		ds = append(ds, check.uncomparable(true)...)
	}
	return ds.Sorted()
}

// uncomparable is [Sightings.Unread] of all conditions, or of those that some message satisfied.
func (s *Sightings) uncomparable(all bool) audience.Diagnostics {
	var ds audience.Diagnostics
	say := func(of string, values ...*valueCheck) {
		for _, v := range values {
			if v != nil && v.uncomparable > 0 && (all || v.held) {
				ds = append(ds, v.uncomparableFinding(of))
			}
		}
	}
	for _, sg := range s.matches {
		bare := audience.Match{Call: sg.match.Call, Names: sg.match.Names}
		say(bare.Label(), append(slices.Clone(sg.where), sg.property)...)
		if sg.formula != nil && sg.formula.failed > 0 && (all || sg.seen) {
			ds = append(ds, sg.formulaFindings()...)
		}
		if sg.failed > 0 && (all || sg.seen) {
			ds = append(ds, sg.failure())
		}
	}
	say("", s.ofEvents...)
	say("", s.ofTraits...)
	for _, table := range s.ofTables {
		for _, v := range table.where {
			if v.uncomparable > 0 {
				ds = append(ds, v.uncomparableFinding("model "+table.model))
			}
		}
	}
	for _, z := range s.ofZones {
		if z.unknown > 0 {
			ds = append(ds, z.finding())
		}
	}
	return ds.Sorted()
}

// unnamed reports that no event has the name of a match.
func (s *Sightings) unnamed(m *audience.Match) audience.Diagnostic {
	bare := audience.Match{Call: m.Call, Names: m.Names}
	d := audience.Diagnostic{Place: m.Place, Message: "the log has no " + bare.Label()}
	var names []string
	for _, n := range s.reading.names.byCall[m.Call] {
		names = append(names, n.name)
	}
	slices.Sort(names)
	if len(m.Names) > 0 {
		d.Nearest = audience.NearestWord(m.Names[0], names)
	}
	if d.Nearest == "" {
		d.Remedy, d.Premise = "send it, or check the name", audience.LogIsTypical
	}
	return d
}

// findings reports each comparison that no event satisfies or, if there is none, that no event satisfies them
// all. It leaves out the comparisons at the explained places.
func (sg *matchCheck) findings(explained map[audience.Place]bool) audience.Diagnostics {
	bare := audience.Match{Call: sg.match.Call, Names: sg.match.Names}
	of := bare.Label()
	ds := sg.formulaFindings()
	misread := false
	for _, v := range append(slices.Clone(sg.where), sg.property) {
		if v == nil {
			continue
		}
		if explained[v.of.Place] {
			misread = true
			continue
		}
		d, found := v.finding(of, sg.names(v.paths[0].top))
		if !found {
			continue
		}
		if v.found == 0 && v.lookups == nil {
			sg.models.suggestColumn(&d, v.of.Path, sg.known)
		}
		ds = append(ds, d)
	}
	if sg.cel != nil {
		for _, path := range sg.cel.paths {
			if sg.reads[path] == 0 {
				top, rest, _ := strings.Cut(path, ".")
				name, _, _ := strings.Cut(rest, ".")
				ds = append(ds, audience.Diagnostic{
					Place: sg.match.CELAt, Message: fmt.Sprintf("no recorded %s has %s", of, path),
					Nearest: audience.NearestWord(name, sg.names(top)), Remedy: "the expression fails without it, and is false",
				})
			}
		}
	}
	if len(ds) == 0 && !misread && sg.failed < sg.named {
		ds = append(ds, audience.Diagnostic{Place: sg.match.Place, Message: fmt.Sprintf("none of %d recorded events is %s", sg.named, sg.match.Label()),
			Remedy: "check the comparisons"})
	}
	if sg.failed > 0 {
		ds = append(ds, sg.failure())
	}
	return ds
}

func (sg *matchCheck) names(top string) []string { return slices.Sorted(maps.Keys(sg.known[top])) }
