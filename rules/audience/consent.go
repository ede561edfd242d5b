package audience

import (
	"fmt"
	"strings"
)

// Consent returns the name of the trait that d declares to be a permission, or "" if it declares none.
func (d *Definition) Consent() string {
	if kind, name := SplitKey(d.Audience); kind == KindConsent {
		return name
	}
	return ""
}

// IsGlobal reports whether d changes how messages are applied, so that every rule set needs it, whichever
// definitions refer to it. Entities and consents do.
func (d *Definition) IsGlobal() bool { return d.Entity != nil || d.Consent() != "" }

// consentDefinition reads a consent's document.
func (p *parser) consentDefinition(m parserMapping) *Definition {
	n := m.get(KindConsent)
	name, ok := p.str(n, KindConsent)
	if ok && (len(name) > KeyMax || !isIdentifier(strings.ReplaceAll(name, "-", "_"))) {
		p.report(n.Place, fmt.Sprintf("consent %q must name a top-level trait", ClipWord(name)),
			fmt.Sprintf("use up to %d letters, digits, dashes and underscores, and do not start with a digit", KeyMax))
	}
	d := &Definition{Place: m.Place, Audience: JoinKey(KindConsent, name)}
	p.only(m, "a consent", []string{KindConsent, "name", "description"})
	for _, f := range m.fields {
		if f.name == "name" || f.name == "description" {
			p.definitionField(d, f)
		}
	}
	return d
}

func schemaConsent() schema {
	return schemaMapping("A trait that records a permission: any source can withdraw it, and only a trusted one can grant it.", schema{
		KindConsent:   schema{"description": "The name of a top-level trait.", "type": "string", "pattern": "^[A-Za-z_-][A-Za-z0-9_-]*$", "maxLength": KeyMax},
		"name":        schemaRef("text"),
		"description": schemaRef("text"),
	}, KindConsent)
}
