package audience

import (
	"fmt"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// definitionKeys are the keys of a document.
func definitionKeys() []string {
	return []string{
		"audience", "name", "description", "scope", "when", "follow", "everyone", "status", "schedule", "enter_during",
		"hold_for", "linger", "cooldown", "max_entries", "on_session_end", "backfill", "carry", "public", "holdout", "goal", "tests",
	}
}

// definition reads one document.
func (p *parser) definition(n *parserNode) *Definition {
	d := &Definition{Place: n.Place}
	m, ok := p.mapping(n, "a definition")
	if !ok {
		return d
	}
	p.conditions = 0
	switch {
	case m.get(KindAudience) != nil:
		p.audienceDefinition(d, m)
	case m.get(KindAttribute) != nil:
		d = p.attributeDefinition(m)
	case m.get(KindEntity) != nil:
		d = p.entityDefinition(m)
	case m.get(KindCap) != nil:
		d = p.capDefinition(m)
	case m.get(KindConsent) != nil:
		d = p.consentDefinition(m)
	case m.get(KindModel) != nil:
		d = p.modelDefinition(m)
	default:
		p.audienceDefinition(d, m)
	}
	p.checkScope(d, m)
	for _, f := range m.without("name", "description", "tests").fields {
		d.doubts = append(d.doubts, f.value.doubts()...)
	}
	if len(p.diags) == 0 {
		p.checkMeasuredTests(d)
		p.checkSize(d)
	}
	return d
}

// audienceDefinition reads an audience's document into d.
func (p *parser) audienceDefinition(d *Definition, m parserMapping) {
	p.only(m, "a definition", definitionKeys())
	if m.get("audience") == nil && !m.misspells("audience") {
		p.report(d.Place, "the definition has no key \"audience\"", "start it with audience: KEY")
	}
	if m.get("when") == nil && !m.misspells("when") {
		p.report(d.Place, "the definition has no key \"when\"", "add the audience's condition, for example when: {event: Order Completed}")
	}
	for _, f := range m.fields {
		p.definitionField(d, f)
	}
	p.checkAnnouncement(d)
}

// definitionField reads one entry of a document into d.
func (p *parser) definitionField(d *Definition, f parserField) {
	switch v := f.value; f.name {
	case "audience":
		d.Audience = p.audienceKey(v, "audience")
	case "name":
		d.Name, _ = p.str(v, "name")
	case "description":
		d.Description, _ = p.str(v, "description")
	case "scope":
		d.Scope = p.scope(v)
	case "when":
		d.When = p.condition(v)
	case "follow":
		d.Follow = p.boolean(v, "follow")
	case "everyone":
		d.Everyone = p.boolean(v, "everyone")
	case "status":
		d.Status = Status(p.choice(v, "status", "active", "paused", "shadow"))
	case "schedule":
		d.Schedule = p.schedule(v)
	case "enter_during":
		d.EnterDuring = p.openingHours(v, "enter_during")
	case "hold_for":
		d.HoldFor, _ = p.span(v, "hold_for")
	case "linger":
		d.Linger, _ = p.span(v, "linger")
	case "cooldown":
		d.Cooldown, _ = p.span(v, "cooldown")
	case "max_entries":
		d.MaxEntries = p.maxEntries(v, CountMax, "new_entries_only")
	case "on_session_end":
		d.OnSessionEnd = SessionEndAction(p.choice(v, "on_session_end", "keep", "exit"))
	case "backfill":
		d.Backfill, d.BackfillAt = p.backfill(v), f.Place
	case "carry":
		d.Carry = p.carry(v)
	case "holdout":
		d.Holdout = p.holdout(v)
	case "goal":
		d.Goal = p.goal(v)
	case "public":
		d.Hidden = !p.boolean(v, "public")
	case "tests":
		d.Tests = mapped(p.list(v, "tests"), p.test)
	}
}

func (p *parser) backfill(n *parserNode) Millis {
	m, ok := p.mappingOf(n, "backfill", "replay")
	if !ok || !p.needs(m, "backfill", "replay") {
		return 0
	}
	return p.duration(m.get("replay"), "replay")
}

// needs reports the names that m lacks.
func (p *parser) needs(m parserMapping, what string, names ...string) bool {
	var missing []string
	for _, name := range names {
		if m.get(name) == nil {
			missing = append(missing, fmt.Sprintf("%q", name))
		}
	}
	if len(missing) > 0 {
		p.report(m.Place, fmt.Sprintf("%s lacks %s", what, strings.Join(missing, " and ")), parserExample(what))
	}
	return len(missing) == 0
}

// parserExample shows how a mapping is written that needs some of its keys.
func parserExample(what string) string {
	example := map[string]string{
		"at_least": "at_least: {n: 2, of: [...]}", "held": "{held: {event: A}, for: 5m}", "bucket": "bucket: {percent: 10, salt: s}",
		"time": "time: {hour: {gte: 9, lt: 17}, tz: Europe/London}", "an absent step": "{absent: Order Completed, for: 30m}",
		"max_entries": "max_entries: {count: 1, per: day}", "backfill": "backfill: {replay: 24h}", "where": "where: {plan: pro, price: {gte: 10}}",
		"a cap":   "{cap: marketing, audiences: [checkout, cart], max_entries: {count: 2, within: 7d}}",
		"holdout": "holdout: {percent: 10}", "goal": "goal: {event: Order Completed, within: 7d}",
		"a test":       "{timeline: [{at: 0s, track: A}], expect: [{at: 0s, entered: true}]}",
		"model":        "{model: account, id: {trait: account_id}, where: {plan: trial}}",
		"schedule":     "schedule: {start: 2027-11-26, end: 2027-11-30, tz: Europe/Paris}",
		"enter_during": "enter_during: {hour: {gte: 9, lt: 21}, tz: {trait: timezone, else: UTC}}",
		"send_during":  "send_during: {hour: {gte: 9, lt: 21}, tz: {trait: timezone, else: UTC}}",
	}[what]
	if example == "" {
		return ""
	}
	return "write it as " + example
}

// audienceKey reads the key of an audience.
func (p *parser) audienceKey(n *parserNode, what string) membership.AudienceKey {
	key, ok := p.str(n, what)
	if !ok {
		return ""
	}
	if len(key) > KeyMax {
		p.report(n.Place, fmt.Sprintf("%s has %d bytes: the limit is %d", what, len(key), KeyMax), "")
		return ""
	}
	if strings.TrimLeft(key, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		p.report(n.Place, fmt.Sprintf("%s %q must consist of lower-case letters, digits and dashes", what, ClipWord(key)), parserKeyRemedy(key))
		return ""
	}
	return membership.AudienceKey(key)
}

// parserKeyRemedy proposes a legal key like the one given.
func parserKeyRemedy(key string) string {
	legal := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		case r >= 'A' && r <= 'Z':
			return r - 'A' + 'a'
		}
		return '-'
	}, key)
	legal = strings.Trim(legal, "-")
	if legal == "" {
		return ""
	}
	return fmt.Sprintf("write %q", legal)
}

// checkSize rejects a definition that is too large to store. The definition must have no errors, or it may be
// incomplete.
func (p *parser) checkSize(d *Definition) {
	const uncounted = `"ci":false,` // releases up to 0.7.0 did not store it
	text := string(d.Canonical())
	if size := len(text) - len(uncounted)*strings.Count(text, uncounted); size > DefinitionMax {
		p.oversized = true
		p.report(d.Place, fmt.Sprintf("the definition has %d bytes: the limit is %d", size, DefinitionMax), "shorten its lists or its tests")
	}
}
