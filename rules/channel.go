package rules

import "slices"

// Channel is what a step knows of a channel: where its recipients' addresses are, and which consent it needs.
type Channel struct {
	Name    string `json:"name"`
	Address string `json:"address"`           // the path of a trait
	Consent string `json:"consent,omitempty"` // empty for service messages
	Region  string `json:"region,omitempty"`  // completes national phone numbers
}

// WithChannels returns the rule set with the revision's channels, and the secret from which the keys of addresses
// are derived. Without a secret, steps send nothing to addresses, as suits a replay.
func (rs *RuleSet) WithChannels(channels []Channel, secret []byte) *RuleSet {
	if slices.Equal(channels, rs.channels) && slices.Equal(secret, rs.addressSecret) {
		return rs
	}
	with := *rs
	with.channels, with.addressSecret = channels, secret
	return &with
}

// Channels returns the revision's channels, sorted by name. The caller must not change the slice.
func (rs *RuleSet) Channels() []Channel { return rs.channels }

// AddressSecret returns the secret that [RuleSet.WithChannels] has set. The caller must not change it.
func (rs *RuleSet) AddressSecret() []byte { return rs.addressSecret }
