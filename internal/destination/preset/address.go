package preset

import (
	"cmp"

	"github.com/usher-audiences/usher/internal/wire/address"
)

// AddressKind says which values a channel can send to.
type AddressKind string

// The kinds.
const (
	AnyAddress   AddressKind = ""
	EmailAddress AddressKind = "e-mail address"
	PhoneNumber  AddressKind = "phone number"
)

// Region returns the country in which the channel reads a phone number without a country code, or "".
func (p *Policy) Region() string { return cmp.Or(p.Address.Region, p.Country) }

// Usable returns the value that the channel sends for an address, and whether the vendor can use it. A phone
// number is sent in E.164 if the vendor needs that, or the channel has a region.
func (p *Policy) Usable(value any) (any, bool) {
	canonical := address.Canonical(value, p.Region())
	isEmail := address.IsEmail(canonical)
	isNumber := canonical != "" && !isEmail
	switch {
	case p.Kind == EmailAddress:
		return value, isEmail
	case isNumber && (p.Kind == PhoneNumber || p.Address.Region != ""):
		return canonical, true
	}
	return value, p.Kind == AnyAddress
}
