// Package example invents the carried values and attributes of a test message.
//
// It makes up a user's traits and events, and has the real evaluator compute the values from them, so that lists and
// formulas have the shape of a real message's. Recorded events supply only the names and types of their fields, and
// their currency: nobody's data reaches a test.
package example

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// user has the invented history, whose last event is entryEvent. That makes them enter entryAudience.
	user          = "example"
	entryEvent    = "usher-example"
	entryAudience = "usher-example"
)

// Values are the invented parts of a message. Each is JSON, by its name.
type Values struct {
	Data       map[string]json.RawMessage `json:"data,omitempty" doc:"The carried values."`
	Attributes map[string]json.RawMessage `json:"attributes,omitempty" doc:"The recipient's attributes."`
}

// Plan is what it takes to compute some carried fields and attributes.
type Plan struct {
	// Level is the installation's, whose results a real message has. Zero is the newest.
	Level level.Level

	carry      []audience.Carried
	attributes []string
	defined    map[string]*audience.Definition // all attributes, by name
	needed     map[string]*audience.Definition // those that the values read, relaxed
	sources    []source
	traits     []string // paths
	ids        []string // the paths at which events name a row of a model
	rows       []*audience.ModelRows
}

// NewPlan returns the plan for an audience's carried fields and the named attributes, given all definitions.
func NewPlan(carry []audience.Carried, attributes []string, all []*audience.Definition) *Plan {
	p := &Plan{defined: map[string]*audience.Definition{}, needed: map[string]*audience.Definition{}}
	for _, d := range all {
		if name := d.Attribute(); name != "" {
			p.defined[name] = d
		}
		if d.Model != nil {
			p.ids = append(p.ids, d.Model.IDs...)
		}
	}
	for _, field := range carry {
		p.carry = append(p.carry, audience.Carried{Name: field.Name, Value: p.relax(field.Value)})
	}
	for _, name := range attributes {
		if p.defined[name] != nil {
			p.attributes = append(p.attributes, name)
			p.need(name)
		}
	}
	return p
}

// need adds an attribute, if there is one of that name. The invented user also stands for an entity.
func (p *Plan) need(name string) {
	d := p.defined[name]
	if d == nil || p.needed[name] != nil {
		return
	}
	if value, ok := d.When.(*audience.Value); ok {
		p.needed[name] = &audience.Definition{Audience: d.Audience} // first, in case of a cycle
		p.needed[name].When = p.relax(value)
	}
}

var word = regexp.MustCompile(`\w+`)

// relax returns a value without its filters and resets, so that any event of the right name counts, and notes
// what it reads.
func (p *Plan) relax(v *audience.Value) *audience.Value {
	out := *v
	switch of := v.Of.(type) {
	case nil:
		for _, name := range word.FindAllString(v.Formula, -1) {
			p.need(name)
		}
		if v.With != nil {
			out.With = new(slices.Clone(*v.With))
			for i, named := range *v.With {
				(*out.With)[i].Value = p.relax(named.Value)
			}
		}
	case *audience.Count:
		count := *of
		count.Match, count.Since = unfiltered(&of.Match), nil
		count.Per = p.besideIDPer(of.Per)
		out.Of = &count
		p.sources = append(p.sources, newSource(&of.Match, count.Per, nil))
	case *audience.Aggregate:
		aggregate := *of
		aggregate.Match, aggregate.Since = unfiltered(&of.Match), nil
		aggregate.Property, aggregate.Per = p.besideID(of.Property), p.besideIDPer(of.Per)
		out.Of = &aggregate
		p.sources = append(p.sources, newSource(&of.Match, aggregate.Per, &aggregate))
	case *audience.ModelRows:
		out.Of = p.rowsTrait(of)
	case *audience.Trait:
		p.traits = append(p.traits, of.Path)
	case *audience.AttributeRef:
		p.need(of.Path)
	}
	return &out
}

func unfiltered(m *audience.Match) audience.Match {
	return audience.Match{Call: m.Call, Names: m.Names}
}

// Covered reports whether some recorded events show the shape of all that the values read.
func (p *Plan) Covered(recorded []journal.Named) bool {
	traits := recordedTraits(recorded)
	unseenTrait := slices.ContainsFunc(p.traits, func(path string) bool { return traits[firstName(path)] == nil })
	unseenEvent := slices.ContainsFunc(p.sources, func(s source) bool {
		return !slices.ContainsFunc(s.names, func(name string) bool { return find(recorded, s.call, name) != nil })
	})
	return !unseenTrait && !unseenEvent
}

// Invent returns a value for each field and attribute, as of an instant in Unix milliseconds. One that the invented
// history does not give is guessed from its name.
func (p *Plan) Invent(recorded []journal.Named, now int64) Values {
	var tried []Values
	if set := p.compile(); set != nil {
		// Where one of a source's events undoes another, as a removal from the cart does, either can come first.
		for _, lastName := range []bool{false, true} {
			tried = append(tried, evaluate(set, p.history(recorded, lastName, now), now))
		}
	}
	out := Values{Data: map[string]json.RawMessage{}, Attributes: map[string]json.RawMessage{}}
	for _, field := range p.carry {
		out.Data[field.Name] = choose(field.Name, tried, now, func(v Values) json.RawMessage { return v.Data[field.Name] })
	}
	for _, name := range p.attributes {
		out.Attributes[name] = choose(name, tried, now, func(v Values) json.RawMessage { return v.Attributes[name] })
	}
	return out
}

// choose returns the first result that is not empty.
func choose(name string, tried []Values, now int64, of func(Values) json.RawMessage) json.RawMessage {
	var empty json.RawMessage
	for _, values := range tried {
		switch value := of(values); string(value) {
		case "", "null":
		case "[]":
			empty = value
		default:
			return value
		}
	}
	if empty != nil {
		return empty
	}
	guessed, _ := json.Marshal(inventor{now: now}.value(name, nil)) // it has no value that can fail
	return guessed
}

// compile returns nil for a draft with a mistake, which an apply reports.
func (p *Plan) compile() *rules.RuleSet {
	entered := &audience.Count{Match: audience.Match{Names: []string{entryEvent}}, Within: audience.Window{Lifetime: true}}
	entered.Count = []audience.Operator{{Op: audience.OpGte, Operand: 1.0}}
	definitions := append(slices.Collect(maps.Values(p.needed)), &audience.Definition{Audience: entryAudience, When: entered, Carry: p.carry})
	var budget celfunc.Budget
	if budget.Definitions(definitions) != nil {
		return nil
	}
	versions := make([]audience.Versioned, len(definitions))
	for i, d := range definitions {
		versions[i] = audience.Versioned{Definition: d, Version: 1}
	}
	set, err := rules.CompileAt(rules.EvaluationVersion, cmp.Or(p.Level, level.Newest), 1, versions)
	if err != nil {
		return nil
	}
	return set
}

// evaluate applies some events a millisecond apart, and returns the values after the last.
func evaluate(set *rules.RuleSet, events []object, now int64) (out Values) {
	run := dryrun.New(set, session.Config{}, func(t *membership.Published) { out.Data = fields(t.Data) })
	for i, event := range events {
		event["userId"] = user
		body, _ := json.Marshal(event) // it has no value that can fail
		at := now - int64(len(events)-i)
		_ = run.Apply(dryrun.Message{Kind: rules.EventInput, At: at, Seq: uint64(i + 1), Body: body}) // what is rejected is guessed
	}
	out.Attributes = fields(run.Profile(user, false).Values)
	return out
}

func fields(values membership.Values) map[string]json.RawMessage {
	out := make(map[string]json.RawMessage, len(values))
	for name, value := range values {
		out[name] = membership.AppendValue(nil, value)
	}
	return out
}
