package audit

import (
	"maps"
	"slices"
)

// subscription is a consent at an address.
type subscription struct{ consent, address string }

// noteSubscriptions records where a guest is subscribed, before a merge takes their traits.
func (k *keyAudit) noteSubscriptions() {
	if k.userID != "" || k.backfill {
		return
	}
	next, addressed := make(map[subscription]int64), false
	for _, c := range k.cfg.Channels[k.rules.revision] {
		d := k.rules.consents.of(c.Consent)
		if d == nil {
			continue
		}
		value := d.valueIn(k.list, nil)
		for _, address := range k.reachOn(c).addresses {
			addressed = true
			s := subscription{c.Consent, address}
			switch earlier, known := k.subscribedAt[s]; {
			case value == nil && slices.Contains(d.granted, nil):
				next[s] = 0
			case value != nil && d.grants(value):
				next[s] = value.o
			case known:
				next[s] = earlier
			}
		}
	}
	if addressed {
		k.subscribedAt = next
	}
}

// endSubscriptions notes the opt-outs that a message must send to those addresses.
func (k *keyAudit) endSubscriptions(e *entry) {
	if e.public || len(k.subscribedAt) == 0 || len(k.cfg.Channels[k.rules.revision]) == 0 {
		return
	}
	left := maps.Clone(k.subscribedAt)
	for s, since := range k.subscribedAt {
		d := k.rules.consents.of(s.consent)
		if d == nil || !e.sets(d.name) || !d.withdraws(e) || e.o < since || k.isNextGuest(e, d.name) {
			continue
		}
		k.unsubscribed = append(k.unsubscribed, optOut{e.partition, e.seq, addressKey(k.cfg.AddressSecret, s.address), d.name, e.o})
		delete(left, s)
	}
	if l := k.lastLink(); l == nil || e.o > l.at {
		k.subscribedAt = left
	}
}

// isNextGuest reports whether the sender of a withdrawal has only addresses that the key does not remember.
func (k *keyAudit) isNextGuest(e *entry, consent string) bool {
	var addresses []string
	for _, c := range k.cfg.Channels[k.rules.revision] {
		if c.Consent != consent {
			continue
		}
		if sent := at(e.traits, c.Address); sent != missing {
			addresses = append(addresses, plainAddresses(sent)...)
		} else {
			addresses = append(addresses, k.reachOn(c).addresses...)
		}
	}
	return len(addresses) > 0 && !slices.ContainsFunc(addresses, func(address string) bool {
		_, known := k.subscribedAt[subscription{consent, address}]
		return known
	})
}
