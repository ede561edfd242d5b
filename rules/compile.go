package rules

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"cel.dev/cel-go/cel"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// compiler builds one rule set.
type compiler struct {
	rs       *RuleSet
	conds    map[string]*draft // by canonical text
	order    []*draft
	matchers map[string]*matcher
	cel      celCompiler
	zones    audience.Zones
	all      []*matcher
	refused  audience.Diagnostics

	formulaEnv *cel.Env      // without variables
	sources    []*expression // those with a draft
	resolving  []string      // the attributes being compiled, outermost first

	scope       scopeIndex // of the definition being compiled
	trustedOnly bool       // a field with trusted_only is being compiled
	serverOnly  bool       // the id of a model's rows is being compiled, and pages cannot set it
}

// draft is a condition before conditions are numbered. Drafts are deduplicated by canonical text, and
// pointers to them become indices at the end.
type draft struct {
	condition
	fedBy []draftFeed
	held  *heldDraft
}

// draftFeed is a matcher that feeds a condition, and the roles of its events.
type draftFeed struct {
	by *matcher
	as marks
}

// feed makes a matcher's events feed the condition in the given roles.
func (d *draft) feed(by *matcher, as marks) {
	for i := range d.fedBy {
		if d.fedBy[i].by == by {
			d.fedBy[i].as |= as
			return
		}
	}
	d.fedBy = append(d.fedBy, draftFeed{by, as})
}

// heldDraft is a held condition, which is decided like an audience.
type heldDraft struct {
	decision
	tree *tree
}

// tree is a node before conditions are numbered.
type tree struct {
	kind  nodeKind
	need  int
	draft *draft
	kids  []*tree
}

// Compile turns definitions into a rule set. The error is an [audience.Diagnostics] that lists every rejected
// definition with its position. Revision 0 without definitions is valid. The rule set has the newest level.
//
// Compile time grows with the size of the definitions. The rule set takes ownership of them.
func Compile(revision uint64, defs []audience.Versioned) (*RuleSet, error) {
	return CompileFor(EvaluationVersion, revision, defs)
}

// CompileFor is [Compile] for another evaluation version. States that the older build stored are read under
// such a rule set, and then migrated to one of this build.
func CompileFor(evaluation int, revision uint64, defs []audience.Versioned) (*RuleSet, error) {
	if evaluation < int(level.Base) {
		return CompileAt(evaluation, level.Base, revision, defs)
	}
	return CompileAt(evaluation, level.Newest, revision, defs)
}

// CompileAt is [CompileFor] with the results and the words of a level. An installation's definitions must be
// compiled at their revision's level, which stays that of the previous release until `usher finalize`.
func CompileAt(evaluation int, at level.Level, revision uint64, defs []audience.Versioned) (*RuleSet, error) {
	return compileListed(evaluation, at, revision, defs, nil)
}

// compileListed is [CompileAt] with the models' listed columns: see [RuleSet.WithColumns].
func compileListed(evaluation int, at level.Level, revision uint64, defs []audience.Versioned, listed map[string][]string) (*RuleSet, error) {
	defs = slices.Clone(defs)
	slices.SortFunc(defs, func(a, b audience.Versioned) int { return cmp.Compare(a.Audience, b.Audience) })
	plain := make([]*audience.Definition, len(defs))
	for i, d := range defs {
		plain[i] = d.Definition
	}
	if err := audience.CheckSet(plain); err != nil {
		return nil, err
	}
	paths := newPathSet()
	c := &compiler{
		rs: &RuleSet{
			revision:       revision,
			evaluation:     evaluation,
			level:          at,
			storedBy:       evaluation,
			defs:           make(map[membership.AudienceKey]audience.Versioned, len(defs)),
			decisionByName: make(map[string]decisionIndex, len(defs)),
			paths:          paths,
			entry:          newEntryNodes(paths),
			listed:         listed,
		},
		cel:      celCompiler{level: at},
		zones:    audience.Zones{Level: at},
		conds:    make(map[string]*draft),
		matchers: make(map[string]*matcher),
	}
	c.draftModels(defs)
	defs = c.draftValues(c.draftDeclarations(defs))
	trees := make(map[membership.AudienceKey]*tree, len(defs))
	for _, d := range defs {
		c.rs.defs[d.Audience] = d
		c.rs.keys = append(c.rs.keys, d.Audience)
	}
	for _, d := range defs {
		c.scope = c.rs.scopeNamed(d.Scope)
		trees[d.Audience] = c.tree(d.When)
		if d.Measured() {
			c.draftMeasurement(d.Definition)
		}
	}
	if len(c.refused) > 0 {
		return nil, c.refused.Sorted()
	}
	c.number()
	if len(c.refused) > 0 {
		return nil, c.refused.Sorted()
	}
	c.linkValues()
	c.finish()
	c.orderDecisions(defs, trees)
	c.decideCaps()
	c.linkDecisions()
	c.linkLimits()
	c.findScheduledClocks()
	if len(c.refused) > 0 {
		return nil, c.refused.Sorted()
	}
	return c.rs, nil
}

func (c *compiler) refuse(at audience.Place, format string, args ...any) {
	c.refused = append(c.refused, audience.Diagnostic{Place: at, Message: fmt.Sprintf(format, args...)})
}

// number numbers the conditions in id order, and assigns slots to paths.
func (c *compiler) number() {
	slices.SortFunc(c.order, func(a, b *draft) int { return cmp.Compare(a.id, b.id) })
	c.rs.conds = make([]condition, len(c.order))
	c.rs.bySignature = make(map[uint64][]condIndex)
	for i, d := range c.order {
		if i > 0 && c.order[i-1].id == d.id {
			// The probability is 2^-64 for each pair of conditions.
			c.refuse(audience.Place{}, "two conditions have the same id %x: %s and %s", d.id, c.order[i-1].text, d.text)
		}
		c.rs.conds[i] = d.condition
		c.rs.conds[i].multiFeed = len(d.fedBy) > 1
		if signature := c.rs.conds[i].stateSignature(); signature != 0 {
			c.rs.conds[i].signature, c.rs.conds[i].familyID = signature, textID(d.family+d.variant)
			c.rs.bySignature[signature] = append(c.rs.bySignature[signature], condIndex(i))
		}
		for _, f := range d.fedBy {
			f.by.feeds = append(f.by.feeds, fed{condIndex(i), f.as})
		}
	}
	c.rs.paths.number()
}

func (c *compiler) finish() {
	c.rs.events = newEventIndex(c.all)
	c.rs.numberReadings(c.all)
	c.rs.traits = newTraitIndex(c.rs.conds)
	c.rs.sessionIndex = newSessionIndex(c.rs.conds)
	c.rs.indexContext()
	c.rs.indexUsers()
	c.rs.indexRowReaders()
	empty := NewEvaluator()
	empty.Begin(&State{}, "", c.rs, 1)
	for i := range c.rs.conds {
		c.rs.conds[i].describe(empty, condIndex(i))
		c.rs.sessionSpan = max(c.rs.sessionSpan, c.rs.conds[i].spans.session)
		c.rs.blankness.add(&c.rs.conds[i])
		c.rs.widenWindow(&c.rs.conds[i])
		if l, ok := c.rs.conds[i].leaf.(*attributeLeaf); ok && l.datedWithoutHistory(empty) {
			c.rs.constantDates = append(c.rs.constantDates, condIndex(i))
		}
	}
}

// tree compiles a condition and its descendants.
func (c *compiler) tree(cond audience.Condition) *tree {
	switch cond := cond.(type) {
	case *audience.Group:
		t := &tree{kind: atLeastNode, need: 1, kids: c.trees(cond.Of)}
		switch cond.Kind {
		case audience.All:
			t.need = len(cond.Of)
		case audience.None:
			t = &tree{kind: notNode, kids: []*tree{t}}
		}
		return t
	case *audience.Not:
		return &tree{kind: notNode, kids: []*tree{c.tree(cond.Of)}}
	case *audience.AtLeast:
		return &tree{kind: atLeastNode, need: cond.N, kids: c.trees(cond.Of)}
	case *audience.Membership:
		if cond.NotMember {
			member := *cond
			member.NotMember = false
			return &tree{kind: notNode, kids: []*tree{c.leaf(&member)}}
		}
	}
	return c.leaf(cond)
}

func (c *compiler) trees(of []audience.Condition) []*tree {
	out := make([]*tree, len(of))
	for i := range of {
		out[i] = c.tree(of[i])
	}
	return out
}

// leaf compiles a leaf condition, or returns the existing one with the same identity.
func (c *compiler) leaf(cond audience.Condition) *tree {
	lookups, listed := c.rs.lookupsOf(cond)
	text := c.variant(audience.CanonicalCondition(cond)) + lookups
	d := c.conds[text]
	if d == nil {
		d = &draft{condition: condition{
			id: textID(text), text: text, label: cond.Label(), needs: cond.Needs(), source: cond,
			scope: c.scope, trustedOnly: c.trustedOnly || c.serverOnly,
		}}
		c.conds[text] = d
		c.order = append(c.order, d)
		c.refuseStoredLookups(cond)
		c.draft(d, cond)
		if d.eventKey != "" {
			d.eventKey, d.family = c.variant(d.eventKey)+lookups, c.variant(d.family)+lookups
		}
		if !listed {
			d.fedBy = nil
		}
		if zoned, ok := d.leaf.(zonedLeaf); ok {
			c.setZones(cond.At(), zoned.zoneRules()...)
		}
	}
	return &tree{kind: leafNode, draft: d}
}

func textID(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

// draftFeeds makes a condition count the events of match, and reset at those of after.
func (c *compiler) draftFeeds(d *draft, match, after *audience.Match) {
	d.feed(c.matcher(match), counted)
	if after != nil {
		d.feed(c.matcher(after), since)
	}
}

// setEvents describes the events that a count or an aggregate retains. what names their data.
func (d *draft) setEvents(what string, match, after *audience.Match) {
	d.eventKey = eventKeyOf(what, match, after)
	d.family = eventKeyOf(what, unnamedMatch(match), unnamedMatch(after))
	d.parts = selectionsOf(match, after)
}

// eventKeyOf identifies the events and data that a condition retains. Conditions with equal keys retain the
// same data, as far as their windows reach.
func eventKeyOf(what string, match, after *audience.Match) string {
	text := what + " of " + audience.CanonicalMatch(match)
	if after != nil {
		text += " since " + audience.CanonicalMatch(after)
	}
	return text
}

func (c *compiler) comparison(from *audience.Comparison) comparison {
	out, err := prepareComparison(from)
	if err != nil {
		c.refuse(from.Place, "%s: %v", from.Path, err)
	}
	c.setZones(from.Place, out.zoneRules()...)
	return out
}

// matcher compiles an event filter, or returns the existing one with the same identity.
func (c *compiler) matcher(m *audience.Match) *matcher {
	text := c.variant(audience.CanonicalMatch(m))
	if known := c.matchers[text]; known != nil {
		return known
	}
	out := &matcher{call: m.Call, scope: c.scope, trustedOnly: c.trustedOnly, serverOnly: c.serverOnly}
	for _, name := range m.Names {
		if !slices.Contains(out.names, name) {
			out.names = append(out.names, name)
		}
	}
	for i := range m.Where {
		w := &m.Where[i]
		s := slotComparison{name: w.Path, path: c.rs.paths.addCompared(w), compare: c.comparison(w)}
		if s.compare.uncomparable(&value{kind: textValue}) {
			s.read = &typedRead{path: w.Path, date: s.compare.dated(), version: s.compare.versioned()}
			out.reads = append(out.reads, s.read)
		}
		out.where = append(out.where, s)
	}
	if m.CEL != "" {
		out.cel, out.read = c.celTest(m), &typedRead{}
		out.reads = append(out.reads, out.read)
	}
	c.matchers[text] = out
	c.all = append(c.all, out)
	return out
}

// celTest compiles the CEL expression of a match.
func (c *compiler) celTest(m *audience.Match) *celTest {
	test, refused := c.cel.test(m.CEL)
	for _, d := range refused {
		c.refused = append(c.refused, celPlaced(d, m))
	}
	return test
}
