package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// eachEventPath visits the paths that a condition itself reads from events, also those inside some.
func eachEventPath(c audience.Condition, visit func(at audience.Place, path string)) {
	for _, m := range c.Events() {
		eachComparedPath("", m.Where, visit)
	}
	switch c := c.(type) {
	case *audience.Aggregate:
		visit(c.Place, c.Property)
	case *audience.ContextProperty:
		visit(c.Place, "context."+c.Path)
	}
	if per := audience.PerOf(c); per != nil {
		visit(c.At(), per.Path)
	}
}

func eachComparedPath(prefix string, where []audience.Comparison, visit func(at audience.Place, path string)) {
	for i := range where {
		w := &where[i]
		visit(w.Place, prefix+w.Path)
		eachComparedPath(prefix+w.Path+".", rowFields(w), visit)
		for _, o := range w.Operators {
			if _, path, refers := strings.Cut(o.Ref, "."); refers {
				visit(o.Place, path)
			}
		}
	}
}

// lookupsOf returns the text that a condition's identity has for the rows that its events read, and whether all their
// columns are listed. It includes the conditions inside. The text is empty if no path continues past an id.
func (rs *RuleSet) lookupsOf(cond audience.Condition) (text string, listed bool) {
	if len(rs.paths.ids) == 0 {
		return "", true
	}
	var parts []string
	listed = true
	audience.Walk(cond, func(c audience.Condition) {
		unlisted := false
		eachEventPath(c, func(_ audience.Place, path string) {
			if id, column := rs.paths.split(path); id != nil {
				parts = append(parts, fmt.Sprintf(" %q of %s", id.path, id.model))
				unlisted = unlisted || !rs.lists(columnRead{id.model, column})
			}
		})
		if unlisted {
			parts, listed = append(parts, " unlisted "+audience.CanonicalCondition(c)), false
		}
	})
	return strings.Join(sortedSet(parts), ""), listed
}

// readsListed reports whether a condition's events read no unlisted column.
func (rs *RuleSet) readsListed(cond audience.Condition) bool {
	_, listed := rs.lookupsOf(cond)
	return listed
}

// identity returns the text whose hash is a condition's id.
func (rs *RuleSet) identity(scope scopeIndex, cond audience.Condition) string {
	lookups, _ := rs.lookupsOf(cond)
	return rs.inScope(scope, audience.CanonicalCondition(cond)) + lookups
}

// column returns the column in which a path of a row lies.
func (rs *RuleSet) column(read columnRead) string {
	if slices.Contains(rs.listed[read.model], read.path) {
		return read.path
	}
	column, _, _ := strings.Cut(read.path, ".")
	return column
}

// lists reports whether a load has brought the column of a path, or for [wholeRow] any column.
func (rs *RuleSet) lists(read columnRead) bool {
	if read.path == wholeRow && len(rs.listed[read.model]) > 0 {
		return true
	}
	return rs.listed == nil || slices.Contains(rs.listed[read.model], rs.column(read))
}

// sameLookups reports whether equal definitions have equal conditions in two rule sets.
func sameLookups(a, b *RuleSet) bool {
	sameID := func(x, y *idPath) bool { return x.path == y.path && x.model == y.model }
	sameColumns := (a.listed == nil) == (b.listed == nil) && maps.EqualFunc(a.listed, b.listed, slices.Equal)
	return sameColumns && slices.EqualFunc(a.paths.ids, b.paths.ids, sameID)
}

// refuseStoredLookups refuses some on a stored list, if it continues past an id. That list is as it was sent, so the
// sender would decide what the column is.
func (c *compiler) refuseStoredLookups(cond audience.Condition) {
	if v, ok := cond.(*audience.Value); ok {
		cond = v.Of
	}
	var stored audience.Comparison
	switch cond := cond.(type) {
	case *audience.Aggregate:
		stored = audience.Comparison{Path: cond.Property, Operators: cond.Operators}
	case *audience.ContextProperty:
		stored = audience.Comparison{Path: "context." + cond.Path, Operators: cond.Operators}
	}
	if id, _ := c.rs.paths.split(stored.Path); id != nil { // the list is a column
		return
	}
	eachComparedPath(stored.Path+".", rowFields(&stored), func(at audience.Place, path string) {
		if id, _ := c.rs.paths.split(path); id != nil {
			c.refused = append(c.refused, audience.Diagnostic{
				Place: at, Message: fmt.Sprintf("some cannot read model %s here: %s is stored as it was sent", id.model, stored.Path),
				Remedy: fmt.Sprintf("compare the whole path, %s, or put some under where", path),
			})
		}
	})
}

// CheckModelEdit returns an error, which is an [audience.Diagnostics], if an edit removes a model's id path that a
// definition still reads through. The sender of an event would then decide what the column is.
func CheckModelEdit(from, to *RuleSet) error {
	if len(from.paths.ids) == 0 {
		return nil
	}
	var refused audience.Diagnostics
	check := func(d audience.Versioned, path string) {
		was, _ := from.paths.split(path)
		if is, _ := to.paths.split(path); was != nil && is == nil {
			refused = append(refused, audience.Diagnostic{
				Message: fmt.Sprintf("cannot remove model %s or its id %s: %s reads %s", was.model, was.path, d.Audience, path),
				Remedy:  "remove those references first, or delete the definitions together",
			})
		}
	}
	for _, d := range slices.Concat(to.Definitions(), to.Attributes(), to.declarations) {
		if d.Entity != nil {
			check(d, d.Entity.ID)
		}
		audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
			eachEventPath(c, func(_ audience.Place, path string) { check(d, path) })
		})
	}
	if len(refused) == 0 {
		return nil
	}
	return slices.Compact(refused).Sorted()
}

// ModelReads returns the uses of models by an audience or attribute, and by the definitions that it refers to.
func (rs *RuleSet) ModelReads(key membership.AudienceKey) []model.Read {
	w := &readWalk{set: rs, seen: make(map[readVisit]bool)}
	if d, ok := rs.definition(key); ok && len(rs.models) > 0 {
		w.definition(d.Definition)
	}
	return w.found
}

// AllModelReads returns the uses of models that are written in each audience and attribute.
func (rs *RuleSet) AllModelReads() []model.Read {
	if len(rs.models) == 0 {
		return nil
	}
	w := &readWalk{set: rs}
	for _, d := range append(rs.Definitions(), rs.Attributes()...) {
		w.definition(d.Definition)
	}
	return w.found
}

// readWalk collects the uses of models.
type readWalk struct {
	set   *RuleSet
	seen  map[readVisit]bool // nil if references are not followed
	found []model.Read
}

// readRole is what a condition or value means for the definition at which a walk began.
type readRole struct {
	scope   scopeIndex
	decides bool
	// negated is set if a false condition, or a missing value, counts in favor of an entry.
	negated bool
}

type readVisit struct {
	key  membership.AudienceKey
	role readRole
}

func (w *readWalk) definition(d *audience.Definition) {
	for i, root := range d.Roots() {
		w.condition(root, readRole{scope: w.set.scopeNamed(d.Scope), decides: i == 0})
	}
}

func (w *readWalk) follow(key membership.AudienceKey, role readRole) {
	d, ok := w.set.definition(key)
	if visit := (readVisit{key, role}); ok && w.seen != nil && !w.seen[visit] {
		w.seen[visit] = true
		w.condition(d.When, role)
	}
}

func (w *readWalk) condition(c audience.Condition, role readRole) {
	switch c := c.(type) {
	case *audience.Group:
		role.negated = role.negated != (c.Kind == audience.None)
	case *audience.Not:
		role.negated = !role.negated
	case *audience.Membership:
		role.negated = role.negated != c.NotMember
		w.follow(c.Audience, role)
	case *audience.AttributeRef:
		w.follow(audience.AttributeKey(c.Path), w.ofInputs(c, role))
	case *audience.Formula:
		role = w.ofInputs(c, role)
		w.formula(&c.Value, role)
	case *audience.Value:
		w.formula(c, role)
	case *audience.ModelRows:
		w.current(c, role)
	}
	w.events(c, role)
	for _, inner := range c.Inner() {
		w.condition(inner, role)
	}
}

// ofInputs returns the role of the values that a condition compares. An attribute that stands for its value is no
// condition, and passes its own role on.
func (w *readWalk) ofInputs(c audience.Condition, role readRole) readRole {
	if i, ok := w.set.condition(textID(w.set.identity(role.scope, c))); ok {
		role.negated = w.set.conds[i].admitsEmpty(role.negated)
	}
	return role
}

func (w *readWalk) formula(v *audience.Value, role readRole) {
	if w.seen == nil {
		return
	}
	for _, key := range formulaDependencies(v) {
		w.follow(key, role)
	}
}

func (w *readWalk) current(c *audience.ModelRows, role readRole) {
	read := model.Read{Model: c.Model, Place: c.Place, Label: c.Label(), Current: c, Decides: role.decides, Negated: role.decides && role.negated}
	for i := range c.Where {
		w.addColumn(&read, w.set.column(columnRead{c.Model, c.Where[i].Path}))
	}
	for _, column := range c.Columns {
		w.addColumn(&read, column)
	}
	compare, err := prepareComparison(c.Comparison())
	if err == nil && !compare.timed() {
		read.Matches = func(row string) bool { return row != "" && compare.rowTest().matches(objectAt(row), 0) }
	}
	w.found = append(w.found, read)
}

// events adds one read for each id that a condition's own paths continue past.
func (w *readWalk) events(c audience.Condition, role readRole) {
	first := len(w.found)
	eachEventPath(c, func(at audience.Place, path string) {
		id, column := w.set.paths.split(path)
		if id == nil {
			return
		}
		i := slices.IndexFunc(w.found[first:], func(r model.Read) bool { return r.ID == id.path })
		if i < 0 {
			i = len(w.found) - first
			w.found = append(w.found, model.Read{Model: id.model, Place: at, Label: c.Label(), ID: id.path, Decides: role.decides})
		}
		if column != wholeRow {
			w.addColumn(&w.found[first+i], w.set.column(columnRead{id.model, column}))
		}
	})
}

func (w *readWalk) addColumn(read *model.Read, column string) {
	read.Columns = sortedSet(append(read.Columns, column))
	if w.set.listed != nil && !slices.Contains(w.set.listed[read.Model], column) {
		read.Unlisted = sortedSet(append(read.Unlisted, column))
	}
}
