package audience

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// The limits of entities.
const (
	// EntitiesMax bounds the entities of an installation.
	EntitiesMax = 8
	// EntityNameMax bounds an entity's name, in bytes.
	EntityNameMax = 32
)

// userScope is how a document names the default scope.
const userScope = "user"

// Entity declares a kind of key besides users, such as accounts or orders. A user's events that carry an
// entity's id are copied to the key "NAME:ID".
type Entity struct {
	Name string
	// ID is the path of the id in an event, as in where. It is empty if there are no Events.
	ID string
	// Events are the names or patterns of the track, page and screen calls to copy.
	Events []string
	// Owned says that each key belongs to one user.
	Owned bool
	// Groups says that group calls are copied too, and set traits. Their groupId is the id.
	Groups bool
	// CreatedBy are the names or patterns of the events whose sender becomes the owner. Without them, any event's can.
	CreatedBy []string
}

// EntityKey returns the key under which an entity's declaration is stored, listed and deleted: "entity:NAME".
func EntityKey(name string) membership.AudienceKey { return JoinKey(KindEntity, name) }

// ScopeName returns a [Definition.Scope] as documents write it.
func ScopeName(scope string) string { return cmp.Or(scope, userScope) }

// entityDefinition reads an entity's document.
func (p *parser) entityDefinition(m parserMapping) *Definition {
	e := &Entity{Name: p.entityName(m.get("entity"), "entity")}
	if e.Name == userScope {
		p.report(m.get("entity").Place, `"user" is the default scope, and cannot be declared`, "choose another name")
	}
	d := &Definition{Place: m.Place, Audience: EntityKey(e.Name), Entity: e}
	p.only(m, "an entity", []string{"entity", "name", "description", "id", "events", "owned", "created_by", "groups"})
	for _, f := range m.fields {
		switch f.name {
		case "id":
			e.ID = p.path(f.value, "id")
		case "events":
			e.Events = p.entityEvents(f.value)
		case "owned":
			e.Owned = p.boolean(f.value, "owned")
		case "created_by":
			e.CreatedBy = slices.Sorted(slices.Values(p.names(f.value, "created_by")))
		case "groups":
			e.Groups = p.boolean(f.value, "groups")
		case "name", "description":
			p.definitionField(d, f)
		}
	}
	switch id, events := m.get("id") != nil, m.get("events") != nil; {
	case events && !id:
		p.report(m.Place, `the entity has no key "id"`, "add the path of the id in its events, for example id: order_id")
	case id && !events, e.Owned && !events:
		p.report(m.Place, `the entity has no key "events"`, "list the events to copy to it, for example events: [Order Completed]")
	}
	for _, name := range e.CreatedBy {
		if at := m.get("created_by").Place; !e.Owned {
			p.report(at, "created_by names an owner, but the entity is shared", "add owned: true")
		} else if !slices.ContainsFunc(e.Events, func(copied string) bool { return NameCovers(copied, name) }) {
			p.report(at, fmt.Sprintf("%q is not copied to the entity", name), "add it to events")
		}
	}
	return d
}

// entityName reads the name of an entity, which is the prefix of its keys.
func (p *parser) entityName(n *parserNode, what string) string {
	const letters = "abcdefghijklmnopqrstuvwxyz"
	name, ok := p.str(n, what)
	switch {
	case !ok:
	case len(name) > EntityNameMax:
		p.report(n.Place, fmt.Sprintf("%s has %d bytes: the limit is %d", what, len(name), EntityNameMax), "")
	case !strings.Contains(letters, name[:1]) || strings.TrimLeft(name, letters+"0123456789_-") != "":
		p.report(n.Place, fmt.Sprintf("%s %q must start with a letter and consist of lower-case letters, digits, dashes and underscores", what, name),
			"write a name such as account")
	}
	return name
}

func (p *parser) entityEvents(n *parserNode) []string {
	isWildcard := func(n *parserNode) bool { return n.kind == parserString && n.text == "*" }
	if isWildcard(n) || slices.ContainsFunc(n.items, isWildcard) {
		p.report(n.Place, `events cannot be "*": every copy costs as much as several events`, `list the names, or prefixes such as "Order *"`)
		return nil
	}
	names := p.names(n, "events")
	slices.Sort(names)
	return names
}

// scope reads the scope of an audience or attribute.
func (p *parser) scope(n *parserNode) string {
	if name := p.entityName(n, "scope"); name != userScope {
		return name
	}
	return ""
}

// checkScope reports the keys of a document that its scope does not allow, and keeps what the linter needs.
func (p *parser) checkScope(d *Definition, m parserMapping) {
	if d.Scope != "" {
		d.defaultWindows = p.defaultWindows
	}
	p.defaultWindows = nil
	if public := m.get("public"); d.Scope != "" && public != nil && public.truth {
		p.report(public.Place, fmt.Sprintf("a definition with scope %s cannot be public: browsers see only their own user", d.Scope),
			"remove public, and look the value up from your server")
	}
}

// CheckEdit returns an error, which is a [Diagnostics], if d cannot replace the stored definition of its key.
// The stored keys of an entity would otherwise change their meaning.
func (d *Definition) CheckEdit(stored *Definition) error {
	if d.Entity == nil || stored == nil {
		return nil
	}
	var change string
	switch old, now := stored.Entity, d.Entity; {
	case old.Owned != now.Owned:
		change = fmt.Sprintf("owned of entity %s cannot change from %t to %t", now.Name, old.Owned, now.Owned)
	case old.ID != now.ID && old.ID != "" && now.ID != "":
		change = fmt.Sprintf("id of entity %s cannot change from %s to %s", now.Name, old.ID, now.ID)
	default:
		return nil
	}
	return Diagnostics{{Place: d.Place, Message: change, Remedy: "declare another entity, move the definitions to its scope, and delete this one"}}
}

func (e *Entity) canonical() canonicalObject {
	out := canonicalObject{{"entity", canonicalText(e.Name)}}
	canonicalSet(&out, "id", e.ID)
	if len(e.Events) > 0 {
		out.set("events", canonicalArray(canonicalTexts(e.Events)))
	}
	if len(e.CreatedBy) > 0 {
		out.set("created_by", canonicalArray(canonicalTexts(e.CreatedBy)))
	}
	canonicalSet(&out, "owned", e.Owned)
	canonicalSet(&out, "groups", e.Groups)
	return out
}

// entities checks the number of entities, and that definitions stay within a declared scope.
func (c *checkedSet) entities() {
	scopes := []string{userScope}
	for _, d := range c.order {
		if d.Entity == nil {
			continue
		}
		scopes = append(scopes, d.Entity.Name)
		if len(scopes)-1 == EntitiesMax+1 {
			c.report(d.Place, fmt.Sprintf("more than %d entities", EntitiesMax), "delete one that is no longer used")
		}
	}
	for _, d := range c.order {
		entity := c.byKey[EntityKey(d.Scope)]
		switch {
		case d.Scope == "":
		case entity == nil:
			c.diags = append(c.diags, Diagnostic{
				Place: d.Place, Message: fmt.Sprintf("there is no entity %q", d.Scope), Nearest: NearestWord(d.Scope, scopes),
				Remedy: "declare it in a document that starts with entity: " + d.Scope,
			})
			continue
		case entity.Entity.Owned && d.Holdout != nil:
			c.report(d.Place, fmt.Sprintf("audience %q cannot have a holdout: entity %s is owned, so one user could be in both groups", d.Audience, d.Scope),
				"remove the holdout")
		}
		if d.Scope != "" {
			c.userInScope(d)
		}
		if len(scopes) > 1 {
			c.scopeReferences(d)
		}
	}
}

// scopeReferences reports a definition's references to other scopes. rules.Compile reports those of formulas.
func (c *checkedSet) scopeReferences(d *Definition) {
	Walk(&Group{Of: d.Roots()}, func(cond Condition) {
		var other *Definition
		switch cond := cond.(type) {
		case *Membership:
			other = c.byKey[cond.Audience]
		case *AttributeRef:
			other = c.byKey[AttributeKey(cond.Path)]
		}
		if other != nil && other.Scope != d.Scope {
			c.diags = append(c.diags, other.OutOfScope(cond.At(), d.Scope))
		}
	})
}

// OutOfScope returns the error for a reference to d from another scope.
func (d *Definition) OutOfScope(at Place, from string) Diagnostic {
	kind, name := SplitKey(d.Audience)
	return Diagnostic{
		Place: at, Message: fmt.Sprintf("%s %q has scope %s, and cannot be used in scope %s", kind, name, ScopeName(d.Scope), ScopeName(from)),
		Remedy: "give both definitions the same scope, or copy the result to a trait (" + accountsGuide + "); " +
			"to read a table, load it as a model (" + modelsGuide + ")",
	}
}

func schemaEntityName(description string) schema {
	return schema{"type": "string", "pattern": "^[a-z][a-z0-9_-]*$", "maxLength": EntityNameMax, "description": description}
}

func schemaScope() schema {
	return schemaEntityName("Whose events and traits count: user (the default), or the name of an entity.")
}

func schemaEntity() schema {
	name, event := schemaEntityName("The name, which is also the prefix of its keys, as in account:acme."), schemaText(1, StringMax)
	name["not"], event["not"] = schema{"const": userScope}, schema{"const": "*"}
	events := schemaAnyOf(event, schema{"type": "array", "items": event, "minItems": 1})
	return schemaMapping("One entity: a kind of key besides users, such as accounts or orders.", schema{
		"entity":      name,
		"name":        schemaDescribed(schemaRef("text"), "A display name."),
		"description": schemaDescribed(schemaRef("text"), "What the entity is for."),
		"id":          schemaDescribed(schemaRef("path"), "The path of the id in an event, as in where."),
		"events":      schemaDescribed(events, "The names or prefixes of the events that are copied to the entity."),
		"owned":       schema{"type": "boolean", "description": "true makes each key belong to one user, whom its transitions name."},
		"created_by":  schemaDescribed(events, "The events whose sender becomes the owner."),
		"groups":      schema{"type": "boolean", "description": "true makes group calls set the entity's traits; their groupId is the id."},
	}, "entity")
}
