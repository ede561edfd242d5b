package rules

import "strings"

// A server's trait overrides a page's for good, even if it is null. For a user's timezone that would be harmful: a
// table has an empty cell for each customer whose zone is unknown, and their pages do know it.
//
// For example, Ann's page reports America/Denver, and a sync sends null. The trait is the sync's null, as any other
// would be, but it also keeps Denver as its page value, which rules read. If the sync later sends Europe/Paris, they
// read Paris. Her pages still update the page value, for the day when the cell is empty again.

// pageZoneMax bounds a page value, in bytes. It does not count against [TraitsMax], so no page can use it to crowd out
// a server's traits.
const pageZoneMax = 64

// traitRules are the exceptions to the rule that a trait has the latest value of its highest authority.
type traitRules struct {
	consents      consents
	keepsPageZone bool
}

func (e *Evaluator) traitRules() traitRules {
	return traitRules{consents: e.consents(), keepsPageZone: e.scope == 0 && e.set.level.KeepsPageZones()}
}

// pageValue returns [trait.page] for the winner of two traits of one name. stored may be nil.
func (r traitRules) pageValue(winner, stored, next *trait) *trait {
	if !r.keepsPageZone || winner.name != timezoneTrait || winner.public || r.consents.find(winner.name) != nil {
		return nil
	}
	latest := stored.ofPage()
	if other := next.ofPage(); other != nil && (latest == nil || latest.overriddenBy(other)) {
		latest = other
	}
	if latest == nil {
		return nil
	}
	page := &trait{name: timezoneTrait, position: latest.position, setBy: setBy{public: true, untrusted: true}}
	if zone, _ := latest.value.(string); !isBlankZone(zone) && len(zone) <= pageZoneMax {
		page.value = strings.Clone(zone)
	}
	return page
}

// ofPage returns the latest value from a page that a trait has, or nil. The trait may be nil.
func (t *trait) ofPage() *trait {
	if t == nil || t.public {
		return t
	}
	return t.page
}

// yieldsToPage reports whether the page value counts in place of the trait's own.
func (t *trait) yieldsToPage() bool {
	return t.page != nil && t.page.value != nil && isBlankZone(t.value)
}

// yieldsToPage is [trait.yieldsToPage] for a name.
func (ts Traits) yieldsToPage(name string) bool {
	i, found := ts.search(name)
	return found && ts[i].yieldsToPage()
}

func (ts Traits) hasPageZone() bool {
	i, found := ts.search(timezoneTrait)
	return found && ts[i].page != nil
}

func isBlankZone(value any) bool {
	text, isText := value.(string)
	return value == nil || (isText && strings.TrimSpace(text) == "")
}
