package rules

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// valueSet is the attributes and carried fields of a rule set. A rule set without any has
// none, so that evaluation skips all of this with one test.
type valueSet struct {
	attributes []*attribute // by name
	byName     map[string]*attribute
	carry      map[membership.AudienceKey][]carriedField
	sources    []condIndex // all value sources
	perEvent   []condIndex // those that any event changes
	readsRows  bool        // some value or condition has the keyword model
}

// attribute is a compiled attribute.
type attribute struct {
	name   string
	def    audience.Versioned
	scope  scopeIndex
	public bool
	inline bool        // a formula or model condition, a named value or an id, which has no document
	value  *expression // nil while it is being compiled

	trusted *attribute // the variant for fields with trusted_only; nil if none reads it
}

// carriedField is a compiled field of carry.
type carriedField struct {
	*audience.Carried
	value *expression
}

// expression is a compiled value: a source, another attribute, a model's rows, or a formula over attributes.
type expression struct {
	draft       *draft    // of a source; only its id is used after compiling
	source      condIndex // valid if draft is not nil
	inputs      []*attribute
	program     cel.Program  // of a formula
	parts       *formulaPart // the same for large inputs; nil if that cannot be planned
	output      *cel.Type    // of a valid formula
	result      *cel.Type    // how formulas see the value
	fingerprint uint64       // equal for expressions that compute the same

	trends trends     // of a formula
	rows   *rowSource // set for a model's current rows; inputs has their id
}

// valueUse records the dependents of a value source.
type valueUse struct {
	def      *audience.Value
	numeric  bool // the value is a number or missing
	perEvent bool // any event may change the value

	readers []condIndex // attribute conditions
	public  bool        // a public attribute depends on it
}

// withValues returns the rule set's values, after creating them.
func (c *compiler) withValues() *valueSet {
	if c.rs.values == nil {
		c.rs.values = &valueSet{byName: make(map[string]*attribute), carry: make(map[membership.AudienceKey][]carriedField)}
	}
	return c.rs.values
}

// draftValues compiles attributes and carried fields, and returns the audiences among defs,
// which are sorted by key.
func (c *compiler) draftValues(defs []audience.Versioned) (audiences []audience.Versioned) {
	audiences = make([]audience.Versioned, 0, len(defs))
	for _, d := range defs {
		name := d.Attribute()
		if _, isValue := d.When.(*audience.Value); isValue != (name != "") {
			c.refuse(d.Place, "%s: an attribute must have a value, and an audience a condition", d.Audience)
			continue
		}
		if name == "" {
			audiences = append(audiences, d)
			continue
		}
		vs, a := c.withValues(), &attribute{name: name, def: d, scope: c.rs.scopeNamed(d.Scope), public: d.Public()}
		vs.attributes, vs.byName[name] = append(vs.attributes, a), a
	}
	for _, a := range c.rs.attributes() {
		c.scope = a.scope
		c.resolve(a, a.def.Place)
	}
	for _, d := range audiences {
		c.scope = c.rs.scopeNamed(d.Scope)
		for i := range d.Carry {
			vs := c.withValues()
			vs.carry[d.Audience] = append(vs.carry[d.Audience], carriedField{&d.Carry[i], c.carried(&d.Carry[i])})
		}
	}
	return audiences
}

// resolve compiles an attribute at its first use, and refuses a cycle or a use in another scope.
func (c *compiler) resolve(a *attribute, usedAt audience.Place) *expression {
	if a.scope != c.scope {
		c.refused = append(c.refused, a.def.OutOfScope(usedAt, c.rs.scopeName(c.scope)))
		return &expression{result: cel.DynType}
	}
	if a.value != nil {
		return a.value
	}
	if start := slices.Index(c.resolving, a.name); start >= 0 {
		c.refused = append(c.refused, audience.Diagnostic{
			Place: usedAt, Message: "circular attribute references: " + strings.Join(c.resolving[start:], " -> ") + " -> " + a.name,
			Remedy: "an attribute cannot depend on itself: remove one of these references",
		})
		return &expression{result: cel.DynType}
	}
	c.resolving = append(c.resolving, a.name)
	a.value = c.expression(a.def.When.(*audience.Value))
	c.resolving = c.resolving[:len(c.resolving)-1]
	return a.value
}

func (c *compiler) expression(v *audience.Value) *expression {
	switch of := v.Of.(type) {
	case nil:
		return c.formulaExpression(v)
	case *audience.ModelRows:
		return c.rowsExpression(of)
	case *audience.AttributeRef:
		a := c.attribute(of.Path) // CheckSet has found it
		named := c.resolve(a, v.Place)
		return &expression{inputs: []*attribute{a}, result: named.result, fingerprint: named.fingerprint}
	}
	d := c.leaf(v).draft
	x := &expression{draft: d, result: cel.DynType, fingerprint: d.id}
	c.sources = append(c.sources, x)
	if d.value.numeric {
		x.result = cel.NullableType(cel.DoubleType)
	}
	return x
}

// linkValues connects value sources to their readers, once conditions are numbered.
func (c *compiler) linkValues() {
	rs, vs := c.rs, c.rs.values
	if vs == nil {
		return
	}
	for _, x := range c.sources {
		x.source, _ = rs.condition(x.draft.id)
	}
	for _, a := range vs.attributes {
		if a.public {
			a.eachSource(func(source condIndex) { rs.conds[source].value.public = true })
		}
	}
	for i := range rs.conds {
		at, cond := condIndex(i), &rs.conds[i]
		if l, ok := cond.leaf.(*attributeLeaf); ok {
			l.attribute.eachSource(func(source condIndex) {
				use := rs.conds[source].value
				use.readers = append(use.readers, at)
			})
		}
		if cond.value == nil {
			continue
		}
		vs.sources = append(vs.sources, at)
		if cond.value.perEvent {
			vs.perEvent = append(vs.perEvent, at)
		}
	}
}

// eachOwnSource visits the sources that are written in an expression, and not in another document.
func (x *expression) eachOwnSource(visit func(condIndex)) {
	if x.draft != nil {
		visit(x.source)
	}
	for _, a := range x.inputs {
		if a.inline {
			a.value.eachOwnSource(visit)
		}
	}
}

// eachSource visits the sources on which an attribute depends, directly or not.
func (a *attribute) eachSource(visit func(condIndex)) {
	for _, x := range a.value.reached() {
		if x.draft != nil {
			visit(x.source)
		}
	}
}

// reached returns an expression and those of the attributes on which it depends, each once.
func (x *expression) reached() []*expression {
	all := []*expression{x}
	for i := 0; i < len(all); i++ {
		for _, input := range all[i].inputs {
			if !slices.Contains(all, input.value) {
				all = append(all, input.value)
			}
		}
	}
	return all
}

func (rs *RuleSet) attributes() []*attribute {
	if rs.values == nil {
		return nil
	}
	return rs.values.attributes
}

// Attributes returns the definitions of all attributes, sorted by name.
func (rs *RuleSet) Attributes() []audience.Versioned {
	var defs []audience.Versioned
	for _, a := range rs.attributes() {
		defs = append(defs, a.def)
	}
	return defs
}

// definition returns the audience or attribute that is stored under a key.
func (rs *RuleSet) definition(key membership.AudienceKey) (audience.Versioned, bool) {
	if name := audience.AttributeName(key); name != "" && rs.values != nil && rs.values.byName[name] != nil {
		return rs.values.byName[name].def, true
	}
	d, ok := rs.defs[key]
	return d, ok
}

// expressionsOf returns an attribute's value, or the values that an audience carries. The
// trusted variants of attributes count as the audience's own.
func (rs *RuleSet) expressionsOf(d *audience.Definition) []*expression {
	if rs.values == nil {
		return nil
	}
	if name := d.Attribute(); name != "" {
		return []*expression{rs.values.byName[name].value}
	}
	var all []*expression
	for _, f := range rs.values.carry[d.Audience] {
		if f.TrustedOnly {
			all = append(all, f.value.reached()...)
		} else {
			all = append(all, f.value)
		}
	}
	return all
}

// Dependencies returns the keys of the audiences, attributes, models and entity that a definition names
// directly. Every identifier of a formula counts, so some keys may name nothing.
func Dependencies(d *audience.Definition) []membership.AudienceKey {
	var keys []membership.AudienceKey
	if d.Scope != "" {
		keys = append(keys, audience.EntityKey(d.Scope))
	}
	for _, listed := range d.Cap.Listed() {
		keys = append(keys, listed.Audience)
	}
	audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
		switch c := c.(type) {
		case *audience.Membership:
			keys = append(keys, c.Audience)
		case *audience.AttributeRef:
			keys = append(keys, audience.AttributeKey(c.Path))
		case *audience.ModelRows:
			keys = append(keys, audience.ModelKey(c.Model))
		case *audience.Formula:
			keys = append(keys, formulaDependencies(&c.Value)...)
		case *audience.Value:
			keys = append(keys, formulaDependencies(c)...)
		}
	})
	return keys
}

func formulaDependencies(v *audience.Value) (keys []membership.AudienceKey) {
	if v.Of == nil {
		for _, name := range freeNames(newBaseCELEnv(), v) {
			keys = append(keys, audience.AttributeKey(name))
		}
	}
	return keys
}
