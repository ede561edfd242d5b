package audit

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// A trait that a server's sign-in confirms becomes an entry of its own, beside the distrusted message that set it.

const (
	confirmWithin = 24 * 60 * 60 * 1000
	signInsMax    = 8 // of pages, and separately of servers
)

// signIn is a history with trusted traits that a page's merge has brought, or a server's merge call.
type signIn struct {
	guest  membership.UserKey
	logged int64
	traits list  // of a history
	at     int64 // of a call: its event time
}

// trustedTraits returns an entry for each trusted trait of a history that follows a public link.
func (p *linkedHistory) trustedTraits() (out list) {
	if !p.public {
		return nil
	}
	all := p.entries
	if p.late != nil {
		all = list{}.joined(list{p.late}, p.rules.consents, false)
	}
	setters := slices.DeleteFunc(slices.Clone(all), func(e *entry) bool { return !e.trusted() }).setters()
	for _, name := range slices.Sorted(maps.Keys(setters)) {
		own, b := *setters[name], *setters[name].body
		b.update, b.traits = true, map[string]any{name: b.traits[name]}
		own.body, own.confirmed = &b, name
		out = out.with(&own)
	}
	return out
}

// withSignIn returns the sign-ins that count once another is added.
func (k *keyAudit) withSignIn(all []signIn, latest signIn) []signIn {
	all = append(slices.DeleteFunc(all, k.outdated), latest)
	return all[max(0, len(all)-signInsMax):]
}

func (k *keyAudit) outdated(in signIn) bool { return k.now-in.logged >= confirmWithin }

// setAside follows the merge of a history.
func (k *keyAudit) setAside(guest membership.UserKey, trusted list) {
	if len(trusted) > 0 && len(k.links) == 0 {
		k.pageSignIns = k.withSignIn(k.pageSignIns, signIn{guest: guest, logged: k.now, traits: trusted})
		k.confirm(guest)
	}
}

// noteSignIns follows a call that merges other ids.
func (k *keyAudit) noteSignIns(call *entry, guests []membership.UserKey) {
	if call.public || k.backfill || len(k.links) > 0 {
		return
	}
	for _, guest := range guests {
		latest := signIn{guest: guest, logged: k.now, at: call.o}
		if i := k.serverSignIn(guest); i >= 0 {
			latest.at = max(latest.at, k.serverSignIns[i].at)
			k.serverSignIns = slices.Delete(k.serverSignIns, i, i+1)
		}
		k.serverSignIns = k.withSignIn(k.serverSignIns, latest)
		if k.confirm(guest) {
			k.evaluate(cause{word: membership.CauseMerge, with: guest})
		}
	}
}

func (k *keyAudit) serverSignIn(guest membership.UserKey) int {
	return slices.IndexFunc(k.serverSignIns, func(in signIn) bool { return in.guest == guest && !k.outdated(in) })
}

// confirm merges the traits of a guest that a server's sign-in covers, and reports whether there were any.
func (k *keyAudit) confirm(guest membership.UserKey) (merged bool) {
	server := k.serverSignIn(guest)
	for i, page := range k.pageSignIns {
		if server < 0 || page.guest != guest || k.outdated(page) {
			continue
		}
		later := page.traits.from(k.serverSignIns[server].at + 1)
		if covered := page.traits[:len(page.traits)-len(later)]; len(covered) > 0 {
			k.mergeState(&linkedHistory{entries: covered, at: k.now})
			merged = true
		}
		k.pageSignIns[i].traits = later
	}
	k.pageSignIns = slices.DeleteFunc(k.pageSignIns, func(in signIn) bool { return len(in.traits) == 0 })
	return merged
}
