package outbound

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/address"
)

// Address is a mapped field that identifies the recipient, such as an email address or a device token.
type Address struct {
	mapping.Formula
}

// Field returns the field's name, as in "map.profile.email".
func (a *Address) Field() string { return strings.Join(a.Path, ".") }

// Addresses returns the destination's address fields: those that Config.Address
// names, or else those that the preset knows. It is empty unless one of them reads
// a carried field or an attribute.
func (e *Encoder) Addresses() []Address { return e.addresses }

// Formulas returns the formulas of the map, the params and the headers.
func (e *Encoder) Formulas() []mapping.Formula {
	return slices.Concat(e.body.Formulas(), e.urlParam.Formulas(), e.headers.Formulas())
}

// FieldsRead returns the names of the carried fields that the formulas read.
func (e *Encoder) FieldsRead() (names []string) {
	for _, formula := range e.Formulas() {
		for _, read := range formula.Reads {
			names = append(names, read.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// NeedsAddress reports whether an entry is skipped if no address field
// has a value. Otherwise the receiver finds the user by ID.
func (e *Encoder) NeedsAddress() bool {
	switch by := e.format.Recipient; {
	case len(e.addresses) == 0:
		return false
	case len(e.cfg.Address) > 0, by == ByAddress, by != ByProfile && e.cfg.Mode == preset.Trigger:
		return true
	}
	return e.format.Recipient == ByMap && !slices.ContainsFunc(e.Formulas(), func(f mapping.Formula) bool { return f.ReadsUser })
}

// KeyFields returns the carried fields by which the receiver of a mirror finds a person. It is
// empty if the receiver uses the ID, and for a push service, which keeps no list.
func (e *Encoder) KeyFields() (names []string) {
	if e.cfg.Mode == preset.Trigger || e.format.Recipient == ByAddress || !e.NeedsAddress() {
		return nil
	}
	for _, a := range e.addresses {
		for _, read := range a.Reads {
			names = append(names, read.Name)
		}
	}
	return names
}

// FindsByID reports whether the receiver is known to do without the old address when one changes.
func (e *Encoder) FindsByID() bool {
	if len(e.KeyFields()) > 0 {
		return false
	}
	presetNamesRecipient := e.format.Recipient != ByMap && e.cfg.To != "http"
	return presetNamesRecipient || slices.ContainsFunc(e.Formulas(), func(f mapping.Formula) bool { return f.ReadsUser })
}

// CheckEntity returns why the destination cannot send the transitions of an entity, or nil. Vendors keep
// one state for each person, which cannot mirror several orders of that person.
func (e *Encoder) CheckEntity(name string, owned bool) error {
	vendor := (e.cfg.To != "http" && e.cfg.To != preset.Workers) || e.cfg.Body == "segment"
	switch mirror := e.cfg.Mode != preset.Trigger; {
	case !owned && vendor:
		return fmt.Errorf("the receiver knows only people, and the entity %s has no owner: use to: http with its default body", name)
	case owned && mirror && (vendor || len(e.KeyFields()) > 0):
		return fmt.Errorf("the receiver has one state for each person, so the exit of one %s would undo the entry of another: "+
			"add mode: trigger, or send the key to an http receiver", name)
	}
	return nil
}

// Recipient says how a receiver finds the person that a request is about.
type Recipient int

// The kinds of receiver.
const (
	// ByMap needs an address, except in a mirror that also maps the user's ID.
	ByMap Recipient = iota
	// ByAddress always needs an address.
	ByAddress
	// ByAddressOrID gets the user's ID, which is enough for a mirror.
	ByAddressOrID
	// ByProfile gets the user's ID, and has the addresses of its users.
	ByProfile
)

func (e *Encoder) findAddresses() error {
	formulas := e.Formulas()
	var found []mapping.Formula
	switch {
	case slices.Equal(e.cfg.Address, []string{preset.NoAddress}):
	case len(e.cfg.Address) > 0:
		for _, field := range e.cfg.Address {
			named := formulasAt(formulas, field)
			if len(named) == 0 {
				return preset.Invalid("address", "%q is not a field with a formula: write a path such as map.profile.email or params.member, or %s", field, preset.NoAddress)
			}
			found = append(found, named...)
		}
	case e.format.Addresses != nil:
		found = formulasAt(formulas, e.format.Addresses...)
	default:
		found = guessAddresses(formulas)
	}
	if slices.ContainsFunc(found, func(f mapping.Formula) bool { return len(f.Reads)+len(f.Attributes) > 0 }) {
		for _, f := range found {
			e.addresses = append(e.addresses, Address{f})
		}
	}
	return nil
}

// formulasAt returns the formulas at or below the given fields.
func formulasAt(formulas []mapping.Formula, fields ...string) []mapping.Formula {
	return slices.DeleteFunc(slices.Clone(formulas), func(f mapping.Formula) bool {
		return !slices.ContainsFunc(fields, func(field string) bool { return strings.HasPrefix(strings.Join(f.Path, ".")+".", field+".") })
	})
}

// guessAddresses recognizes the addresses of an unknown receiver by the name of the
// field, or of the only carried field or attribute that it reads.
func guessAddresses(formulas []mapping.Formula) []mapping.Formula {
	return slices.DeleteFunc(slices.Clone(formulas), func(f mapping.Formula) bool {
		var names []string
		for _, name := range f.Path[1:] {
			name = plainName(name)
			if strings.Trim(name, "0123456789") != "" { // not an index
				names = append(names, name)
			}
		}
		if len(names) == 0 || slices.ContainsFunc(names, isOtherParty) {
			return true
		}
		// A nested token is more likely that of a cart or a coupon.
		last := names[len(names)-1]
		isEnvelopeField := len(names) == 1 && IsEnvelope(last)
		named := isAddressName(last) || isEnvelopeField
		reads := slices.Concat(f.Reads, f.Attributes)
		keyed := len(reads) == 1 && isAddressName(plainName(reads[0].Name)) && (f.Path[0] == "params" || !reads[0].Optional)
		return !named && !keyed
	})
}

// IsEnvelope reports whether a top-level field of this name usually says who sends or gets a message.
func IsEnvelope(name string) bool {
	name = plainName(name)
	return isAddressName(name) || isOtherParty(name) || slices.Contains([]string{"to", "token", "tokens"}, name)
}

func isOtherParty(plain string) bool {
	return slices.Contains([]string{"from", "sender", "replyto", "cc", "bcc"}, plain)
}

func plainName(name string) string {
	return strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name))
}

func isAddressName(plain string) bool {
	return slices.Contains([]string{
		"email", "emailaddress", "phone", "phonenumber", "recipient", "pushtoken", "devicetoken",
	}, strings.TrimSuffix(plain, "s"))
}

// checkAddress returns an error that wraps [preset.ErrNoAddress] for an entry without a recipient, and for
// such an exit of a mirror that is keyed by address. It leaves other mistakes to the mapping.
func (e *Encoder) checkAddress(in *mapping.Input) error {
	if len(e.addresses) == 0 {
		return nil
	}
	if in.Transition.Type != usher.Entered && len(e.KeyFields()) == 0 {
		return nil
	}
	var blank []string
	for i := range e.addresses {
		a := &e.addresses[i]
		switch value, err := a.Value(in); {
		case errors.Is(err, mapping.ErrMissing):
			return fmt.Errorf("%w: %w", preset.ErrNoAddress, err)
		case err == nil && IsBlank(value):
			blank = append(blank, a.Field())
		}
	}
	if len(blank) == len(e.addresses) && e.NeedsAddress() {
		return fmt.Errorf("%w: no value for %s", preset.ErrNoAddress, strings.Join(blank, " or "))
	}
	return nil
}

// IsBlank reports whether a mapped value holds no address.
func IsBlank(value any) bool { return address.IsBlank(value) }
