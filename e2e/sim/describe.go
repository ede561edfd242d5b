package sim

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
)

// describe formats a definition on one line.
func describe(v audience.Versioned) string {
	d := v.Definition
	text := fmt.Sprintf("%s v%d status %d everyone %t hold_for %s linger %s cooldown %s on_session_end %d",
		d.Audience, v.Version, d.Status, d.Everyone, d.HoldFor, d.Linger, d.Cooldown, d.OnSessionEnd)
	if d.MaxEntries != nil {
		text += fmt.Sprintf(" max_entries %d per %d in %s", d.MaxEntries.Count, d.MaxEntries.Per, d.MaxEntries.Zone)
	}
	for _, field := range d.Carry {
		text += fmt.Sprintf(" carry %s trusted_only %t %s", field.Name, field.TrustedOnly, audience.CanonicalCondition(field.Value))
	}
	return text + " " + d.Measurement() + " when " + audience.CanonicalCondition(d.When)
}
