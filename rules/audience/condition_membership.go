package audience

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/membership"
)

// Membership refers to another audience.
type Membership struct {
	Place
	Audience  membership.AudienceKey
	NotMember bool
}

func membershipKind() kind {
	return kind{
		words:    []describedWord{{"audience", "Membership of another audience."}},
		examples: []string{"{audience: buyers, is: not_member}"},
		read:     readMembership,
		schema: func(word string) schema {
			return schemaMapping("", schema{word: schemaRef("key"), "is": schemaWord([]string{"member", "not_member"})}, word)
		},
	}
}

func readMembership(p *parser, word parserField, m parserMapping) Condition {
	p.only(m, "an audience condition", []string{"audience", "is"})
	c := &Membership{Place: m.Place, Audience: p.audienceKey(word.value, "audience")}
	is, _ := p.word(m.get("is"), "value of is", "member", "not_member")
	c.NotMember = is == "not_member"
	return c
}

// References returns the memberships that the condition refers to, in source order.
func References(c Condition) []*Membership {
	var found []*Membership
	Walk(c, func(c Condition) {
		if m, ok := c.(*Membership); ok {
			found = append(found, m)
		}
	})
	return found
}

// Followed returns the audience that a definition with follow: true follows: the first whose membership its
// condition requires. It is empty for any other definition.
func (d *Definition) Followed() membership.AudienceKey {
	if !d.Follow {
		return ""
	}
	return firstRequired(d.When)
}

func firstRequired(c Condition) membership.AudienceKey {
	if m, ok := c.(*Membership); ok && !m.NotMember {
		return m.Audience
	}
	if group, ok := c.(*Group); ok && group.Kind == All {
		for _, inner := range group.Of {
			if key := firstRequired(inner); key != "" {
				return key
			}
		}
	}
	return ""
}

// Label names the other audience.
func (c *Membership) Label() string { return "audience " + string(c.Audience) }

// Needs returns "member", even for not_member, which evaluators treat as a negated membership.
func (c *Membership) Needs() string { return "member" }

// Inner returns nil: a reference is a leaf.
func (c *Membership) Inner() []Condition { return nil }

// Events returns nil: the other audience selects the events.
func (c *Membership) Events() []*Match { return nil }

func (c *Membership) canonical(canonicalForm) string {
	is := "member"
	if c.NotMember {
		is = "not_member"
	}
	return canonicalObject{{"audience", canonicalText(string(c.Audience))}, {"is", canonicalText(is)}}.text()
}

func (c *Membership) lint(l *linter) analysis {
	t := analysis{ever: either(), noHistory: either(), noSession: either()}
	d := l.byKey[c.Audience]
	switch {
	case d == nil: // defined elsewhere; assume that it says everyone: true if it needs to
		t.noHistory = always(false)
	case d.Status == Paused:
		l.report(c.Place, fmt.Sprintf("audience %q is paused: it has no members", c.Audience), "resume it, or remove the reference")
		t = analysis{ever: always(false), noHistory: always(false), noSession: always(false)}
	default:
		of := l.analyzeReferenced(d)
		t.ever.holds = of.ever.holds
		t.noHistory.holds = of.noHistory.holds
		t.noSession.holds = of.noSession.holds
		if !of.ever.holds {
			l.report(c.Place, fmt.Sprintf("audience %q never has members", c.Audience), "fix that audience, or remove the reference")
		}
	}
	if c.NotMember {
		return t.opposite()
	}
	return t
}
