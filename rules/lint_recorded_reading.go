package rules

import (
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/internal/base/spelling"
	"github.com/usher-audiences/usher/internal/repeats"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// secondReading reads conditions as a person would, and collects the recorded values on which that differs from
// evaluation. A person ignores how a value or name is spelled, takes a blank value for a missing one, includes a
// range's last day, and knows a page by its path. Its memory does not grow with the messages.
//
// A finding has an edit only if that needs no guess at the author's intent: see TestAdviceLeavesRightRulesAlone.
type secondReading struct {
	filters  []*filterReading
	ofEvents []*comparisonReading // of context and sessions
	ofTraits []*comparisonReading
	// reported are the comparisons that may have findings, including those of filters and rows.
	reported []*comparisonReading
	names    nameTable
	compiler celCompiler
	faults   senderReading
	models   *modelView
	// spent is the work done on values, less an allowance for each message. Beyond workMax, messages are skipped.
	spent         int
	ignoresStrays bool
}

// Work is counted in comparisons. A log that would exceed the bound is sampled evenly from then on.
const (
	workMax        = 5_000_000
	workPerMessage = 2
	workOfDecoding = 10
)

// origin says where a recorded value came from.
type origin struct {
	key    membership.UserKey
	public bool // any page can have sent it
	stored bool // it is a stored trait, and no message
	now    int64
}

// site is a part of a definition.
type site struct {
	definition membership.AudienceKey
	path       []string // in the canonical form
	// effect is 1 if a match helps a user to enter, -1 if it keeps them out, and 0 if neither is known.
	effect int
}

func (s site) at(names ...string) site {
	s.path = slices.Concat(s.path, names)
	return s
}

func (s site) times(effect int) site {
	s.effect *= effect
	return s
}

func (s site) set(member string, to any) audience.EditChange {
	return audience.EditChange{Path: s.at(member).path, Value: to}
}

// readingBuilder adds one definition to a second reading.
type readingBuilder struct {
	*secondReading
	attributes map[string]*audience.Value
	// bySubject has the definition's comparisons by the value that they compare.
	bySubject map[string][]*comparisonReading
	tables    []tableReading
}

// add adds a definition. One without a key cannot be edited, and is left out.
func (r *secondReading) add(d *audience.Definition, attributes map[string]*audience.Value) {
	if d.Audience == "" {
		return
	}
	b := &readingBuilder{secondReading: r, attributes: attributes, bySubject: make(map[string][]*comparisonReading)}
	firstFilter := len(r.filters)
	root := site{definition: d.Audience}
	switch {
	case d.Entity != nil:
		b.entityNames(d, "events", d.Entity.Events)
		b.entityNames(d, "created_by", d.Entity.CreatedBy)
	case d.Attribute() != "":
		b.condition(d.When, root.at("value"))
	case d.When != nil:
		b.condition(d.When, site{definition: d.Audience, path: []string{"when"}, effect: 1})
	}
	for _, c := range d.Carry {
		b.condition(c.Value, root.at("carry", c.Name))
	}
	if d.Goal != nil {
		b.filter(&d.Goal.Match, root.at("goal"))
	}
	for _, same := range b.bySubject { // independent of each other, so their order does not matter
		named := namedOperandsOf(same)
		for _, c := range same {
			c.prepare(same, named)
		}
	}
	for _, table := range b.tables {
		table.read()
	}
	for _, f := range r.filters[firstFilter:] {
		f.siblings = r.filters[firstFilter:]
	}
	r.faults.add(d, r.filters[firstFilter:])
}

func (b *readingBuilder) entityNames(d *audience.Definition, member string, names []string) {
	if len(names) > 0 {
		b.filter(&audience.Match{Place: d.Place, Names: names}, site{definition: d.Audience}).member = member
	}
}

// condition adds a condition, and reports whether it knows its kind.
func (b *readingBuilder) condition(c audience.Condition, at site) (known bool) {
	switch c := c.(type) {
	case *audience.Group:
		if c.Kind == audience.None {
			at = at.times(-1)
		}
		b.members(c.Of, at.at(c.Kind.String()))
	case *audience.Not:
		b.condition(c.Of, at.at("not").times(-1))
	case *audience.AtLeast:
		b.members(c.Of, at.at("at_least", "of"))
	case *audience.Held:
		b.condition(c.Of, at.at("held"))
	case *audience.Formula:
		b.condition(&c.Value, at.times(0))
	case *audience.Value:
		b.condition(c.Of, at)
		for _, named := range c.Named() {
			b.condition(named.Value, at.at("with", named.Name))
		}
	case *audience.Count:
		at = at.times(effectOfMore(c.Count))
		f := b.filter(&c.Match, at)
		f.wantGroups(c.Per, b.models)
		f.ignoresRepeats = repeats.TestsPresence(c.Count)
		b.since(c.Since, at)
	case *audience.Aggregate:
		b.aggregate(c, at)
	case *audience.Sequence:
		b.sequence(c, at)
	case *audience.Changed:
		b.changed(c, at)
	case *audience.Trait:
		b.compareWith(c, &c.Comparison, at, "the trait "+c.Path)
	case *audience.ContextProperty:
		b.compareWith(c, &c.Comparison, at, "context "+c.Path)
	case *audience.SessionProperty:
		b.compareWith(c, &c.Comparison, at, "the session's "+c.Path)
	case *audience.AttributeRef:
		b.compareWith(c, &c.Comparison, at, "the attribute "+c.Path)
	case *audience.ModelRows:
		b.modelRows(c, at)
	case *audience.Membership, *audience.TimeOfDay, *audience.Bucket, *audience.User:
	default:
		return false
	}
	return true
}

func (b *readingBuilder) members(of []audience.Condition, at site) {
	for i, c := range of {
		b.condition(c, at.at(strconv.Itoa(i)))
	}
}

// effectOfMore returns the [site.effect] of a further event on a count or sum with these operators.
func effectOfMore(operators []audience.Operator) int {
	compare, err := prepareComparison(&audience.Comparison{Operators: operators})
	if err != nil {
		return 0
	}
	none, many := valueOf(0.0), valueOf(1e18)
	switch ofNone, ofMany := compare.holds(&none, 0), compare.holds(&many, 0); {
	case ofNone == ofMany:
		return 0
	case ofMany:
		return 1
	default:
		return -1
	}
}

func (b *readingBuilder) since(m *audience.Match, at site) {
	if m != nil {
		b.filter(m, at.at("since").times(-1)).ignoresRepeats = true
	}
}

func (b *readingBuilder) aggregate(c *audience.Aggregate, at site) {
	events := at.times(0)
	if c.Kind == audience.Sum || c.Kind == audience.Distinct {
		events = at.times(effectOfMore(c.Operators))
	}
	f := b.filter(&c.Match, events.at("of"))
	f.wantGroups(c.Per, b.models)
	b.since(c.Since, events)
	path := b.models.path(c.Property, nil)
	if c.Property == "" || path.lacksRows() {
		return
	}
	switch c.Kind {
	case audience.Distinct:
		f.groups = append(f.groups, newGroupReading(c.Place, "distinct", c.Property, b.models))
	case audience.First, audience.Last:
		of := &audience.Comparison{Place: c.Place, Path: c.Property, Operators: c.Operators, IgnoreCase: c.IgnoreCase, ExactCase: c.ExactCase}
		f.value = b.comparison(of, at, string(c.Kind)+" "+c.Property, f.subject()+c.Property)
		f.value.readAt(path)
		f.value.forbidRelativeDates()
	}
}

func (b *readingBuilder) sequence(c *audience.Sequence, at site) {
	for i := range c.Steps {
		step := at.at("sequence", strconv.Itoa(i))
		if c.Steps[i].Absent {
			step = step.at("absent").times(-1)
		}
		b.filter(&c.Steps[i].Match, step)
	}
}

func (b *readingBuilder) changed(c *audience.Changed, at site) {
	trait := &audience.Trait{Comparison: audience.Comparison{Path: c.Path}}
	from := b.compareWith(trait, &c.From, at.at("from"), "the earlier value of "+c.Path)
	to := b.compareWith(trait, &c.To, at.at("to"), "the new value of "+c.Path)
	for _, side := range []*comparisonReading{from, to} {
		if side != nil {
			side.sides = []*comparisonReading{from, to}
			side.forbidRelativeDates()
		}
	}
}

// compareWith adds a comparison of the value that a source gives. It returns nil if messages do not show that value.
func (b *readingBuilder) compareWith(source audience.Condition, of *audience.Comparison, at site, label string) *comparisonReading {
	if len(of.Operators) == 0 {
		return nil
	}
	add := func(subject, field string, paths ...checkedPath) *comparisonReading {
		c := b.comparison(of, at, label, subject+field)
		c.field, c.paths = field, paths
		return c
	}
	var c *comparisonReading
	switch source := b.resolve(source).(type) {
	case *audience.Trait:
		c = add("trait ", source.Path, checkedPath{rest: source.Path})
		b.ofTraits = append(b.ofTraits, c)
	case *audience.ContextProperty:
		if path := b.models.path("context."+source.Path, nil); !path.lacksRows() {
			c = add("context ", source.Path)
			c.readAt(path)
			b.ofEvents = append(b.ofEvents, c)
		}
	case *audience.SessionProperty:
		if paths := pathsOfEntry(source.Path); paths != nil {
			c = add("session ", source.Path, paths...)
			c.forbidRelativeDates()
			b.ofEvents = append(b.ofEvents, c)
		}
	case *audience.Aggregate:
		path := b.models.path(source.Property, nil)
		ofOneEvent := source.Property != "" && (source.Kind == audience.First || source.Kind == audience.Last)
		if ofOneEvent && !path.lacksRows() {
			f := b.borrowedFilter(&source.Match)
			c = add(f.subject(), source.Property)
			c.readAt(path)
			f.value = c
		}
	}
	return c
}

// resolve returns the source of an attribute's value, or nil if it has none. It returns any other condition as it is.
func (b *readingBuilder) resolve(c audience.Condition) audience.Condition {
	for range audience.AttributesMax { // drafts may have a cycle
		ref, ok := c.(*audience.AttributeRef)
		if !ok {
			return c
		}
		v := b.attributes[ref.Path]
		if v == nil || v.Of == nil || v.Of.Needs() != "" { // with some, it is only a part of its source
			return nil
		}
		c = v.Of
	}
	return nil
}

// pathsOfEntry returns where events have a property of a session's entry, or nil for another property.
func pathsOfEntry(property string) (paths []checkedPath) {
	for _, entry := range entryPaths() {
		if entry.property == property {
			for _, path := range slices.Concat(entry.ofPage, entry.paths) {
				paths = append(paths, newCheckedPath(path))
			}
		}
	}
	return paths
}

// filter adds an event filter.
func (b *readingBuilder) filter(m *audience.Match, at site) *filterReading {
	f := newFilterReading(m, at)
	for i := range m.Where {
		w := &m.Where[i]
		path := b.models.path(w.Path, rowFields(w))
		if path.lacksRows() {
			continue
		}
		c := b.comparison(w, at.at("where", w.Path), w.Path, f.subject()+w.Path)
		c.readAt(path)
		f.where = append(f.where, c)
	}
	b.equalities(f)
	b.filters = append(b.filters, f)
	b.names.readsPaths = b.names.readsPaths || (m.Call == audience.Page && len(m.Names) > 0)
	return f
}

// borrowedFilter adds the filter of another definition, which has the findings about it.
func (b *readingBuilder) borrowedFilter(m *audience.Match) *filterReading {
	reported := len(b.reported)
	f := b.filter(m, site{})
	f.borrowed = true
	b.reported = b.reported[:reported]
	return f
}

// comparison adds a comparison, and those of its rows. Comparisons of one value have the same subject.
func (b *readingBuilder) comparison(of *audience.Comparison, at site, label, subject string) *comparisonReading {
	c := newComparisonReading(of, at, label)
	b.reported = append(b.reported, c)
	b.bySubject[subject] = append(b.bySubject[subject], c)
	for _, o := range of.Operators {
		rows, ok := o.Operand.(*audience.Rows)
		if !ok {
			continue
		}
		inRows := at.at("some").times(effectOfMore(rows.CountOperators()))
		for i := range rows.Where {
			w := &rows.Where[i]
			field := b.comparison(w, inRows.at(w.Path), label+"."+w.Path, subject+"."+w.Path)
			field.paths = []checkedPath{{rest: w.Path}}
			c.rows = append(c.rows, field)
		}
	}
	return c
}

// subject is equal for the filters that select about the same events.
func (f *filterReading) subject() string {
	name := ""
	if len(f.match.Names) > 0 {
		name = spelling.NameKey(f.match.Names[0])
	}
	return f.member + " " + name + " "
}

// event reads an event.
func (r *secondReading) event(ev *Event, decoded func() map[string]any, now int64) {
	from := origin{key: ev.Key, public: ev.Public, now: now}
	name := r.names.add(ev, from)
	r.faults.event(ev, name, decoded, from)
	if ev.SetsTraits() {
		r.traits(ev.Traits, from)
	}
	if !r.hasTime() {
		return
	}
	if !name.dispatched {
		name.dispatch(r.filters)
		r.spent += len(r.filters)
	}
	if len(name.filters)+len(r.ofEvents) == 0 {
		return
	}
	r.spent += workOfDecoding
	for _, f := range name.filters {
		r.spent += f.take(decoded(), from)
	}
	for _, c := range r.ofEvents {
		r.spent += c.cost
		if x := c.valueOfEvent(decoded(), ev.Call); x.kind != missingValue {
			c.take(&x, from)
		}
	}
}

// traits reads the traits of a message or of a stored key. Only the latter show that a trait is missing.
func (r *secondReading) traits(traits map[string]any, from origin) {
	if !r.hasTime() {
		return
	}
	for _, c := range r.ofTraits {
		r.spent += c.cost
		if x := c.paths[0].in(traits); x.kind != missingValue || from.stored {
			c.take(&x, from)
		}
	}
}

// hasTime reports whether the values of another message are read.
func (r *secondReading) hasTime() bool {
	r.spent = max(0, r.spent-workPerMessage)
	return r.spent < workMax
}

// findings returns the differences. explained has the places of the conditions that miss values for these reasons.
func (r *secondReading) findings() (ds audience.Diagnostics, explained map[audience.Place]bool) {
	explained = make(map[audience.Place]bool)
	add := func(m *misreading) {
		if m == nil || (r.ignoresStrays && m.counts.strays()) {
			return
		}
		ds = append(ds, m.diagnostic())
		explained[m.at] = explained[m.at] || m.counts.missed.count > 0
	}
	for _, c := range r.reported {
		for _, a := range c.aspects {
			add(c.misreading(a))
		}
	}
	for _, c := range slices.Backward(r.reported) { // rows follow their comparison
		explained[c.of.Place] = explained[c.of.Place] || anyExplained(c.rows, explained)
	}
	for _, f := range r.filters {
		if f.borrowed {
			continue
		}
		add(f.misreading(&r.names))
		for _, g := range f.groups {
			ds = append(ds, g.findings(r.ignoresStrays)...)
		}
	}
	return append(ds, r.faults.findings(r.ignoresStrays)...), explained
}

func anyExplained(all []*comparisonReading, explained map[audience.Place]bool) bool {
	return slices.ContainsFunc(all, func(c *comparisonReading) bool { return explained[c.of.Place] })
}
