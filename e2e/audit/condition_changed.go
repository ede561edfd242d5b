package audit

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// changed reports whether the latest change that a condition has noted is still within its window.
func (k *keyAudit) changed(c *audience.Changed) bool {
	at, noted := k.changedAt[k.rules.identity[c]]
	return noted && k.now-at < int64(c.Within)
}

// noteChanges compares the traits with an earlier history's. message has set them, or is nil if a merge or a
// declaration has.
func (k *keyAudit) noteChanges(before *history, message *entry) {
	for id, c := range k.rules.distinct {
		c, is := c.(*audience.Changed)
		if !is {
			continue
		}
		was, now := before.trait(c.Path), k.trait(c.Path)
		differs := !sameValue(was, now, c.From.IgnoreCase || c.To.IgnoreCase)
		isChange := differs && message != nil && k.tellsOfChange(message, before, c.Path)
		arrives := holds(now, &c.To, k.now)
		switch {
		case isChange && arrives && holds(was, &c.From, k.now):
			k.changedAt[id] = k.now
		case !arrives, differs && !isChange, differs && holds(now, &c.From, k.now):
			delete(k.changedAt, id)
		}
	}
}

// tellsOfChange reports whether a message that gives a path another value says that it has just changed.
func (k *keyAudit) tellsOfChange(e *entry, before *history, path string) bool {
	if e.loaded || e.at-e.o > importedAfter {
		return false
	}
	if before.trait(path) == missing {
		root, _, _ := strings.Cut(path, ".")
		marked := slices.Contains(e.initial, any(path)) || slices.Contains(e.initial, any(root))
		followsEvent := e.update && k.rules.owned && len(before.events) > 0
		return k.hadTraits(before) || (k.level().CountsFirstTraits() && (marked || followsEvent))
	}
	wasPages := path == zoneTrait && before.fallbackZone() != ""
	return e.public || (before.standingAt(path) == 2 && !wasPages)
}

// hadTraits reports whether the traits that follow a history are not the key's first.
func (k *keyAudit) hadTraits(before *history) bool {
	if before.setBy[zoneTrait] != nil && k.level().IgnoresLoneTimezone() {
		return len(before.setBy) > 1
	}
	return len(before.setBy) > 0
}

// sameValue reports whether two values are equal under eq, with either as the operand, or are an integer with and
// without ".0". A list may also be reordered.
func sameValue(a, b any, ci bool) bool {
	same := func(a, b any) bool { return sameValue(a, b, ci) }
	switch a := a.(type) {
	case []any:
		other, isList := b.([]any)
		return isList && (slices.EqualFunc(a, other, same) || reordered(a, other, ci))
	case map[string]any:
		other, isObject := b.(map[string]any)
		return isObject && maps.EqualFunc(a, other, same)
	}
	switch b.(type) {
	case []any, map[string]any:
		return false
	}
	if a == nil || b == nil || a == missing || b == missing {
		return a == b
	}
	return equal(a, b, ci) || equal(b, a, ci) || reordered(a, b, ci)
}

var integerWithZero = regexp.MustCompile(`^(-?[0-9]+)\.0$`)

// reordered reports whether two values have the same texts, apart from an integer's ".0" and the order of lists.
func reordered(a, b any, ci bool) bool {
	switch a := a.(type) {
	case nil:
		return b == nil
	case map[string]any:
		other, isObject := b.(map[string]any)
		return isObject && maps.EqualFunc(a, other, func(a, b any) bool { return reordered(a, b, ci) })
	case []any:
		other, isList := b.([]any)
		left := slices.Clone(other)
		for _, member := range a {
			i := slices.IndexFunc(left, func(candidate any) bool { return reordered(member, candidate, ci) })
			if i < 0 {
				return false
			}
			left = slices.Delete(left, i, i+1)
		}
		return isList && len(left) == 0
	}
	first, _ := textOf(a)
	second, isScalar := textOf(b)
	return isScalar && compareTexts(integerWithZero.ReplaceAllString(first, "$1"), integerWithZero.ReplaceAllString(second, "$1"), ci) == 0
}

// changesUnder returns the changes that the conditions of the next rule set know: their own, or else the latest that
// still counts for a condition with another window.
func (k *keyAudit) changesUnder(next *ruleSet) map[string]int64 {
	known := make(map[string]int64)
	for id, c := range next.distinct {
		c, is := c.(*audience.Changed)
		if !is {
			continue
		}
		_, kept := k.rules.distinct[id]
		for other, at := range k.changedAt {
			old := k.rules.distinct[other].(*audience.Changed)
			inherits := !kept && canonicalChange(old) == canonicalChange(c)
			if (other == id || inherits) && k.now-at < int64(old.Within) {
				known[id] = max(known[id], at)
			}
		}
	}
	return known
}

// canonicalChange is the canonical form of a changed condition without its window.
func canonicalChange(c *audience.Changed) string {
	return text(canonicalComparison(&c.From, nil), canonicalComparison(&c.To, nil))
}
