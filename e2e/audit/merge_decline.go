package audit

import (
	"cmp"
	"slices"
	"strings"
)

// grantsMax is the number of granted traits beyond which an id counts as having held every grant.
const grantsMax = 32

// noteStoredGrants records the consents whose present value is a grant or an opt-out.
func (k *keyAudit) noteStoredGrants() {
	for _, d := range k.rules.consents {
		e := d.valueIn(k.list, nil)
		if e == nil || slices.Contains(d.granted, nil) {
			continue
		}
		if d.grants(e) || (d.withdraws(e) && !e.unasked) {
			k.everGranted[d.name] = true
		}
	}
}

// noteGuestMessage records the grants of an anonymous id's new message, and marks the consents that it declines.
func (k *keyAudit) noteGuestMessage(e *entry) {
	if k.userID != "" || e.userID != "" || k.backfill || !e.setsTraits() {
		return
	}
	k.noteStoredGrants()
	for name := range e.traits {
		d := cmp.Or(k.rules.consents.of(name), &declaration{name: name, granted: []any{true}})
		if e.trusted() && d.grants(e) {
			k.everGranted[name] = true
		}
	}
	channels := k.cfg.Channels[k.rules.revision]
	addressed := slices.ContainsFunc(channels, func(c Channel) bool { return filledIn(at(e.traits, c.Address)) })
	if e.public || !addressed || len(k.everGranted) > grantsMax {
		return
	}
	for _, c := range channels {
		d := k.rules.consents.of(c.Consent)
		if d != nil && d.withdraws(e) && !slices.Contains(d.granted, nil) && !k.everGranted[d.name] {
			e.declines = append(e.declines, d.name)
		}
	}
}

// filledIn reports whether a value, or one of its members, is not blank.
func filledIn(v any) bool {
	return slices.ContainsFunc(members(v), func(member any) bool {
		text, _ := textOf(member)
		return strings.TrimSpace(text) != ""
	})
}

// withoutDeclined returns another id's entries as the key joins them.
func (k *keyAudit) withoutDeclined(theirs list) list {
	out := slices.Clone(theirs)
	strike := func(name string) {
		for i, e := range out {
			out[i] = e.without(name)
		}
	}
	for _, d := range k.rules.consents {
		e := theirs.setters()[d.name]
		if e == nil || !slices.Contains(e.declines, d.name) || !d.withdraws(e) || slices.Contains(d.granted, nil) {
			continue
		}
		strike(d.name)
		if own := d.valueIn(k.list, nil); own == nil || !d.grants(own) {
			continue
		}
		for _, c := range k.cfg.Channels[k.rules.revision] {
			if c.Consent == d.name && filledIn(k.carriedTrait(c.Address, true)) {
				strike(c.Address)
				strike(strings.Split(c.Address, ".")[0])
			}
		}
	}
	return out
}
