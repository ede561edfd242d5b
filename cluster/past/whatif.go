package past

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// wouldMax bounds the hypothetical inputs of one response.
const wouldMax = 6

// would tries each event that the audience names, and a different value of each trait. Each attempt uses its
// own copy of the user's state.
func (a *explainer) would(config session.Config, at int64, last uint64) ([]membership.Would, error) {
	q := a.question
	definition, known := a.run.Rules().Definition(q.Audience)
	if !known {
		return nil, nil
	}
	now, _ := a.run.Explain(q.Key, at, q.Audience)
	var out []membership.Would
	for _, then := range sampleInputs(definition.When, now.Member) {
		one := &explainer{question: &Question{Key: q.Key, Audience: q.Audience, Ahead: true, Then: then}}
		one.run = dryrun.NewPart(a.run.Rules(), config, dryrun.Part{Number: now.Partition, Give: discardTransfer}, one.onTransition)
		if s := a.run.Session(q.Key); s != nil {
			clone, err := s.Copy()
			if err != nil {
				return nil, err
			}
			one.run.Restore(clone)
		}
		x, err := one.explain(at, last)
		if err != nil {
			continue // the generated input is invalid, so it explains nothing
		}
		w := membership.Would{Then: then, Member: x.Member}
		if i := slices.IndexFunc(x.Ahead, func(t membership.Ahead) bool { return t.Audience == q.Audience }); i >= 0 {
			w.Changes = &x.Ahead[i].At
		}
		out = append(out, w)
	}
	return out, nil
}

// sampleInputs generates distinct events and trait updates that a condition refers to.
func sampleInputs(when audience.Condition, member bool) []json.RawMessage {
	var out []json.RawMessage
	add := func(body map[string]any, ok bool) {
		text, err := json.Marshal(body)
		if ok && err == nil && len(out) < wouldMax && !slices.ContainsFunc(out, func(o json.RawMessage) bool { return string(o) == string(text) }) {
			out = append(out, text)
		}
	}
	audience.Walk(when, func(c audience.Condition) {
		for _, m := range c.Events() {
			add(eventFor(m))
		}
		for _, read := range audience.TraitsRead(c) {
			if read.Role == audience.CurrentValue {
				add(updateFor(&read.Comparison, member))
			}
		}
	})
	return out
}

// updateFor generates a trait update that satisfies a comparison or, for a member, deletes the trait. It returns false
// if it cannot.
func updateFor(c *audience.Comparison, member bool) (map[string]any, bool) {
	value, ok := satisfyingValue(c.Operators)
	if member {
		value, ok = nil, true
	}
	return map[string]any{"traits": nested(c.Path, value)}, ok
}

// eventFor generates an event that matches m. It returns false if it cannot.
func eventFor(m *audience.Match) (map[string]any, bool) {
	body := map[string]any{"type": audience.CallTypes()[m.Call]}
	lacksName := len(m.Names) == 0 && m.Call <= audience.Screen
	if m.CEL != "" || lacksName || m.Call > audience.Identify {
		return nil, false
	}
	if len(m.Names) > 0 {
		name := strings.TrimSuffix(m.Names[0], "*")
		body[map[bool]string{true: "event", false: "name"}[m.Call == audience.Track]] = name
	}
	properties := make(map[string]any)
	for i := range m.Where {
		w := &m.Where[i]
		value, ok := satisfyingValue(w.Operators)
		if !ok || strings.HasPrefix(w.Path, "context.") || strings.HasPrefix(w.Path, "traits.") || strings.Contains(w.Path, ".") {
			return nil, false
		}
		properties[w.Path] = value
	}
	if len(properties) > 0 {
		body["properties"] = properties
	}
	return body, true
}

// nested returns an object that has value at a dotted path.
func nested(path string, value any) map[string]any {
	first, rest, deeper := strings.Cut(path, ".")
	if deeper {
		value = nested(rest, value)
	}
	return map[string]any{first: value}
}

// satisfyingValue returns a value that satisfies a single operator. For several there may be none, so it does
// not try.
func satisfyingValue(ops []audience.Operator) (any, bool) {
	if len(ops) != 1 || ops[0].Ref != "" {
		return nil, false
	}
	o := &ops[0]
	switch o.Op {
	case audience.OpEq, audience.OpGte, audience.OpLte, audience.OpContains, audience.OpStartsWith, audience.OpEndsWith, audience.OpIncludes:
		return o.Operand, true
	case audience.OpIn, audience.OpBetween, audience.OpIncludesAny:
		if list, ok := o.Operand.([]any); ok && len(list) > 0 {
			return list[0], true
		}
	case audience.OpGt, audience.OpLt:
		if n, ok := o.Operand.(float64); ok {
			return n + map[audience.Op]float64{audience.OpGt: 1, audience.OpLt: -1}[o.Op], true
		}
	case audience.OpExists:
		return true, o.Operand == true
	case audience.OpBlank:
		if o.Operand == true {
			return "", true
		}
		return true, true
	}
	return nil, false
}
