package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A value retains, inherits and backfills events as a condition does, and so do the conditions of a paused
// audience. So the auditor turns the source of each value into a paused audience. It does not model the size
// limits.

// recentKind stands for last with keep, whose state is retained like that of distinct.
const recentKind audience.AggregateKind = "recent"

// values is the attributes and carried fields of one rule set.
type values struct {
	attributes map[string]*audience.Value
	holders    map[*audience.Value]*audience.Definition // the paused audience of each source
	sources    map[audience.Condition]*audience.Value   // by that audience's condition
	formulas   map[*audience.Value]cel.Program
	trusted    map[*audience.Value]*audience.Value     // each value as a field with trusted_only reads it
	ids        map[*audience.ModelRows]*audience.Value // see idOf
	models     *models
}

// reading says whose messages a value reads.
type reading int

const (
	readsAll          reading = iota // as attributes and fields with from_pages do
	readsServerTraits                // as other fields do
	readsTrusted
)

// lower returns the audiences among defs, and a paused one for each source of a value.
func (vs *values) lower(defs []audience.Versioned, content *models) []audience.Versioned {
	*vs = values{
		attributes: make(map[string]*audience.Value), holders: make(map[*audience.Value]*audience.Definition),
		sources: make(map[audience.Condition]*audience.Value), formulas: make(map[*audience.Value]cel.Program),
		trusted: make(map[*audience.Value]*audience.Value), ids: make(map[*audience.ModelRows]*audience.Value), models: content,
	}
	var out []audience.Versioned
	add := func(d *audience.Definition, field string, v *audience.Value) {
		switch v.Of.(type) {
		case nil:
			vs.formulas[v] = parseFormula(v.Formula)
		case *audience.AttributeRef, *audience.ModelRows:
		default:
			key := membership.AudienceKey(fmt.Sprintf("~%s.%s", d.Audience, field))
			holder := &audience.Definition{Audience: key, When: conditionFor(v), Status: audience.Paused, Backfill: d.Backfill}
			vs.holders[v], vs.sources[holder.When] = holder, v
			out = append(out, audience.Versioned{Definition: holder})
		}
	}
	var addAll func(d *audience.Definition, name string, v *audience.Value)
	addAll = func(d *audience.Definition, name string, v *audience.Value) {
		add(d, name, v)
		for _, named := range v.Named() {
			addAll(d, name+"."+named.Name, named.Value)
		}
		if rows, is := v.Of.(*audience.ModelRows); is {
			add(d, name+".id", vs.idOf(rows))
		}
	}
	for _, d := range defs {
		walk(d.When, func(c audience.Condition) {
			switch c := c.(type) {
			case *audience.Formula:
				addAll(d.Definition, fmt.Sprint(len(out)), &c.Value)
			case *audience.ModelRows:
				add(d.Definition, fmt.Sprint(len(out)), vs.idOf(c))
			}
		})
		if v, is := d.When.(*audience.Value); is {
			vs.attributes[d.Attribute()] = v
			addAll(d.Definition, "", v)
			continue
		}
		out = append(out, d)
	}
	var addTrusted func(d *audience.Definition, name string, v *audience.Value)
	addTrusted = func(d *audience.Definition, name string, v *audience.Value) {
		variant := restrictedValue(v, isTrusted)
		vs.trusted[v] = variant
		add(d, name, variant)
		for _, input := range vs.inputs(v) {
			addTrusted(d, name+"."+input.Name, input.Value)
		}
	}
	for _, d := range defs {
		for _, field := range d.Carry {
			if field.TrustedOnly {
				addTrusted(d.Definition, field.Name, field.Value)
			} else {
				addAll(d.Definition, field.Name, field.Value)
			}
		}
	}
	return out
}

// inputs lists the attributes that a value names, and its own named values or id.
func (vs *values) inputs(v *audience.Value) []audience.NamedValue {
	if rows, is := v.Of.(*audience.ModelRows); is {
		return []audience.NamedValue{{Name: "id", Value: vs.idOf(rows)}}
	}
	if ref, is := v.Of.(*audience.AttributeRef); is {
		return []audience.NamedValue{{Name: ref.Path, Value: vs.attributes[ref.Path]}}
	}
	words := strings.FieldsFunc(v.Formula, func(r rune) bool { return r != '_' && (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	slices.Sort(words)
	all := slices.Clone(v.Named())
	for _, name := range slices.Compact(words) {
		if vs.attributes[name] != nil {
			all = append(all, audience.NamedValue{Name: name, Value: vs.attributes[name]})
		}
	}
	return all
}

// conditionFor returns a condition that retains the events that a value's source needs.
func conditionFor(v *audience.Value) audience.Condition {
	if audience.PerOf(v.Of) != nil {
		return v.Of
	}
	atLeast := func(n int) []audience.Operator {
		return []audience.Operator{{Op: audience.OpGte, Operand: float64(n - 1)}} // which keeps n
	}
	switch of := v.Of.(type) {
	case *audience.Count:
		return &audience.Aggregate{Kind: audience.Sum, Property: "(1 for each event)", Match: of.Match, Within: of.Within, Since: of.Since}
	case *audience.Aggregate:
		c := *of
		if v.Keep > 0 {
			c.Kind, c.Operators = recentKind, atLeast(v.Keep)
		} else if c.Kind == audience.Distinct {
			c.Operators = atLeast(audience.OccurrencesMax)
		}
		return &c
	}
	return v.Of
}

// identitySuffix keeps a value's source apart from a condition that reads the same.
func (vs *values) identitySuffix(c audience.Condition) string {
	if v := vs.sources[c]; v != nil {
		return fmt.Sprint(" as a value, keep ", v.Keep)
	}
	return ""
}

// knownFormulas caches parseFormula, which is slow.
var knownFormulas sync.Map

func parseFormula(text string) cel.Program {
	if program, known := knownFormulas.Load(text); known {
		return program.(cel.Program) //nolint:forcetypeassert // stored below
	}
	env, err := cel.NewEnv(celfunc.Functions())
	if err != nil {
		panic(fmt.Sprintf("audit: %v", err))
	}
	parsed, issues := env.Parse(text)
	if issues.Err() != nil {
		panic(fmt.Sprintf("audit: formula %q: %v", text, issues.Err()))
	}
	program, err := env.Program(parsed, cel.CostLimit(audience.CELCostMax), ownArithmetic())
	if err != nil {
		panic(fmt.Sprintf("audit: formula %q: %v", text, err))
	}
	knownFormulas.Store(text, program)
	return program
}

// attribute computes an attribute at now.
func (k *keyAudit) attribute(name string) any {
	return k.yield(k.rules.values.attributes[name], readsAll)
}

// yield computes a value at now.
func (k *keyAudit) yield(v *audience.Value, reads reading) any {
	if reads == readsTrusted {
		v = k.rules.values.trusted[v]
	}
	if audience.PerOf(v.Of) != nil {
		return k.yieldGroups(v)
	}
	switch of := v.Of.(type) {
	case nil:
		return k.yieldFormula(v, reads)
	case *audience.AttributeRef:
		return k.yield(k.rules.values.attributes[of.Path], reads)
	case *audience.Count:
		return float64(len(k.eventsOf(v)))
	case *audience.Aggregate:
		if v.Keep > 0 {
			return recent(of, k.eventsOf(v), v.Keep)
		}
		return k.selectRows(aggregate(of, k.eventsOf(v)), of.Operators)
	case *audience.Trait:
		if reads == readsAll {
			return k.selectRows(k.trait(of.Path), of.Operators)
		}
		return k.selectRows(k.carriedTrait(of.Path, reads == readsTrusted), of.Operators)
	case *audience.ContextProperty:
		if len(k.events) == 0 {
			return missing
		}
		return k.selectRows(k.latestContext(of), of.Operators)
	case *audience.SessionProperty:
		return k.yieldSession(of)
	case *audience.ModelRows:
		return k.yieldRows(of, reads)
	}
	panic(fmt.Sprintf("audit: unknown value %T", v.Of))
}

// eventsOf returns the events that a count or an aggregate covers now.
func (k *keyAudit) eventsOf(v *audience.Value) list {
	c := k.rules.values.holders[v].When.(*audience.Aggregate)
	return k.counted(c, &c.Match, c.Within, c.Since)
}

// recent lists the newest distinct members of a property, those of one event in their order.
func recent(c *audience.Aggregate, events list, keep int) any {
	var out []any
	for _, e := range slices.Backward(events) {
		for _, member := range members(e.source(c)) {
			// Wrapped, so that a member that is a list counts as one value.
			if len(out) < keep && distinct([]any{out, []any{member}}) > len(out) {
				out = append(out, member)
			}
		}
	}
	if out == nil {
		return missing
	}
	return out
}

func (k *keyAudit) yieldGroups(v *audience.Value) any {
	groups := k.groups(v.Of)
	if len(groups) == 0 {
		return missing
	}
	var out []any
	for _, g := range groups[:min(len(groups), cmp.Or(v.Keep, audience.KeepMax))] {
		out = append(out, map[string]any{"key": g.key, "value": g.value})
	}
	return out
}

func (k *keyAudit) yieldSession(c *audience.SessionProperty) any {
	open := k.openSession(k.now)
	if open == nil {
		return missing
	}
	v := k.property(open, c.Path, k.now)
	switch c.Path {
	case "duration", "age", "idle":
		return v.(float64) / 1000
	case "events", "pages", "number":
		return v
	}
	if text, isText := textOf(v); isText {
		return text
	}
	return missing
}

func (k *keyAudit) yieldFormula(v *audience.Value, reads reading) any {
	variables := make(map[string]any)
	for _, input := range k.rules.values.inputs(v) {
		variables[input.Name] = func() any { // computed when it is read
			seen, err := each(k.yield(input.Value, reads), double)
			if err != nil {
				panic(fmt.Sprintf("audit: %v", err))
			}
			return seen
		}
	}
	out, _, err := k.rules.values.formulas[v].Eval(variables)
	if err != nil {
		return missing
	}
	result, _ := resultJSON(out)
	return result
}

// valueUncertain reports whether a value depends on inexact state.
func (k *keyAudit) valueUncertain(v *audience.Value) bool { return k.valueUncertainAs(v, readsAll) }

func (k *keyAudit) valueUncertainAs(v *audience.Value, reads reading) bool {
	vs := &k.rules.values
	if reads == readsTrusted {
		v = vs.trusted[v]
	}
	if holder := vs.holders[v]; holder != nil {
		return k.dependsOnInexact(holder)
	}
	return slices.ContainsFunc(vs.inputs(v), func(input audience.NamedValue) bool { return k.valueUncertainAs(input.Value, reads) })
}

// carry fills in the data of a transition. A deleted audience carries nothing.
func (k *keyAudit) carry(t *Expected) {
	d, defined := k.rules.defs[t.Audience]
	if !defined {
		return
	}
	for _, field := range d.Carry {
		if t.Kind == membership.Exited && !field.OnExit {
			continue
		}
		reads := readsServerTraits
		if field.FromPages {
			reads = readsAll
		} else if field.TrustedOnly {
			reads = readsTrusted
		}
		if k.valueUncertainAs(field.Value, reads) {
			t.anyData = append(t.anyData, field.Name)
		}
		if v := k.yield(field.Value, reads); v != missing {
			if t.Data == nil {
				t.Data = membership.Values{}
			}
			t.Data[field.Name] = v
		}
	}
}

// wrongData describes the first wrong field of a transition's data, or returns "".
func wrongData(want *Expected, got *membership.Published) string {
	wanted, stored := asJSON(want.Data), asJSON(got.Data)
	names := slices.Concat(slices.Collect(maps.Keys(wanted)), slices.Collect(maps.Keys(stored)))
	slices.Sort(names)
	for _, name := range names {
		if !reflect.DeepEqual(wanted[name], stored[name]) && !slices.Contains(want.anyData, name) && !slices.Contains(got.Inexact, name) {
			return fmt.Sprintf("data.%s is %s, want %s", name, text(stored[name]), text(wanted[name]))
		}
	}
	return ""
}

// asJSON returns values as a subscriber reads them.
func asJSON(v membership.Values) membership.Values {
	if len(v) == 0 {
		return nil
	}
	var out []membership.Values
	if err := json.Unmarshal([]byte(text(v)), &out); err != nil {
		panic(fmt.Sprintf("audit: %v", err))
	}
	return out[0]
}
