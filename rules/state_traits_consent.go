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

// consentMark says why the event time of a consent does not decide against a conflicting value.
type consentMark uint8

const (
	unmarked consentMark = iota
	// pageWithdrawal counts as of its ingestion. Its event time still decides which merge takes it.
	pageWithdrawal
	// loadedValue was copied from another system, where it may be of any age.
	loadedValue
)

// consents are the names of the declared traits, sorted.
type consents []string

func (c consents) has(name string) bool {
	_, found := slices.BinarySearch(c, name)
	return found
}

// consents returns the declarations that apply to the current key. Entities have none.
func (e *Evaluator) consents() consents {
	if e.scope != 0 {
		return nil
	}
	return e.set.consents
}

// Withdraws reports whether a decoded JSON value withdraws a consent.
func Withdraws(value any) bool { return isBoolean(value, false) }

// Grants reports whether a decoded JSON value grants a consent, if its source may.
func Grants(value any) bool { return isBoolean(value, true) }

func isBoolean(x any, want bool) bool {
	v := valueOf(x)
	truth, ok := v.asBoolean()
	return ok && truth == want
}

// asConsent returns the trait as it counts under a declaration, and false if it does not count.
func (t *trait) asConsent() (trait, bool) {
	switch {
	case Withdraws(t.value) && t.public:
		return trait{name: t.name, value: false, position: t.position, setBy: setBy{mark: pageWithdrawal}}, true
	case Withdraws(t.value):
		return trait{name: t.name, value: t.value, position: t.position, setBy: setBy{mark: t.mark}}, true
	case t.hidden != nil:
		return t.hidden.asConsent()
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

// undoes reports whether a value prevails over a withdrawal. A verified page's does not, because browser SDKs
// resend the traits that they have cached.
func (t *trait) undoes(withdrawal *trait) bool {
	return Grants(t.value) && !t.public && t.mark != loadedValue && withdrawal.decidedBefore(t)
}

// updatedConsent is [trait.updated] for two results of [trait.asConsent]. merged says that next is another id's.
func (t *trait) updatedConsent(next trait, merged bool) trait {
	var replaced bool
	switch refused, refuses := Withdraws(t.value), Withdraws(next.value); {
	case refused && refuses:
		replaced = t.decidedBefore(&next)
	case refused:
		replaced = !merged && next.undoes(t)
	case refuses:
		replaced = !t.undoes(&next)
	default:
		replaced = t.overriddenBy(&next)
	}
	if replaced {
		return next
	}
	return *t
}

// under returns a copy of the traits as they count under some declarations.
func (ts Traits) under(declared consents) Traits {
	out := make(Traits, 0, len(ts))
	for _, t := range ts {
		if t.hidden != nil && t.hidden.authority() > t.authority() { // stored before evaluation 18
			t = *t.hidden
		}
		counts := true
		if declared.has(t.name) {
			t, counts = t.asConsent()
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
	for i := range before {
		e.set.traits.changed(e, before[i].name, before, e.state.Traits)
	}
}

// noteIgnored records a trait of an applied update if its source, or a withdrawal, kept it from taking effect.
func (e *Evaluator) noteIgnored(name string, sent any, public bool) {
	ts := e.state.Traits
	var ignored bool
	if e.consents().has(name) {
		ignored = Grants(sent) && !Grants(ts.valueFor(name, name))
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
	return &membership.Rejection{Reason: membership.ReasonTraitIgnored, Detail: fmt.Sprintf(
		"ignored %q: a public key cannot change a server's trait or grant a consent, and only a server's later grant undoes a withdrawal",
		e.ignored[:min(len(e.ignored), namesMax)])}
}
