package audience

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// accountsGuide says how an account's state reaches its users.
const accountsGuide = "docs/accounts.md#reach-an-accounts-users"

// modelsGuide says how rules read a table.
const modelsGuide = "docs/catalog.md"

// JudgeEntityPaths returns the warnings of [Judge] about a definition's paths that begin with the name of an entity
// among others. It serves definitions that are not applied together.
func JudgeEntityPaths(d *Definition, others map[membership.AudienceKey]*Definition) Diagnostics {
	l := linter{byKey: others}
	l.entityPaths(d)
	return l.found
}

// entityPaths warns about paths such as account.plan, which seem to read an entity. Traits and events can have an
// object of that name too, so it is silent if the entity's id or one of the definition's tests shows that they do.
func (l *linter) entityPaths(d *Definition) {
	if d.IsDeclaration() {
		return
	}
	Walk(&Group{Of: d.Roots()}, func(c Condition) {
		for _, read := range TraitsRead(c) {
			if read.Role != EarlierValue { // the path has its warning for the current value
				l.entityTrait(d, c.At(), read.Path)
			}
		}
	})
	eachMatch(d, func(m *Match) {
		for i := range m.Where {
			l.entityProperty(d, m.Where[i].Place, m.Where[i].Path)
		}
	})
}

func (l *linter) entityTrait(d *Definition, at Place, path string) {
	e, rest := l.entityOfPath(path)
	if e == nil || testsSend(d.Tests, "traits", e.Name) {
		return
	}
	remedy := fmt.Sprintf("load the table as a model and write {model: %s, id: {trait: ...}, where: {%s: ...}} (%s), or copy the value to a trait of the %s (%s)",
		e.Name, rest, modelsGuide, ScopeName(d.Scope), accountsGuide)
	if d.Scope == e.Name {
		remedy = "write " + rest
	}
	l.report(at, fmt.Sprintf("%s reads a trait of the %s that is called %s, not the entity %[3]s", path, ScopeName(d.Scope), e.Name),
		remedy+"; if there is such a trait, set it in a test")
}

func (l *linter) entityProperty(d *Definition, at Place, path string) {
	e, rest := l.entityOfPath(path)
	if e == nil || strings.HasPrefix(e.ID, e.Name+".") || testsSend(d.Tests, "properties", e.Name) || l.readsModel(path) {
		return
	}
	remedy := fmt.Sprintf("load the table as a model and read it through its id, as in %s.%s (%s), or send the value with the event",
		cmp.Or(e.ID, e.Name+"_id"), rest, modelsGuide)
	if declared := l.byKey[ModelKey(e.Name)]; declared != nil && len(declared.Model.IDs) > 0 {
		remedy = fmt.Sprintf("to read that column of model %s, write %s.%s", e.Name, declared.Model.IDs[0], rest)
	}
	if d.Scope == e.Name {
		remedy = fmt.Sprintf("write a condition of its own, {trait: %s, ...}", rest)
	}
	l.report(at, fmt.Sprintf("%s reads a property of the event that is called %s, not the entity %[2]s", path, e.Name),
		remedy+"; if there is such a property, send it in a test")
}

// readsModel reports whether a path is a model's id, or continues past one.
func (l *linter) readsModel(path string) bool {
	for _, d := range l.byKey { // any order gives the same result
		if d.Model != nil && d.Model.Covers(path) {
			return true
		}
	}
	return false
}

// entityOfPath returns the entity whose name begins a path of several names, or nil, and the rest of the path.
func (l *linter) entityOfPath(path string) (e *Entity, rest string) {
	name, rest, nested := strings.Cut(path, ".")
	declared := l.byKey[EntityKey(name)]
	if !nested || declared == nil || name == "context" || name == "traits" {
		return nil, ""
	}
	return declared.Entity, rest
}

// testsSend reports whether a test has a name, or a path below it, among its "traits" or its "properties".
func testsSend(tests []Test, part, name string) bool {
	has := func(object map[string]any) bool {
		for member := range object { // any order gives the same result
			if member == name || strings.HasPrefix(member, name+".") {
				return true
			}
		}
		return false
	}
	return slices.ContainsFunc(tests, func(t Test) bool {
		if part == "traits" && has(t.Traits) {
			return true
		}
		return slices.ContainsFunc(t.Timeline, func(in TestInput) bool {
			object, _ := in.Event[part].(map[string]any)
			return has(object)
		})
	})
}
