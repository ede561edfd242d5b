package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// State does not record which key sent an event. So a field with trusted_only has value sources
// of its own, which only trusted events feed, and a variant of each attribute that it reads.

// trusted reports whether the event came from a server or from its user.
func (ev *Event) trusted() bool { return !ev.Public || ev.Verified }

// variant prefixes an identity with its scope, and with the senders that count if not all do, so that it
// shares no state with others.
func (c *compiler) variant(text string) string {
	if c.serverOnly {
		text = "server " + text
	} else if c.trustedOnly {
		text = "trusted " + text
	}
	return c.inScope(text)
}

// carried compiles the value of a carried field.
func (c *compiler) carried(f *audience.Carried) *expression {
	c.trustedOnly = f.TrustedOnly && len(c.refused) == 0 // a variant would repeat its attribute's errors
	x := c.expression(f.Value)
	if c.trustedOnly && slices.ContainsFunc(x.reached(), (*expression).readsSession) {
		c.refused = append(c.refused, audience.Diagnostic{
			Place: f.Value.Place, Message: fmt.Sprintf("field %q has trusted_only, but reads the session, which any key can change", f.Name),
			Remedy: "carry a trait, a context value or an event's property instead",
		})
	}
	if f.OnChange && len(x.rowSources()) > 0 {
		c.refused = append(c.refused, audience.Diagnostic{
			Place: f.Value.Place, Message: fmt.Sprintf("field %q has on_change, but reads a model's current rows, and a load is no such change", f.Name),
			Remedy: "remove on_change, and test the row in when",
		})
	}
	c.trustedOnly = false
	return x
}

func (x *expression) readsSession() bool {
	return x.draft != nil && x.draft.readsSession
}

// attribute returns the named attribute as the value being compiled reads it, or nil.
func (c *compiler) attribute(name string) *attribute {
	a := c.rs.values.byName[name]
	if a == nil || !c.trustedOnly {
		return a
	}
	if a.trusted == nil {
		a.trusted = &attribute{name: a.name, def: a.def, scope: a.scope}
	}
	return a.trusted
}

// Distrust prepares an anonymous history for a merge that a public key requested. Such a call can name any
// user, so fields with trusted_only must read nothing of that history.
func (rs *RuleSet) Distrust(history *State) {
	history.Traits = history.Traits.distrusted()
	history.sums = slices.DeleteFunc(history.sums, func(r sumRecord) bool { return rs.conds[r.cond].trustedOnly })
	if !slices.ContainsFunc(history.records, func(r conditionRecord) bool { return rs.conds[r.cond].trustedOnly }) {
		return
	}
	all := *history
	history.records = nil
	history.references = nil
	history.moments = nil
	history.bits = nil
	history.values = nil
	history.summaries = nil
	for i, rec := range all.records {
		if cond := &rs.conds[rec.cond]; !cond.trustedOnly {
			history.append(cond, rec, all.appendOccurrences(nil, i), all.valuesOf(rec.cond))
		}
	}
}
