package preset

import "github.com/usher-audiences/usher/internal/campaign"

// The parts of a [Config] by which package campaign decides.
type (
	// Policy says whom a channel may reach.
	Policy = campaign.Policy
	// AddressSource names the trait that holds a channel's address.
	AddressSource = campaign.AddressSource
	// AddressKind says which values a channel can send to.
	AddressKind = campaign.AddressKind
)

// The values of a [Policy].
const (
	NoConsent    = campaign.NoConsent
	AnyAddress   = campaign.AnyAddress
	EmailAddress = campaign.EmailAddress
	PhoneNumber  = campaign.PhoneNumber
)
