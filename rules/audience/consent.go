package audience

import (
	"fmt"
	"slices"
	"strings"
)

// consentValuesMax bounds each list of a consent's values.
const consentValuesMax = 16

// ConsentValues are the optional keys of a consent's document. A list that the document omits is nil.
type ConsentValues struct {
	Withdrawn []any // booleans, float64s and strings
	Granted   []any // the same, or nil for an unset trait
	Explicit  bool  // resubscribe: explicit
}

// WithDefaults returns the values with those of the omitted lists: false withdraws, and true grants.
func (v ConsentValues) WithDefaults() ConsentValues {
	if v.Withdrawn == nil {
		v.Withdrawn = []any{false}
	}
	if v.Granted == nil {
		v.Granted = []any{true}
	}
	return v
}

// Consent returns the name of the trait that d declares to be a permission, or "" if it declares none.
func (d *Definition) Consent() string {
	if kind, name := SplitKey(d.Audience); kind == KindConsent {
		return name
	}
	return ""
}

// IsGlobal reports whether d changes how messages are applied, so that every rule set needs it, whichever
// definitions refer to it. Entities, consents and models do.
func (d *Definition) IsGlobal() bool { return d.Entity != nil || d.Consent() != "" || d.Model != nil }

// consentDefinition reads a consent's document.
func (p *parser) consentDefinition(m parserMapping) *Definition {
	n := m.get(KindConsent)
	name, ok := p.str(n, KindConsent)
	if ok && (len(name) > KeyMax || !isIdentifier(strings.ReplaceAll(name, "-", "_"))) {
		p.report(n.Place, fmt.Sprintf("consent %q must name a top-level trait", ClipWord(name)),
			fmt.Sprintf("use up to %d letters, digits, dashes and underscores, and do not start with a digit", KeyMax))
	}
	d := &Definition{Place: m.Place, Audience: JoinKey(KindConsent, name)}
	p.only(m, "a consent", []string{KindConsent, "name", "description", "withdrawn", "granted", "resubscribe"})
	for _, f := range m.fields {
		switch f.name {
		case "name", "description":
			p.definitionField(d, f)
		case "withdrawn":
			d.ConsentValues.Withdrawn = p.consentValues(f)
		case "granted":
			d.ConsentValues.Granted = p.consentValues(f)
		case "resubscribe":
			_, d.ConsentValues.Explicit = p.word(f.value, f.name, "explicit")
		}
	}
	p.checkConsentValues(d.ConsentValues, m)
	return d
}

// consentValues reads a value or a list of them. A null must be in a list, so that a key without a value cannot
// grant the consent to everybody.
func (p *parser) consentValues(f parserField) []any {
	inList := f.value.kind == parserList
	items := []*parserNode{f.value}
	if inList {
		items = p.list(f.value, f.name)
	}
	if len(items) > consentValuesMax {
		p.report(f.value.Place, fmt.Sprintf("%s has %d values, at most %d", f.name, len(items), consentValuesMax), "")
		return []any{}
	}
	values := make([]any, 0, len(items))
	for _, n := range items {
		switch {
		case n.kind == parserNull && f.name == "withdrawn":
			p.report(n.Place, "withdrawn cannot be null", "remove it: an unset trait grants nothing, unless granted lists null")
		case n.kind == parserNull && !inList:
			p.report(n.Place, "granted has no value", "name the value that grants the consent; write [null] if only an unset trait does")
		case n.kind == parserList || n.kind == parserMap || n.kind == parserBroken:
			p.wrongKind(n, "a value of "+f.name, "true, false, text or a number")
		case n.kind == parserNull:
			values = append(values, nil)
		default:
			values = append(values, p.scalar(n, f.name, operandScope{value: operandAny}))
		}
	}
	return values
}

// checkConsentValues refuses a value that would both withdraw and grant.
func (p *parser) checkConsentValues(written ConsentValues, m parserMapping) {
	v := written.WithDefaults()
	granted := mapped(v.Granted, plainestSpelling)
	i := slices.IndexFunc(v.Withdrawn, func(x any) bool { return slices.Contains(granted, plainestSpelling(x)) })
	if i < 0 {
		return
	}
	at, remedy := m.get("granted"), "remove it from one of them"
	switch {
	case written.Granted == nil:
		at, remedy = m.get("withdrawn"), "granted is true by default: add granted: false, or granted: [false, null] if an unset trait grants too"
	case written.Withdrawn == nil:
		remedy = "withdrawn is false by default: add withdrawn: true"
	}
	p.report(at.Place, fmt.Sprintf("the value %s would both withdraw and grant the consent", ClipWord(canonicalText(v.Withdrawn[i]))), remedy)
}

// plainestSpelling returns one value for all the operands of eq that can match the same trait.
func plainestSpelling(x any) any {
	switch x {
	case true, "true", "True", "TRUE", "t":
		return 1.0
	case false, "false", "False", "FALSE", "f":
		return 0.0
	}
	if text, isText := x.(string); isText {
		if number, ok := ParseNumber(text); ok {
			return number
		}
	}
	return x
}

func (v ConsentValues) canonical(name string) canonicalObject {
	out := canonicalObject{{KindConsent, canonicalText(name)}}
	set := func(key string, values []any) {
		if len(values) == 1 && values[0] != nil {
			out.set(key, canonicalText(values[0]))
		} else if len(values) > 0 {
			out.set(key, canonicalText(values))
		}
	}
	set("withdrawn", v.Withdrawn)
	set("granted", v.Granted)
	if v.Explicit {
		out.set("resubscribe", canonicalText("explicit"))
	}
	return out
}

func schemaConsent() schema {
	value := schemaAnyOf(schema{"type": "boolean"}, schema{"type": "number"}, schemaText(0, StringMax))
	oneOrList := func(item schema, description string) schema {
		return schemaDescribed(schemaAnyOf(value, schema{"type": "array", "items": item, "minItems": 1, "maxItems": consentValuesMax}), description)
	}
	return schemaMapping("A trait that records a permission: any source can withdraw it, and only a trusted one can grant it.", schema{
		KindConsent:   schema{"description": "The name of a top-level trait.", "type": "string", "pattern": "^[A-Za-z_-][A-Za-z0-9_-]*$", "maxLength": KeyMax},
		"name":        schemaRef("text"),
		"description": schemaRef("text"),
		"withdrawn":   oneOrList(value, "The values that withdraw the consent. Default: false."),
		"granted":     oneOrList(schemaAnyOf(value, schema{"type": "null"}), "The values that grant the consent; null in a list is an unset trait. Default: true."),
		"resubscribe": schemaDescribed(schemaWord([]string{"explicit"}), "Only context.renews or a sync's changed cell undoes an opt-out."),
	}, KindConsent)
}
