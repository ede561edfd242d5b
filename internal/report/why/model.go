package why

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// modelRows describes a model condition whose result is not the wanted one.
func (f *facts) modelRows(c *audience.ModelRows, want bool) verdict {
	detail := c.Label()
	if len(c.Where) > 0 {
		detail += ": " + c.Needs()
	}
	if !want {
		return verdict{code: Condition, text: say("Has a row in model {} that rules out the message at present", c.Model), detail: detail}
	}
	if id, fromEvents := c.ID.Of.(*audience.Aggregate); fromEvents && len(f.named(&id.Match)) == 0 {
		v := f.never(&id.Match)
		if v.code == NotStarted {
			return v
		}
	}
	return verdict{code: Condition, text: say("Has no row in model {} that the rule accepts at present", c.Model), detail: detail}
}

// readsRows reports whether a filter reads a row through an event's id. That row may have changed since the event.
// prefix is the path of the list whose members the filter tests, with a final dot, or "".
func (f *facts) readsRows(prefix string, where []audience.Comparison) bool {
	for i := range where {
		path := prefix + where[i].Path
		if f.passesID(path) {
			return true
		}
		for _, o := range where[i].Operators {
			if rows, isSome := o.Operand.(*audience.Rows); isSome && f.readsRows(path+".", rows.Where) {
				return true
			}
		}
	}
	return false
}

func (f *facts) passesID(path string) bool {
	passes := func(id string) bool { return strings.HasPrefix(path, id+".") }
	for _, d := range f.all {
		if d.Model != nil && slices.ContainsFunc(d.Model.IDs, passes) {
			return true
		}
	}
	return false
}

// currentModel returns a model on whose current rows the rule depends, or "".
func (f *facts) currentModel() string {
	keys := []membership.AudienceKey{f.rule.Audience}
	for i := 0; i < len(keys); i++ { // it grows
		d := f.all[keys[i]]
		if d == nil { // a formula's own variable
			continue
		}
		if d.Model != nil {
			return d.Model.Name
		}
		for _, key := range rules.Dependencies(&audience.Definition{When: d.When}) {
			if !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return ""
}
