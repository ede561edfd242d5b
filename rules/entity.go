package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// One rule set holds the definitions of all scopes. Each condition, event filter, context path and decision
// belongs to one scope, and the evaluator skips those of other scopes than its key's. So snapshots, edits and
// backfills treat an entity's key like a user's.

// scopeIndex is 0 for users, and otherwise 1 plus an index in RuleSet.entities.
type scopeIndex uint8

// entity is a compiled entity.
type entity struct {
	*audience.Entity
	id     *pathNode       // nil without events
	window audience.Millis // see [RuleSet.LongestWindow]
	// lookback is how far back its conditions read at most, and wait is its longest hold_for or held.
	lookback, wait audience.Millis
}

// Scopes returns the names of the entities. The caller must not change the slice.
func (rs *RuleSet) Scopes() membership.Scopes { return rs.scopes }

// ScopeOf returns the name of the entity to which a key belongs, or "" for a user's key.
func (rs *RuleSet) ScopeOf(key membership.UserKey) string { return rs.scopes.Of(key) }

// Entities returns the entities, sorted by name.
func (rs *RuleSet) Entities() []*audience.Entity {
	all := make([]*audience.Entity, len(rs.entities))
	for i, e := range rs.entities {
		all[i] = e.Entity
	}
	return all
}

// EntityOf returns the entity to which a key belongs, or nil for a user's key.
func (rs *RuleSet) EntityOf(key membership.UserKey) *audience.Entity {
	if i := rs.scopes.Index(key); i >= 0 {
		return rs.entities[i].Entity
	}
	return nil
}

// Declarations returns the definitions of all entities, caps, consents and models, sorted by key. The caller must not
// change the slice.
func (rs *RuleSet) Declarations() []audience.Versioned { return rs.declarations }

// CheckScope returns an error if a key cannot be a member of an audience, because their scopes differ. It
// returns nil for an unknown audience.
func (rs *RuleSet) CheckScope(key membership.UserKey, name membership.AudienceKey) error {
	switch d, ok := rs.defs[name]; {
	case !ok || d.Scope == rs.ScopeOf(key):
		return nil
	case d.Scope == "":
		return fmt.Errorf("audience %q has scope user, but %q is a key of entity %s", name, key, rs.ScopeOf(key))
	default:
		return fmt.Errorf("audience %q has scope %s, but %q is not a key of the form %[2]s:ID", name, d.Scope, key)
	}
}

// draftDeclarations compiles the declarations among defs, which are sorted by key, and returns the others.
func (c *compiler) draftDeclarations(defs []audience.Versioned) []audience.Versioned {
	for _, d := range defs {
		if d.IsDeclaration() {
			c.rs.declarations = append(c.rs.declarations, d)
		}
		if d.Consent() != "" {
			c.rs.consents = append(c.rs.consents, ConsentOf(d.Definition))
		}
		if d.Entity == nil {
			continue
		}
		e := entity{Entity: d.Entity}
		if e.ID != "" {
			e.id = c.rs.paths.add(e.ID)
		}
		e.wait = longestWait(defs, e.Name)
		c.rs.entities, c.rs.scopes = append(c.rs.entities, e), append(c.rs.scopes, e.Name)
	}
	return slices.DeleteFunc(defs, func(d audience.Versioned) bool { return d.IsDeclaration() })
}

func longestWait(defs []audience.Versioned, scope string) (wait audience.Millis) {
	for _, d := range defs {
		if d.Scope != scope {
			continue
		}
		wait = max(wait, d.HoldFor)
		audience.Walk(d.When, func(c audience.Condition) {
			if held, ok := c.(*audience.Held); ok {
				wait = max(wait, d.HoldFor+held.For)
			}
		})
	}
	return wait
}

func sameRetention(a, b entity) bool {
	return a.Name == b.Name && a.lookback+a.wait == b.lookback+b.wait
}

// Creates reports whether the sender of an event can become the owner of an entity that takes it.
func Creates(e *audience.Entity, ev *Event) bool {
	return e.Owned && (len(e.CreatedBy) == 0 || Names(e.CreatedBy).Has(ev.Name))
}

// Retract discards an entity's events of some event times, and its progress in audiences.
func (e *Evaluator) Retract(times []int64) {
	traits, members := e.state.Traits, slices.Clone(e.state.members)
	for _, at := range times {
		e.Cut(at-1, at)
	}
	e.beforeCut = members
	remaining := e.state.Traits
	e.state.Traits, e.state.dedup = traits, nil
	e.InitKey()
	e.touchAfterMerge(remaining)
}

// scopeNamed returns the index of a definition's scope, which [audience.CheckSet] has found.
func (rs *RuleSet) scopeNamed(name string) scopeIndex {
	return scopeIndex(slices.Index(rs.scopes, name) + 1)
}

// scopeName is the inverse of scopeNamed.
func (rs *RuleSet) scopeName(scope scopeIndex) string {
	if scope == 0 {
		return ""
	}
	return rs.scopes[scope-1]
}

// inScope prefixes an identity with its scope, so that scopes share no state. A user's
// identities have no prefix, and no path has two dots in a row.
func (rs *RuleSet) inScope(scope scopeIndex, text string) string {
	if scope == 0 {
		return text
	}
	return rs.scopeName(scope) + ".." + text
}

func (c *compiler) inScope(text string) string { return c.rs.inScope(c.scope, text) }

// rescope clears the state of a key whose scope a rule change alters. A user who becomes an entity keeps the
// traits, so that keys which the sender has prefixed itself continue. A key of a deleted entity keeps nothing,
// so that it enters no audience of users.
func (e *Evaluator) rescope(to string) {
	before := *e.state
	e.Forget()
	if to != "" {
		e.state.known = before.known
		e.state.Traits = before.Traits
		e.state.latest = before.latest
	}
}
