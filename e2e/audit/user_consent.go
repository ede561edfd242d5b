package audit

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// The value of a declared trait is taken out of its message, and becomes an entry of its own. A history has at
// most one such entry for each trait, because values that lose do not return when the declaration is removed.

// declaration is a consent's document, with its defaults.
type declaration struct {
	name               string
	withdrawn, granted []any
	explicit           bool
}

// declarations are the consents of one revision.
type declarations []declaration

// splitConsents returns the declarations, and the other definitions.
func splitConsents(defs []audience.Versioned) (declared declarations, others []audience.Versioned) {
	for _, d := range defs {
		if d.Consent() == "" {
			others = append(others, d)
			continue
		}
		one := declaration{d.Consent(), []any{false}, []any{true}, d.ConsentValues.Explicit}
		if values := d.ConsentValues.Withdrawn; len(values) > 0 {
			one.withdrawn = values
		}
		if values := d.ConsentValues.Granted; len(values) > 0 {
			one.granted = values
		}
		declared = append(declared, one)
	}
	slices.SortFunc(declared, func(a, b declaration) int { return cmp.Compare(a.name, b.name) })
	return declared, others
}

// of returns the declaration of a trait, or nil.
func (ds declarations) of(name string) *declaration {
	if i := slices.IndexFunc(ds, func(d declaration) bool { return d.name == name }); i >= 0 {
		return &ds[i]
	}
	return nil
}

// within reports whether each declaration is among some others, unchanged.
func (ds declarations) within(others declarations) bool {
	return !slices.ContainsFunc(ds, func(d declaration) bool { return !reflect.DeepEqual(&d, others.of(d.name)) })
}

// setBy reports whether an entry sets one of the declared traits.
func (ds declarations) setBy(e *entry) bool {
	return slices.ContainsFunc(ds, func(d declaration) bool { return e.sets(d.name) })
}

// matching returns the first of some values that the entry gives the trait, as a single value.
func (d *declaration) matching(e *entry, values []any) (value any, found bool) {
	if _, isList := e.traits[d.name].([]any); isList {
		return nil, false
	}
	for _, v := range values {
		if v == nil || e.traits[d.name] == nil {
			found = v == e.traits[d.name]
		} else {
			found = holds(at(e.traits, d.name), &audience.Comparison{Operators: []audience.Operator{{Op: audience.OpEq, Operand: v}}}, 0)
		}
		if found {
			return v, true
		}
	}
	return nil, false
}

func (d *declaration) withdraws(e *entry) bool {
	_, found := d.matching(e, d.withdrawn)
	return found
}

func (d *declaration) grants(e *entry) bool {
	_, found := d.matching(e, d.granted)
	return found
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
	for _, d := range e.declared {
		if !e.trusted() && !d.withdraws(e) {
			e = e.without(d.name)
		}
	}
	return e
}

// consentValue holds what an entry knows about the consent's value that it is.
type consentValue struct {
	fromPage bool // it is a public key's withdrawal
	ageless  bool // SPEC.md calls it loaded
	renewal  bool
	unasked  bool // it is a withdrawal, but no opt-out
	// addresses are those of the id that has passed the withdrawal on, by path.
	addresses map[string]string
}

// valueIn returns a list's value of the trait as an entry of its own, or nil. If that value has just arrived
// under the declaration, stored is the one that it meets, if any.
func (d *declaration) valueIn(l list, stored *entry) *entry {
	e := l.setters()[d.name]
	if e != nil && !d.withdraws(e) {
		e = slices.DeleteFunc(slices.Clone(l), func(e *entry) bool { return !e.trusted() }).setters()[d.name]
	}
	if e == nil || (e.fromPage && d.grants(e)) {
		return nil
	}
	own := e.onlyWith(d.name, e.traits[d.name])
	if e.consent == "" && e.declared.of(d.name) != nil {
		own.consentValue = d.onArrival(e, stored)
	}
	if value, withdraws := d.matching(e, d.withdrawn); withdraws {
		own.public, own.untrustedMerge = false, false
		if e.public {
			own.traits[d.name], own.consentValue = value, consentValue{fromPage: true, unasked: own.unasked}
		}
	}
	return own
}

// onlyWith returns an entry at the same position that is only a value of a consent.
func (e *entry) onlyWith(name string, value any) *entry {
	own := *e
	own.consent, own.struck = name, nil
	own.body = &body{key: e.key, update: true, traits: map[string]any{name: value}, public: e.public, verified: e.verified}
	return &own
}

// onArrival classifies the value in a message.
func (d *declaration) onArrival(e, stored *entry) (v consentValue) {
	unsetGrants := slices.Contains(d.granted, nil)
	v.unasked = d.withdraws(e) && !unsetGrants
	v.ageless = e.loaded || slices.Contains(e.initial, any(d.name))
	if e.changedAfter > 0 {
		withdrawnSince := stored != nil && d.withdraws(stored) && !stored.ageless && stored.at >= e.changedAfter
		v.ageless = v.ageless || d.withdraws(e) || withdrawnSince
	}
	if v.ageless || e.public || !d.grants(e) {
		return v
	}
	v.renewal = e.changedAfter > 0 || slices.Contains(e.renews, any(d.name))
	v.ageless = unsetGrants && !v.renewal && (stored == nil || e.traits[d.name] == nil)
	return v
}

// date returns the date of a consent's value.
func (e *entry) date() int64 {
	if e.fromPage {
		return e.at
	}
	return e.o
}

// decidedAfter orders two values of a consent.
func (e *entry) decidedAfter(other *entry) bool {
	a, b := *e, *other
	a.o, b.o = e.date(), other.date()
	return a.compare(&b) > 0
}

// mayUndo reports whether a value undoes an earlier withdrawal, which may be an opt-out.
func (d *declaration) mayUndo(e *entry, optOut bool) bool {
	if d.explicit && optOut && !e.renewal {
		return false
	}
	return d.grants(e) && !e.public && !e.ageless
}

// prevailing returns the value of a consent after another has arrived. Either may be nil.
func (d *declaration) prevailing(own, next *entry, merged bool) *entry {
	if own == nil || next == nil {
		return cmp.Or(own, next)
	}
	withdrawal, other := own, next
	if !d.withdraws(own) || (d.withdraws(next) && next.decidedAfter(own)) {
		withdrawal, other = next, own
	}
	if !d.withdraws(withdrawal) {
		return d.withoutWithdrawals(own, next)
	}
	result := *withdrawal
	switch {
	case d.withdraws(other):
		result.unasked = own.unasked && next.unasked
		if !slices.Contains(other.declines, d.name) {
			result.declines = nil
		}
	case merged && other == next:
	case d.mayUndo(other, !withdrawal.unasked) && other.decidedAfter(withdrawal):
		return other
	case d.grants(other) && (other == own || withdrawal.decidedAfter(other)):
		result.unasked, result.declines = false, nil
	}
	return &result
}

// withoutWithdrawals is prevailing for two values of which neither withdraws.
func (d *declaration) withoutWithdrawals(own, next *entry) *entry {
	usual := list{own}.with(next).setters()[d.name]
	if !d.grants(own) || !d.grants(next) || own.standing() != next.standing() {
		return usual
	}
	if next.renewal && (usual == next || !d.mayUndo(own, true)) {
		return next
	}
	return own.onlyWith(d.name, usual.traits[d.name])
}

// joined returns the list with more entries, under some declarations. merged says that they are another id's.
func (l list) joined(more list, declared declarations, merged bool) list {
	all := slices.Clone(l)
	for _, e := range more {
		all = all.with(e)
	}
	for _, d := range declared {
		all = slices.DeleteFunc(all, func(e *entry) bool { return e.consent == d.name })
		for i, e := range all {
			all[i] = e.without(d.name)
		}
		own := d.valueIn(l, nil)
		met := own
		if merged { // a late message arrived at its own id, apart from any value
			met = nil
		}
		if e := d.prevailing(own, d.valueIn(more, met), merged); e != nil {
			all = all.with(e)
		}
	}
	return all
}

// optedOutAt returns the date of the list's withdrawal of a consent, if it is an opt-out.
func (l list) optedOutAt(name string, declared declarations) (at int64, ok bool) {
	d := declared.of(name)
	if d == nil {
		return 0, false
	}
	if e := d.valueIn(l, nil); e != nil && d.withdraws(e) && !e.unasked {
		return e.date(), true
	}
	return 0, false
}

// ignores reports whether a message is a dropped call's withdrawal for a key that is not stored.
func (k *keyAudit) ignores(b *body) bool {
	return b != nil && (b.withdrawal && len(k.list) == 0 && len(k.links) == 0 || k.fromStranger(b))
}
