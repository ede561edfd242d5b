package audience

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// The limits of attributes and values.
const (
	// AttributesMax bounds the attributes of an installation.
	AttributesMax = 256
	// CarryMax bounds the fields that one audience carries.
	CarryMax = 64
	// KeepMax bounds keep.
	KeepMax = 100
	// ValueBytesMax bounds the property values that one value retains per user.
	ValueBytesMax = 64 << 10
)

// AttributeKey returns the key under which an attribute's definition is stored, listed and
// deleted: "attribute:NAME".
func AttributeKey(name string) membership.AudienceKey {
	return JoinKey(KindAttribute, name)
}

// AttributeName returns the name in an [AttributeKey], or "" for any other key.
func AttributeName(key membership.AudienceKey) string {
	if kind, name := SplitKey(key); kind == KindAttribute {
		return name
	}
	return ""
}

// Attribute returns the name of the attribute that d defines, or "" if it defines none.
func (d *Definition) Attribute() string { return AttributeName(d.Audience) }

// Public reports whether browsers may see the attribute, or the audience's memberships. They never see an
// entity's.
func (d *Definition) Public() bool {
	if d.Scope != "" {
		return false
	}
	return d.Exposed || (d.IsAudience() && !d.Hidden)
}

// Roots returns When, followed by the carried values and a condition over the goal's events.
func (d *Definition) Roots() []Condition {
	if d.IsDeclaration() {
		return nil
	}
	roots := []Condition{d.When}
	for i := range d.Carry {
		roots = append(roots, d.Carry[i].Value)
	}
	if d.Goal != nil {
		roots = append(roots, d.Goal.condition())
	}
	return roots
}

func attributeKeys() []string {
	return []string{"attribute", "name", "description", "scope", "value", "public", "backfill", "tests"}
}

// attributeDefinition reads an attribute's document.
func (p *parser) attributeDefinition(m parserMapping) *Definition {
	d := &Definition{Place: m.Place, Audience: AttributeKey(p.variableName(m.get("attribute"), "attribute"))}
	p.only(m, "an attribute", attributeKeys())
	if m.get("value") == nil {
		p.report(m.Place, "the attribute has no key \"value\"", "add it, for example value: {last: category, of: Product Viewed, within: 7d}")
	}
	for _, f := range m.fields {
		switch f.name {
		case "value":
			d.When = p.attributeValue(f.value)
		case "public":
			d.Exposed = p.boolean(f.value, "public")
		case "name", "description", "scope", "backfill", "tests":
			p.definitionField(d, f)
		}
	}
	for _, t := range d.Tests {
		if len(t.Expect) > 0 {
			p.report(t.Expect[0].Place, "an attribute has no transitions", "write {at: 0s, attributes: {"+d.Attribute()+": VALUE}}")
		}
	}
	return d
}

func (p *parser) attributeValue(n *parserNode) *Value {
	m, ok := p.mapping(n, "value")
	if !ok {
		return &Value{Place: n.Place}
	}
	v := p.value(m)
	if c, ok := v.Of.(*SessionProperty); ok && (c.Path == "age" || c.Path == "idle") {
		p.report(v.Place, "session "+c.Path+" changes every millisecond, so it cannot be an attribute", "use session: duration, or put it under carry")
	}
	return v
}

// reservedNames cannot be variables in CEL.
func reservedNames() []string {
	return strings.Fields(`as break const continue else false for function if import in let loop namespace null package
		return true var void while bool bytes double dyn int list map null_type string type uint`)
}

// variableName reads the name of an attribute or a value, which formulas use as a variable.
func (p *parser) variableName(n *parserNode, what string) string {
	name, ok := p.str(n, what)
	switch {
	case !ok:
	case len(name) > KeyMax:
		p.report(n.Place, fmt.Sprintf("%s has %d bytes: the limit is %d", what, len(name), KeyMax), "")
	case !isIdentifier(name) || name != strings.ToLower(name) || name[0] == '_':
		p.report(n.Place, fmt.Sprintf("%s %q must start with a letter and consist of lower-case letters, digits and underscores", what, ClipWord(name)),
			"write a name such as recent_products")
	case slices.Contains(reservedNames(), name):
		p.report(n.Place, fmt.Sprintf("%s %q is a reserved word in formulas", what, name), "choose another name")
	}
	return name
}

func isIdentifier(name string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_"
	return name != "" && strings.Contains(letters, name[:1]) && strings.TrimLeft(name, letters+"0123456789") == ""
}

// canonicalHead returns the canonical members that differ between the kinds of definition.
func (d *Definition) canonicalHead() canonicalObject {
	switch kind, name := SplitKey(d.Audience); kind {
	case KindEntity:
		return d.Entity.canonical()
	case KindModel:
		return d.Model.canonical()
	case KindCap:
		return d.Cap.canonical(name)
	case KindConsent:
		return d.ConsentValues.canonical(name)
	case KindAttribute:
		out := canonicalObject{{"attribute", canonicalText(name)}, {"value", d.When.canonical(canonicalForm{})}}
		canonicalSet(&out, "public", d.Exposed)
		return out
	}
	out := canonicalObject{{"audience", canonicalText(string(d.Audience))}, {"when", d.When.canonical(canonicalForm{})}}
	if d.Hidden {
		out.set("public", "false")
	}
	if len(d.Carry) > 0 {
		out.set("carry", canonicalCarry(d.Carry))
	}
	d.canonicalMeasurement(&out, canonicalForm{})
	return out
}

// attributes checks the number of attributes, their names, and references to them. rules.Compile checks for
// cycles, which requires compiling formulas.
func (c *checkedSet) attributes() {
	var names []string
	for _, d := range c.order {
		name := d.Attribute()
		if name == "" {
			continue
		}
		names = append(names, name)
		if len(names) == AttributesMax+1 {
			c.report(d.Place, fmt.Sprintf("more than %d attributes", AttributesMax), "delete some, or define values that only transitions need under carry")
		}
		if c.byKey[membership.AudienceKey(name)] != nil {
			c.report(d.Place, fmt.Sprintf("attribute %q has the name of an audience", name), "rename one: they share the names of OpenFeature flags")
		}
	}
	for _, d := range c.order {
		Walk(&Group{Of: d.Roots()}, func(cond Condition) {
			if ref, ok := cond.(*AttributeRef); ok && c.byKey[AttributeKey(ref.Path)] == nil {
				c.diags = append(c.diags, Diagnostic{
					Place: ref.Place, Message: fmt.Sprintf("there is no attribute %q", ref.Path),
					Nearest: NearestWord(ref.Path, names), Remedy: "define it, or remove the reference",
				})
			}
		})
	}
}
