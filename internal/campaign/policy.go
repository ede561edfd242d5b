package campaign

import (
	"cmp"
	"time"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Policy says whom a channel may reach.
type Policy struct {
	Address AddressSource
	Consent string // a declared trait, or NoConsent
	Exclude membership.AudienceKey
	// Limit is the most messages that a person gets Within a time. 0 means no limit.
	Limit         int
	Within        time.Duration
	TestAddresses []string
	// Hours is send_during, or nil.
	Hours *audience.TimeOfDay

	// Kind is what the vendor needs in the address field, and Country the region that the channel's map gives the
	// vendor's profiles. The parser derives both.
	Kind    AddressKind
	Country string

	// DefaultRegion is the installation's. It only adds readings of an address, and never changes what is sent. A node
	// sets it if [Policy.NeedsRegion].
	DefaultRegion string
}

// AddressSource names the trait that holds a channel's address, and its path in the payload if that is not the preset's.
type AddressSource struct {
	Trait string `json:"trait"`
	Field string `json:"field,omitempty"`
	// Region is the country in which a phone number without a country code is read, such as US.
	Region string `json:"region,omitempty"`
}

// NoConsent is the Policy.Consent of service messages.
const NoConsent = "none"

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

// SharedRegion returns the region on which the channels that have one agree, or "".
func SharedRegion(channels []rules.Channel) (region string) {
	for _, c := range channels {
		region = cmp.Or(region, c.Region)
		if c.Region != "" && c.Region != region {
			return ""
		}
	}
	return region
}

// NeedsRegion reports whether the decision on an address may depend on DefaultRegion.
func (p *Policy) NeedsRegion(value any) bool {
	return p.Kind == AnyAddress && address.NeedsRegion(value)
}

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
