package history

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An entity's log has only the events that were copied to it, so no backfill reaches before the revision that
// listed them.

// copying holds since when events are copied to one entity, in Unix milliseconds.
type copying struct {
	Events map[string]int64 `json:"events,omitempty"` // by name or pattern
	Groups int64            `json:"groups,omitempty"`
}

// copyingAfter returns the copying of each entity once a rule set is stored at an instant.
func copyingAfter(before map[string]copying, set *rules.RuleSet, at int64) map[string]copying {
	all := make(map[string]copying)
	for _, e := range set.Entities() {
		old, now := before[e.Name], copying{Events: make(map[string]int64)}
		for _, name := range e.Events {
			now.Events[name] = at
			if since, covered := old.covering(name); covered {
				now.Events[name] = since
			}
		}
		for name, since := range old.Events { // a wider pattern continues a narrower one
			if slices.ContainsFunc(e.Events, func(copied string) bool { return audience.NameCovers(copied, name) }) {
				now.Events[name] = min(since, cmp.Or(now.Events[name], since))
			}
		}
		if e.Groups {
			now.Groups = cmp.Or(old.Groups, at)
		}
		all[e.Name] = now
	}
	return all
}

// covering returns since when all events of a name or pattern are copied, and false if they are not.
func (c copying) covering(name string) (since int64, covered bool) {
	for copied, from := range c.Events {
		if audience.NameCovers(copied, name) && (!covered || from < since) {
			since, covered = from, true
		}
	}
	return since, covered
}

// since returns the instant from which all copied events of a selector have been copied. It is [Always] if none
// is copied: servers then send them under the entity's key.
func (c copying) since(s rules.Selector) int64 {
	switch {
	case s.Call == audience.GroupCall && c.Groups != 0:
		return c.Groups
	case s.Call > audience.Screen:
		return Always
	}
	if since, covered := c.covering(s.Name); covered {
		return since
	}
	since := int64(Always)
	for copied, from := range c.Events {
		if audience.NameCovers(s.Name, copied) {
			since = max(since, from)
		}
	}
	return since
}

// limitToCopies shortens the coverage of the entities' conditions to the time in which their events were copied.
func (h *History) limitToCopies() {
	for _, l := range h.set.Lookbacks() {
		c := h.record.Conditions[l.ID]
		for _, s := range l.Events {
			if since := h.record.Copying[l.Scope].since(s); since > c.live(s.String()) {
				c.restart(s.String(), since)
				h.record.Conditions[l.ID] = c
			}
		}
	}
}

// restart moves the start of a selector's live history, and that of all events without an earlier one, to a later
// instant. Their imported history no longer ends there.
func (c *coverage) restart(selector string, since int64) {
	before := *c
	c.Live = max(c.Live, since)
	c.Earlier = maps.Clone(c.Earlier)
	c.Imported = maps.Clone(c.Imported)
	maps.DeleteFunc(c.Earlier, func(events string, _ int64) bool { return audience.NameCovers(events, selector) })
	maps.DeleteFunc(c.Imported, func(events string, _ int64) bool { return c.live(events) > before.live(events) })
}

// withScopes adds the definitions in the scope of each entity among keys.
func (h *History) withScopes(keys []membership.AudienceKey) []membership.AudienceKey {
	all := slices.Clone(keys)
	for _, e := range h.set.Entities() {
		if !slices.Contains(keys, audience.EntityKey(e.Name)) {
			continue
		}
		for _, d := range append(h.set.Definitions(), h.set.Attributes()...) {
			if d.Scope == e.Name && !slices.Contains(keys, d.Audience) {
				all = append(all, d.Audience)
			}
		}
	}
	return all
}
