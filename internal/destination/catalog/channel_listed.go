package catalog

import (
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules"
)

// listed returns what each revision lists of a channel.
func listed(name string, p *preset.Policy) *rules.Channel {
	c := &rules.Channel{Name: name, Address: p.Address.Trait, Region: p.Region()}
	if p.Consent != preset.NoConsent {
		c.Consent = p.Consent
	}
	return c
}
