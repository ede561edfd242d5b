package audit

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// mayBeBlank reports whether nothing in the key's history surely keeps it from being blank. If the engine discards
// more than this allows, the auditor keeps the history, and the key's later transitions differ.
func (k *keyAudit) mayBeBlank() bool {
	if k.rules.scope != "" {
		return false
	}
	for name, e := range k.setBy {
		if e.traits[name] != nil {
			return false
		}
	}
	for key, d := range k.rules.defs {
		if a := k.audiences[key]; !a.uncertain && (a.keepsVisitor(d.Definition) || anyCondition(d.When, k.keepsVisitor)) {
			return false
		}
	}
	return true
}

// keepsVisitor reports whether the key is a member, waits to become one, is enrolled, or has a counted entry.
func (a *lifecycle) keepsVisitor(d *audience.Definition) bool {
	counted := d.MaxEntries != nil && len(a.entries) > 0
	return a.member || a.truth || a.enrollment != nil || counted
}

// keepsVisitor reports whether a condition reads something of the key that never becomes outdated.
func (k *keyAudit) keepsVisitor(c audience.Condition) bool {
	switch c := c.(type) {
	case *audience.SessionProperty:
		return c.Path == "number" && len(k.sessions) > 0
	case *audience.ContextProperty:
		return len(k.events) > 0
	case *audience.Count:
		return c.Within.Lifetime && c.Per == nil && len(k.matching(c, &c.Match)) > 0
	}
	return false
}

// sessionsMatterFor returns how long after its last message a blank visitor is surely kept for its sessions.
func (k *keyAudit) sessionsMatterFor() int64 {
	readsSessions := func(c audience.Condition) bool {
		_, property := c.(*audience.SessionProperty)
		return property || windowOf(c).Session
	}
	for _, d := range k.rules.defs {
		if len(k.events) > 0 && anyCondition(d.When, readsSessions) {
			return 48 * k.idle
		}
	}
	return 0
}

// anyCondition reports whether test is true for a condition or one inside it.
func anyCondition(c audience.Condition, test func(audience.Condition) bool) bool {
	return test(c) || slices.ContainsFunc(membersOf(c), func(member audience.Condition) bool { return anyCondition(member, test) })
}
