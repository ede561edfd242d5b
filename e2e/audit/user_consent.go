package audit

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// The value of a declared trait is taken out of its message, and becomes an entry of its own. A history has at
// most one such entry for each trait, because values that lose do not return when the declaration is removed.

// splitConsents returns the declared traits, and the other definitions.
func splitConsents(defs []audience.Versioned) (names []string, others []audience.Versioned) {
	for _, d := range defs {
		if name := d.Consent(); name != "" {
			names = append(names, name)
		} else {
			others = append(others, d)
		}
	}
	slices.Sort(names)
	return names, others
}

// says reports whether the entry gives a trait a single value that matches a boolean.
func (e *entry) says(name string, truth bool) bool {
	_, isList := e.traits[name].([]any)
	return !isList && holds(at(e.traits, name), &audience.Comparison{Operators: []audience.Operator{{Op: audience.OpEq, Operand: truth}}}, 0)
}

// sets reports whether the entry sets a trait.
func (e *entry) sets(name string) bool {
	_, has := e.traits[name]
	return has && e.setsTraits() && !slices.Contains(e.struck, name)
}

// without returns the entry as if it did not set a trait. Conditions on an event still read the call's traits.
func (e *entry) without(name string) *entry {
	if !e.sets(name) {
		return e
	}
	rest := *e
	rest.struck = append(slices.Clip(e.struck), name)
	if e.update {
		b := *e.body
		b.traits = maps.Clone(e.traits)
		delete(b.traits, name)
		rest.body = &b
	}
	return &rest
}

// withoutUntrustedGrants returns a new message without the values of consents that its source cannot set.
func (e *entry) withoutUntrustedGrants() *entry {
	for _, name := range e.declared {
		if !e.trusted() && !e.says(name, false) {
			e = e.without(name)
		}
	}
	return e
}

// consent returns the list's value of a declared trait as an entry of its own, or nil.
func (l list) consent(name string) *entry {
	e := l.setters()[name]
	if e != nil && !e.says(name, false) {
		e = slices.DeleteFunc(slices.Clone(l), func(e *entry) bool { return !e.trusted() }).setters()[name]
	}
	if e == nil {
		return nil
	}
	own := *e
	own.consent = name
	own.body = &body{
		key: e.key, update: true, traits: map[string]any{name: e.traits[name]}, public: e.public, verified: e.verified,
		loaded: slices.Contains(e.declared, name) && (e.loaded || slices.Contains(e.initial, any(name))),
	}
	if e.says(name, false) {
		own.public, own.untrustedMerge = false, false
		if e.public {
			own.traits[name], own.fromPage = false, true
		}
	}
	return &own
}

// decidedAfter orders two values of a consent.
func (e *entry) decidedAfter(other *entry) bool {
	both := [2]entry{*e, *other}
	for i := range both {
		if both[i].fromPage {
			both[i].o = both[i].at
		}
	}
	return both[0].compare(&both[1]) > 0
}

// prevailing returns the value of a consent after another has arrived. Either may be nil.
func prevailing(name string, own, next *entry, merged bool) *entry {
	var withdrawal *entry
	var others list
	for _, e := range []*entry{own, next} {
		if e != nil && !e.says(name, false) {
			others = others.with(e)
		} else if e != nil && (withdrawal == nil || e.decidedAfter(withdrawal)) {
			withdrawal = e
		}
	}
	other := others.setters()[name]
	if withdrawal == nil {
		return other
	}
	if other == nil || merged && withdrawal == own || !other.says(name, true) || other.public || other.loaded || withdrawal.decidedAfter(other) {
		return withdrawal
	}
	return other
}

// joined returns the list with more entries, under some declarations. merged says that they are another id's.
func (l list) joined(more list, declared []string, merged bool) list {
	all := slices.Clone(l)
	for _, e := range more {
		all = all.with(e)
	}
	for _, name := range declared {
		all = slices.DeleteFunc(all, func(e *entry) bool { return e.consent == name })
		for i, e := range all {
			all[i] = e.without(name)
		}
		if e := prevailing(name, l.consent(name), more.consent(name), merged); e != nil {
			all = all.with(e)
		}
	}
	return all
}

// ignores reports whether a message is a dropped call's withdrawal for a key that is not stored.
func (k *keyAudit) ignores(b *body) bool {
	return b != nil && (b.withdrawal && len(k.list) == 0 && len(k.links) == 0 || k.fromStranger(b))
}
