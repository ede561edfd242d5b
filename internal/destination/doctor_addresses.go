package destination

import (
	"fmt"

	"github.com/usher-audiences/usher/bus"
)

const badAddressRemedy = "correct the address at its source; for phone numbers without a country code, set address.region in the channel"

// badAddressFindings reports the messages whose address the vendor cannot use. Any list of customers has a few, so it
// warns only if there is more than one for every ten deliveries.
func (s *Status) badAddressFindings() []bus.Finding {
	n := s.Skipped[SkipBadAddress]
	if n == 0 {
		return nil
	}
	severity := bus.Note
	if 10*n > s.Delivered {
		severity = bus.Warning
	}
	found := fmt.Sprintf("skipped as %s: %d; channel %s cannot send to the value of their address trait", SkipBadAddress, n, s.Channel)
	return []bus.Finding{{Severity: severity, Check: checkName, About: s.Name, Found: found, Remedy: badAddressRemedy}}
}
