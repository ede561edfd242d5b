package audit

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// matches reports whether a match selects an event. It ignores references to other steps.
func matches(e *entry, m *audience.Match) bool {
	if e.call != m.Call && !requires(m, anyCall) || requires(m, isTrusted) && !e.trusted() || !named(e.name, m.Names) {
		return false
	}
	if requires(m, isServers) && e.standing() < 2 {
		return false
	}
	for i := range m.Where {
		if w := &m.Where[i]; !isMarker(w.Path) && !refers(w) && !e.whole().holds(e.zoned(w), e.o) {
			return false
		}
	}
	return m.CEL == "" || e.evalCEL(m.CEL)
}

// named reports whether a name is in a list, in which a trailing star matches by prefix.
func named(name string, names []string) bool {
	return len(names) == 0 || slices.ContainsFunc(names, func(n string) bool {
		begin, isPattern := strings.CutSuffix(n, "*")
		return n == name || isPattern && strings.HasPrefix(name, begin)
	})
}

func refers(c *audience.Comparison) bool {
	return slices.ContainsFunc(c.Operators, func(op audience.Operator) bool { return op.Ref != "" })
}

// sent is the value at a path of where, as the sender has put it there.
func (e *entry) sent(path string) any {
	if rest, isContext := strings.CutPrefix(path, "context."); isContext {
		return at(e.context, rest)
	}
	if rest, isTraits := strings.CutPrefix(path, "traits."); isTraits {
		return at(e.traits, rest)
	}
	return at(e.properties, path)
}

// matching returns the events that a condition may count and a match selects.
func (k *keyAudit) matching(c audience.Condition, m *audience.Match) list {
	if k.rules.unlisted[c] {
		return nil
	}
	events, known := k.selected[m]
	if !known {
		events = selected(k.events, m)
		k.selected[m] = events
	}
	if f := k.rules.backfills; f != nil {
		events = f.withoutCounted(k.rules.identity[c], events)
	}
	from := k.rules.from[c]
	if old := func(e *entry) bool { return e.revision < from }; slices.ContainsFunc(events, old) {
		events = slices.DeleteFunc(slices.Clone(events), old)
	}
	if past := selected(k.backfilled[k.rules.identity[c]], m); len(past) > 0 {
		events = slices.Clone(events)
		for _, e := range past {
			events = events.with(e)
		}
	}
	return events
}

func selected(events list, m *audience.Match) list {
	var out list
	for _, e := range events {
		if matches(e, m) {
			out = append(out, e)
		}
	}
	return out
}

// counted returns the events that a condition counts now. Every window is a
// lower bound.
func (k *keyAudit) counted(c audience.Condition, m *audience.Match, within audience.Window, since *audience.Match) list {
	events := k.matching(c, m)
	if since != nil {
		if begins := k.matching(c, since); len(begins) > 0 {
			events = events.after(begins[len(begins)-1])
		}
	}
	if within.Session {
		open := k.openSession(k.now)
		if open == nil {
			return nil
		}
		events = events.from(open.begin)
	}
	if within.This != "" {
		events = events.from(periodOf(within.This, k.now, k.location(within.Zone)))
	}
	if within.Last > 0 {
		events = events.from(k.now - int64(within.Last) + 1)
	}
	return events
}
