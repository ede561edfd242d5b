package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A consent is resolved when it is written, so every reader of traits sees the same value without knowing the
// declaration. A withdrawal from any source is stored as a server's value: no page replaces or evicts it, and
// carried fields read it.

// consentMark says how the event time of a consent counts against a conflicting value.
type consentMark uint8

const (
	unmarked consentMark = iota
	// pageWithdrawal counts as of its ingestion, as does a forwarded one.
	// Its event time still decides which merge takes it.
	pageWithdrawal
	// loadedValue may be of any age: it was copied from another system, or it only restates a default.
	loadedValue
	// renewedGrant is known to be a new decision, and not a resent profile.
	renewedGrant
	// sendersAddress is no consent, but the digest of an address: see [Evaluator.ForwardedWithdrawals].
	sendersAddress

	lastMark = sendersAddress
)

// receive returns a consent's value after an update, and false if it has none. stored is nil if it had none.
func (c *Consent) receive(stored *trait, next trait, u *TraitUpdate) (trait, bool) {
	next.mark = c.markOf(stored, &next, u)
	next, counts := c.read(&next)
	next.neverGranted = c.Withdraws(next.value) && !c.Grants(nil)
	switch {
	case stored == nil:
		return next, counts
	case !counts:
		return *stored, true
	}
	return c.resolve(stored, next, false), true
}

// markOf returns the mark of a value that arrives in an update.
func (c *Consent) markOf(stored, next *trait, u *TraitUpdate) consentMark {
	changedCell, grants := u.changedAfter > 0, c.Grants(next.value)
	overtaken := stored != nil && c.Withdraws(stored.value) && stored.mark != loadedValue && u.changedAfter <= stored.ingested
	switch {
	case u.Imported || slices.Contains(u.initial, any(c.Name)):
		return loadedValue
	case changedCell && (overtaken || c.Withdraws(next.value)):
		return loadedValue
	case !grants || next.public:
		return unmarked
	case changedCell || u.renews(c.Name):
		return renewedGrant
	case c.Grants(nil) && (stored == nil || next.value == nil):
		return loadedValue
	}
	return unmarked
}

// renews reports whether an update's context.renews lists a trait.
func (u *TraitUpdate) renews(name string) bool {
	names, _ := valueAt(memberAt(u.context, "renews")).more.([]any)
	return slices.Contains(names, any(name))
}

// read returns a trait as it counts under the declaration, and false if it does not count. The trait may have
// been stored under another declaration, or under none.
func (c *Consent) read(t *trait) (trait, bool) {
	switch declared, withdraws := c.Withdrawal(t.value); {
	case withdraws && t.public:
		return trait{name: t.name, value: declared, position: t.position, setBy: setBy{mark: pageWithdrawal}}, true
	case withdraws:
		by := setBy{mark: t.mark, neverGranted: t.neverGranted, declined: t.declined}
		return trait{name: t.name, value: t.value, position: t.position, setBy: by}, true
	case t.hidden != nil:
		return c.read(t.hidden)
	case t.mark == pageWithdrawal && c.Grants(t.value): // it was trusted only as a withdrawal
		return *t, false
	}
	return *t, !t.untrusted
}

// decidedBefore reports whether one value of a consent is older than another.
func (t *trait) decidedBefore(other *trait) bool {
	a, b := t.decided(), other.decided()
	return a.before(&b)
}

func (t *trait) decided() position {
	p := t.position
	if t.mark == pageWithdrawal {
		p.at = p.ingested
	}
	return p
}

// datedGrant reports whether a value is a server's grant of a known date. A verified page's is not, because
// browser SDKs resend the traits that they have cached.
func (c *Consent) datedGrant(t *trait) bool {
	return c.Grants(t.value) && !t.public && t.mark != loadedValue
}

// undoesOptOuts reports whether a value prevails over an earlier opt-out.
func (c *Consent) undoesOptOuts(t *trait) bool {
	return c.datedGrant(t) && (!c.Explicit || t.mark == renewedGrant)
}

// undoes reports whether a value prevails over a withdrawal.
func (c *Consent) undoes(t, withdrawal *trait) bool {
	if withdrawal.neverGranted {
		return c.datedGrant(t) && withdrawal.decidedBefore(t)
	}
	return c.undoesOptOuts(t) && withdrawal.decidedBefore(t)
}

// resolve is [trait.updated] for two results of [Consent.read]. merged says that next is another id's.
func (c *Consent) resolve(stored *trait, next trait, merged bool) trait {
	kept := *stored
	switch refused, refuses := c.Withdraws(kept.value), c.Withdraws(next.value); {
	case refused && refuses:
		if kept.decidedBefore(&next) {
			kept = next
		}
		kept.neverGranted = stored.neverGranted && next.neverGranted
		kept.declined = stored.declined && next.declined
	case refused && merged: // another id's grant says nothing about this one's withdrawal
	case refused:
		if c.undoes(&next, &kept) {
			return next
		}
		if c.Grants(next.value) && next.decidedBefore(&kept) { // it is late, and the withdrawal replaces it
			kept.neverGranted, kept.declined = false, false
		}
	case refuses:
		if !c.undoes(&kept, &next) {
			next.neverGranted = next.neverGranted && !c.Grants(kept.value)
			return next
		}
	case c.Grants(kept.value) && c.Grants(next.value) && kept.authority() == next.authority():
		return c.repeated(stored, next)
	case kept.overriddenBy(&next):
		return next
	}
	return kept
}

// repeated resolves two grants of equal trust. Servers resend whole profiles, so only a renewal moves the date.
// Otherwise a login would outrank a withdrawal that preceded it and is still on its way.
func (c *Consent) repeated(stored *trait, next trait) trait {
	later := stored.overriddenBy(&next)
	if next.mark == renewedGrant && (later || !c.undoesOptOuts(stored)) {
		return next
	}
	kept := *stored
	if later {
		kept.value, kept.bytes = next.value, 0
	}
	return kept
}

// under returns a copy of the traits as they count under some declarations.
func (ts Traits) under(declared consents) Traits {
	out := make(Traits, 0, len(ts))
	for _, t := range ts {
		if t.hidden != nil && t.hidden.authority() > t.authority() { // stored before evaluation 18
			t = *t.hidden
		}
		counts := true
		if c := declared.find(t.name); c != nil {
			t.page = nil
			t, counts = c.read(&t)
		}
		if counts {
			out = append(out, t)
		}
	}
	return out
}

// applyConsents brings stored traits under the active rule set.
func (e *Evaluator) applyConsents() {
	before := e.state.Traits
	e.state.Traits = before.under(e.consents())
	e.dropReplacedChanges(before)
	for i := range before {
		e.set.traits.changed(e, before[i].name, before, e.state.Traits)
	}
}

// noteIgnored records a trait of an applied update if its source, or a withdrawal, kept it from taking effect.
func (e *Evaluator) noteIgnored(name string, sent any, public bool) {
	ts := e.state.Traits
	var ignored bool
	if c := e.consents().find(name); c != nil {
		ignored = c.Grants(sent) && !c.Grants(ts.valueFor(name, name))
	} else if public && e.scope == 0 && ts.ownedAbove(name, pageAuthority) {
		current, _ := ts.Lookup(name)
		ignored = !equalPlain(sent, current)
	}
	if ignored {
		e.ignored = append(e.ignored, audience.ClipWord(name))
	}
}

// Ignored describes the trait values that the current step has ignored, or returns nil if there are none.
func (e *Evaluator) Ignored() *membership.Rejection {
	if len(e.ignored) == 0 {
		return nil
	}
	const namesMax = 5
	slices.Sort(e.ignored)
	detail := fmt.Sprintf(
		"ignored %q: a public key cannot change a server's trait or grant a consent, and only a server's later grant undoes a withdrawal",
		e.ignored[:min(len(e.ignored), namesMax)])
	if slices.ContainsFunc(e.consents(), func(c Consent) bool { return c.Explicit && slices.Contains(e.ignored, audience.ClipWord(c.Name)) }) {
		detail += "; under resubscribe: explicit, it must list the consent in context.renews"
	}
	return &membership.Rejection{Reason: membership.ReasonTraitIgnored, Detail: detail}
}
