package audience

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// JudgeScope returns the warnings of [Judge] about the events that a definition's entity, which is among
// others, does not receive. It serves definitions that are not applied together.
func JudgeScope(d *Definition, others map[membership.AudienceKey]*Definition) Diagnostics {
	l := linter{byKey: others}
	l.uncopiedEvents(d)
	return l.found
}

// entity warns about an id that names a member of the call, which a path cannot reach, about who can own it, and about a second
// entity that takes group calls, which do not say what kind of group they describe.
func (l *linter) entity(d *Definition, all []*Definition) {
	first := slices.IndexFunc(all, func(other *Definition) bool { return other.Entity != nil && other.Entity.Groups })
	if d.Entity.Groups && all[first] != d {
		l.report(d.Place, fmt.Sprintf("every group call sets the traits of both %s and %s", all[first].Entity.Name, d.Entity.Name),
			"keep groups: true on one entity, and send the traits of others under their own keys, NAME:ID")
	}
	if e := d.Entity; len(e.CreatedBy) > 0 {
		l.note(d.Place, fmt.Sprintf("a page that guesses the id of a new %s can claim it", e.Name),
			fmt.Sprintf("if the ids are guessable, send %q from a server, and name it in --server-only of each public key", e.CreatedBy[0]))
		l.assuming(PublicKeyExists)
	} else if e.Owned {
		l.report(d.Place, fmt.Sprintf("whoever first names the id of one %s owns it and gets its messages, even a clerk or a stranger", e.Name),
			"add created_by with the event that the owner sends, for example created_by: Order Completed")
	}
	switch id := d.Entity.ID; id {
	case "groupId":
		l.report(d.Place, "id: groupId reads a property of that name", "for the group of a track or page call write id: context.groupId; groups: true covers group calls")
	case "userId", "anonymousId", "messageId":
		l.report(d.Place, fmt.Sprintf("id: %s reads a property of that name, not the call's own %[1]s", id), "send the entity's id as a property, and name that")
	default:
		l.path(d.Place, id)
	}
}

// capOfOwned notes that a cap on an owned entity's audiences does not limit the messages to its owner.
func (l *linter) capOfOwned(d *Definition) {
	for _, listed := range d.Cap.Audiences {
		a := l.byKey[listed.Audience]
		if a == nil {
			continue
		}
		if declared := l.byKey[EntityKey(a.Scope)]; declared != nil && declared.Entity.Owned {
			l.note(d.Place, fmt.Sprintf("this cap counts the entries of each %s, so a user who owns several can get more messages", a.Scope),
				"to limit the messages to a person, cap audiences of users")
		}
		return
	}
}

// scope warns about forms that work for users, but not for an entity.
func (l *linter) scope(d *Definition) {
	if d.Scope == "" {
		l.groupCalls(d)
		return
	}
	l.uncopiedEvents(d)
	l.removedContext(d)
	for _, at := range d.defaultWindows {
		l.report(at, fmt.Sprintf("without within, this covers only the open session of the %s, which ends %s after its last event", d.Scope, l.idle),
			"write within: with a duration or lifetime, or within: session if that is intended")
	}
	for i := range d.Tests {
		if t := &d.Tests[i]; t.Traits != nil {
			l.report(t.Place, fmt.Sprintf("a test's traits are its user's, which a definition with scope %s cannot read", d.Scope),
				fmt.Sprintf("add a line such as {at: 0s, userId: %q, traits: {...}} to the timeline", d.Scope+":A"))
		}
	}
}

// eachMatch visits the event filters of a definition.
func eachMatch(d *Definition, visit func(*Match)) {
	Walk(&Group{Of: d.Roots()}, func(c Condition) {
		for _, m := range c.Events() {
			visit(m)
		}
	})
}

// GroupTraitsIgnored is the note for group calls that no entity takes.
func GroupTraitsIgnored(at Place) Diagnostic {
	return Diagnostic{
		Place: at, Message: "a group call's traits are ignored: they are not the user's, and no entity takes them", Note: true,
		Remedy: "to use them as an account's traits, declare an entity with groups: true, and give the definition its scope",
	}
}

// groupCalls notes that the group calls which a definition counts set no traits.
func (l *linter) groupCalls(d *Definition) {
	eachMatch(d, func(m *Match) {
		if m.Call != GroupCall {
			return
		}
		for _, other := range l.byKey { // any order gives the same result
			if other.Entity != nil && other.Entity.Groups {
				return
			}
		}
		l.found = append(l.found, GroupTraitsIgnored(m.Place))
	})
}

// uncopiedEvents warns about events that a definition counts, but its entity does not receive.
func (l *linter) uncopiedEvents(d *Definition) {
	declared := l.byKey[EntityKey(d.Scope)]
	if declared == nil {
		return
	}
	if len(declared.Entity.Events) == 0 && !declared.Entity.Groups { // servers send it all under its key
		return
	}
	e := declared.Entity
	eachMatch(d, func(m *Match) {
		switch {
		case m.Call == GroupCall && !e.Groups:
			l.report(m.Place, fmt.Sprintf("group calls are not copied to entity %s", e.Name), "add groups: true to the entity")
		case m.Call == Identify || m.Call == Alias:
			l.report(m.Place, fmt.Sprintf("%s calls are never copied to an entity", CallTypes()[m.Call]), "count track, page, screen or group calls")
		}
		for _, name := range m.Names {
			if !slices.ContainsFunc(e.Events, func(copied string) bool { return NameCovers(copied, name) || NameCovers(name, copied) }) {
				l.found = append(l.found, Diagnostic{
					Place: m.Place, Message: fmt.Sprintf("%q is not copied to entity %s", name, e.Name),
					Nearest: NearestWord(name, e.Events), Remedy: fmt.Sprintf("add %q to the entity's events", name),
				})
			}
		}
	})
}

// NameCovers reports whether a name or pattern matches every event name that another does.
func NameCovers(pattern, other string) bool {
	prefix, wild := NamePrefix(pattern)
	return pattern == other || (wild && strings.HasPrefix(other, prefix))
}

// IsSenderContext reports whether a path within context describes the sender, so that copies lack it.
func IsSenderContext(path string) bool {
	root, _, _ := strings.Cut(path, ".")
	return root == "ip" || root == "userAgent" || root == "traits" || root == "sessionId"
}

// removedContext warns about paths that copies lack.
func (l *linter) removedContext(d *Definition) {
	check := func(at Place, path string) {
		if rest, ok := strings.CutPrefix(path, "context."); ok && IsSenderContext(rest) {
			l.report(at, fmt.Sprintf("%s describes the sender, and is not copied to entity %s", path, d.Scope),
				"send the value as a property; context.actor tells senders apart")
		}
	}
	eachMatch(d, func(m *Match) {
		for i := range m.Where {
			check(m.Where[i].Place, m.Where[i].Path)
		}
	})
	Walk(&Group{Of: d.Roots()}, func(c Condition) {
		switch c := c.(type) {
		case *Aggregate:
			check(c.Place, c.Property)
		case *ContextProperty:
			check(c.Place, "context."+c.Path)
		}
	})
}
