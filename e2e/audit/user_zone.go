package audit

import (
	"slices"
	"strings"
)

const (
	zoneTrait = "timezone"
	// pageZoneMax is the length of the longest zone of a page that counts in place of a server's blank.
	pageZoneMax = 64
)

// latestPageZone returns the last public entry that sets the zone and was not lost, or nil.
func (l list) latestPageZone() *entry {
	for _, e := range slices.Backward(l) {
		if e.public && e.sets(zoneTrait) && !e.lostZone {
			return e
		}
	}
	return nil
}

// fallbackZone returns the page's zone if that counts in place of a server's blank, and otherwise "".
func (h *history) fallbackZone() string {
	server := h.setBy[zoneTrait]
	if !h.keepsPageZone || h.pageZone == nil || server == nil || server.public {
		return ""
	}
	if value := server.traits[zoneTrait]; value != nil {
		if text, isText := value.(string); !isText || strings.TrimSpace(text) != "" {
			return ""
		}
	}
	zone, _ := h.pageZone.traits[zoneTrait].(string)
	if strings.TrimSpace(zone) == "" || len(zone) > pageZoneMax {
		return ""
	}
	return zone
}

// withLostZones returns a history as a level before 24 leaves it: a server's zone has erased those of pages.
func (l list) withLostZones() list {
	if server := l.setters()[zoneTrait]; server == nil || server.public {
		return l
	}
	l = slices.Clone(l)
	for i, e := range l {
		if e.public && e.sets(zoneTrait) {
			lost := *e
			lost.lostZone = true
			l[i] = &lost
		}
	}
	return l
}

// adoptZoneRule follows a change of the active rule set.
func (k *keyAudit) adoptZoneRule() {
	keeps := k.rules.scope == "" && k.level().KeepsPageZones()
	if keeps && !k.keepsPageZone {
		k.reset(k.list.withLostZones())
	}
	k.keepsPageZone = keeps
}
