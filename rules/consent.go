package rules

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// An ordinary trait takes its latest value, and a page never replaces a server's. A consent differs: anybody may
// withdraw it, but only a server can grant it again. For example, these are Ann's values for the consent news, in the
// case "a page withdraws as of its ingestion" of actors/session/testdata/spec/consent.txt:
//
//	Arrives  From      Dated  Value    Result
//	5s       a server  5s     true     Granted.
//	9s       a page    1s     "False"  Withdrawn, as of 9s: her browser's clock may be wrong.
//	10s      a server  8s     true     Still withdrawn: this grant is older than the withdrawal.
//	11s      a server  10s    true     Granted again.
//
// This file says which values grant and withdraw. [Consent.resolve], in state_traits_consent.go, chooses between the
// stored value and a new one. If a server sends a withdrawal for an anonymous id, consent_forward.go also takes it
// to the user who last signed in there.

// Consent is the declaration of a trait that records a permission. Its lists include the defaults.
type Consent struct {
	Name string
	audience.ConsentValues
}

// defaultConsent applies to a trait that is not declared.
var defaultConsent = ConsentOf(nil)

// ConsentOf returns what a consent's definition declares. For nil it returns the default values.
func ConsentOf(d *audience.Definition) Consent {
	if d == nil {
		return Consent{ConsentValues: audience.ConsentValues{}.WithDefaults()}
	}
	return Consent{Name: d.Consent(), ConsentValues: d.ConsentValues.WithDefaults()}
}

// Withdraws reports whether a decoded JSON value withdraws the consent.
func (c Consent) Withdraws(value any) bool { return indexOfValue(c.Withdrawn, value) >= 0 }

// Withdrawal returns the declared withdrawal that a decoded JSON value matches, and false if it matches none.
func (c Consent) Withdrawal(value any) (declared any, ok bool) {
	if i := indexOfValue(c.Withdrawn, value); i >= 0 {
		return c.Withdrawn[i], true
	}
	return nil, false
}

// Grants reports whether a decoded JSON value grants the consent, if its source may. Nil is an unset trait.
func (c Consent) Grants(value any) bool { return indexOfValue(c.Granted, value) >= 0 }

// Equal reports whether two declarations are the same.
func (c Consent) Equal(other Consent) bool {
	return c.Name == other.Name && c.Explicit == other.Explicit &&
		slices.Equal(c.Withdrawn, other.Withdrawn) && slices.Equal(c.Granted, other.Granted)
}

// Withdraws reports whether a decoded JSON value withdraws a consent that names no values.
func Withdraws(value any) bool { return defaultConsent.Withdraws(value) }

// Grants reports whether a decoded JSON value grants a consent that names no values, if its source may.
func Grants(value any) bool { return defaultConsent.Grants(value) }

// indexOfValue returns the index of the first declared value that x matches as it would under eq, or -1. A list
// or an object matches none.
func indexOfValue(declared []any, x any) int {
	v := valueOf(x)
	if !v.scalar() {
		if x == nil {
			return slices.Index(declared, nil)
		}
		return -1
	}
	return slices.IndexFunc(declared, func(one any) bool {
		operand := valueOf(one)
		return v.is(&operand, caseExact)
	})
}

// consents are the declarations of a rule set, sorted by name.
type consents []Consent

// find returns a trait's declaration, or nil.
func (cs consents) find(name string) *Consent {
	if i, found := slices.BinarySearchFunc(cs, name, func(c Consent, name string) int { return strings.Compare(c.Name, name) }); found {
		return &cs[i]
	}
	return nil
}

func (cs consents) equal(other consents) bool { return slices.EqualFunc(cs, other, Consent.Equal) }

// consents returns the declarations that apply to the current key. Entities have none.
func (e *Evaluator) consents() consents {
	if e.scope != 0 {
		return nil
	}
	return e.set.consents
}

// ConsentStatus is what a user's trusted traits say about one consent.
type ConsentStatus struct {
	Granted bool
	// OptedOut is set for a withdrawal that has replaced a grant, or whose predecessor is unknown.
	OptedOut bool
	// At is the date of the opt-out, or of a grant that could undo one, in Unix milliseconds. Otherwise it is 0.
	At int64
}

// ConsentStatus returns the status of a consent in a user's traits.
func (rs *RuleSet) ConsentStatus(ts Traits, name string) ConsentStatus {
	c := rs.consents.find(name)
	if c == nil {
		c = &defaultConsent
	}
	var t *trait
	if i, found := ts.search(name); found {
		t = ts[i].trusted()
	}
	switch {
	case t == nil:
		return ConsentStatus{Granted: c.Grants(nil)}
	case c.Withdraws(t.value) && !t.neverGranted:
		return ConsentStatus{OptedOut: true, At: t.decided().at}
	case c.undoesOptOuts(t):
		return ConsentStatus{Granted: true, At: t.at}
	}
	return ConsentStatus{Granted: c.Grants(t.value)}
}
