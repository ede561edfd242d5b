package audit

import (
	"slices"
	"strings"
)

// lastLink returns a copy of the key's latest link, or nil.
func (k *keyAudit) lastLink() *link {
	if len(k.links) == 0 {
		return nil
	}
	return new(k.links[len(k.links)-1])
}

// passOnWithdrawals returns a late entry for each withdrawal in a server's message, for the user of a link.
func (k *keyAudit) passOnWithdrawals(e *entry, l *link) (out []transfer) {
	if l == nil || e.public {
		return nil
	}
	for _, d := range k.rules.consents {
		value, withdraws := d.matching(e, d.withdrawn)
		if !withdraws || !e.sets(d.name) || slices.Contains(e.declines, d.name) {
			continue
		}
		late := e.onlyWith(d.name, value)
		late.o = min(l.at, e.at)
		late.consentValue = consentValue{fromPage: true, unasked: !slices.Contains(d.granted, nil), addresses: map[string]string{}}
		for _, c := range k.cfg.Channels[k.rules.revision] {
			if c.Consent == d.name {
				late.addresses[c.Address] = k.foldedAddress(c.Address)
			}
		}
		history := &linkedHistory{rank: l.rank, senders: k.sendersAlong(l, nil), late: late, rules: k.rules, at: k.now}
		out = append(out, transfer{from: k.key, to: l.to, at: l.at, history: history})
	}
	return out
}

// foldedAddress returns the key's trusted value at a path, in lower case and without outer spaces, or "".
func (k *keyAudit) foldedAddress(path string) string {
	text, _ := textOf(k.carriedTrait(path, true))
	return strings.ToLower(strings.TrimSpace(text))
}

// ifMeant returns a late entry as the key joins it: it sets nothing if it is the withdrawal of somebody else.
func (k *keyAudit) ifMeant(late *entry) *entry {
	for path, theirs := range late.addresses {
		if own := k.foldedAddress(path); own != "" && theirs != "" && own != theirs {
			nothing := *late.without(late.consent)
			nothing.consent = ""
			return &nothing
		}
	}
	return late
}
