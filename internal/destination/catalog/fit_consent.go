package catalog

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// consentCheck looks for opt-outs that the rules of a destination or a channel would miss.
type consentCheck struct {
	subject     string // such as "destination crm"
	definitions control.Definitions
	warned      map[string]bool // by trait
	found       audience.Diagnostics
}

func newConsentCheck(subject string, definitions control.Definitions) *consentCheck {
	return &consentCheck{subject: subject, definitions: definitions, warned: map[string]bool{}}
}

// checkConsents checks a destination's audiences and its require.
func (f *fitter) checkConsents() {
	c := newConsentCheck("destination "+f.cfg.Name, f.definitions)
	c.checkTraits("require", f.cfg.Require)
	for _, d := range f.audiences {
		c.checkTraits("its audience", d.Audience)
	}
	// A campaign's audience may serve several channels, each of which checks its own consent.
	var admitted []audience.Condition
	if f.cfg.Channel == "" && f.cfg.Audience != usher.AllAudiences && f.audiences[0].Scope == "" {
		admitted = append(admitted, &audience.Membership{Audience: f.cfg.Audience})
	}
	if f.cfg.Require != "" {
		admitted = append(admitted, &audience.Membership{Audience: f.cfg.Require})
	}
	c.checkAdmitted(&audience.Group{Kind: audience.All, Of: admitted}, "")
	f.fit.IfComplete = c.found
}

// exclusionWarnings checks the audience that a channel excludes.
func exclusionWarnings(channel, consent string, exclude usher.AudienceKey, all control.Definitions) audience.Diagnostics {
	c := newConsentCheck("channel "+channel, all)
	c.checkTraits("exclude", exclude)
	c.checkAdmitted(&audience.Membership{Audience: exclude, NotMember: true}, consent)
	return c.found
}

// NotStopped names the triggers that seem to depend on a consent, but do not read an address's opt-out of it.
func NotStopped(consent string, destinations []control.Resource, channels []rules.Channel, all control.Definitions) (names []string) {
	readsConsent := func(key usher.AudienceKey) bool {
		traits := newConsentCheck("", all).traitsOf(&audience.Membership{Audience: key})
		return slices.ContainsFunc(traits, func(t *audience.Comparison) bool { return t.Path == consent })
	}
	for _, stored := range destinations {
		cfg, err := Parse(stored.Name, stored.Spec)
		if err != nil || cfg.Mode != preset.Trigger { // an invalid one sends nothing
			continue
		}
		if slices.ContainsFunc(channels, func(c rules.Channel) bool { return c.Name == cfg.Channel && c.Consent == consent }) {
			continue
		}
		// Without a channel, require stands for a permission, however it is computed.
		if (cfg.Channel == "" && cfg.Require != "") || readsConsent(cfg.Require) || readsConsent(cfg.Audience) {
			names = append(names, cfg.Name)
		}
	}
	return names
}

// warnf warns once of each trait.
func (c *consentCheck) warnf(trait, remedy, format string, args ...any) {
	if !c.warned[trait] {
		c.warned[trait] = true
		c.found = append(c.found, audience.Diagnostic{Message: c.subject + ": " + fmt.Sprintf(format, args...), Remedy: remedy})
	}
}

// traitsOf returns a rule's comparisons of users' traits, with those of the audiences that it refers to.
func (c *consentCheck) traitsOf(rule audience.Condition) (traits []*audience.Comparison) {
	seen := map[usher.AudienceKey]bool{}
	var visit func(audience.Condition)
	visit = func(condition audience.Condition) {
		for _, read := range audience.TraitsRead(condition) {
			if !strings.HasPrefix(read.Path, listdef.Trait("")) {
				traits = append(traits, &read.Comparison)
			}
		}
		if other, ok := condition.(*audience.Membership); ok {
			if d := c.definitions[other.Audience]; d != nil && d.Scope == "" && !seen[d.Audience] {
				seen[d.Audience] = true
				audience.Walk(d.When, visit)
			}
		}
	}
	audience.Walk(rule, visit)
	return traits
}

func (c *consentCheck) declaration(trait string) *audience.Definition {
	return c.definitions[audience.JoinKey(audience.KindConsent, trait)]
}

// checkTraits warns of the permissions in an audience that are not declared, or not with the values that it uses.
func (c *consentCheck) checkTraits(role string, key usher.AudienceKey) {
	for _, trait := range c.traitsOf(&audience.Membership{Audience: key}) {
		name, values := trait.Path, comparedValues(trait)
		if d := c.declaration(name); d != nil {
			c.checkDeclaredValues(role, rules.ConsentOf(d), trait)
		} else if looksLikePermission(trait, values) || (role == "require" && slices.ContainsFunc(values, isBoolean)) {
			c.warnf(name, declarationRemedy(name, values),
				"%s reads the trait %s, which is not declared as a consent: a page cannot withdraw it, and can set it if it is missing", role, name)
		}
	}
}

func (c *consentCheck) checkDeclaredValues(role string, consent rules.Consent, trait *audience.Comparison) {
	if trait.IgnoreCase {
		return
	}
	for _, value := range comparedValues(trait) {
		if words, _ := answerOf(value); words != nil && !consent.Grants(value) && !consent.Withdraws(value) {
			c.warnf(consent.Name, "in its declaration, write "+words.declared(consent.Name),
				"%s compares the consent %s with %s, which neither grants nor withdraws it: a page cannot opt out with such a value", role, consent.Name, spell(value))
		}
	}
}

// comparedValues returns the operands that a condition tests for equality.
func comparedValues(trait *audience.Comparison) (values []any) {
	for _, op := range trait.Operators {
		values = append(values, operandsOf(op)...)
	}
	return values
}

func operandsOf(op audience.Operator) []any {
	switch op.Op {
	case audience.OpEq, audience.OpNeq:
		return []any{op.Operand}
	case audience.OpIn, audience.OpNotIn:
		values, _ := op.Operand.([]any)
		return values
	}
	return nil
}

func isBoolean(value any) bool {
	_, boolean := value.(bool)
	return boolean
}

// answers are two texts with which a trait says yes and no.
type answers struct{ yes, no string }

// answerOf returns the pair that a text is one of, or nil. telling says that only a permission has such a value.
func answerOf(value any) (words *answers, telling bool) {
	text, _ := value.(string)
	for _, pair := range []struct {
		answers
		telling bool
	}{
		{answers{"subscribed", "unsubscribed"}, true}, {answers{"opted_in", "opted_out"}, true},
		{answers{"granted", "denied"}, false}, {answers{"yes", "no"}, false},
	} {
		if strings.EqualFold(text, pair.yes) {
			return &answers{text, pair.no}, pair.telling
		}
		if strings.EqualFold(text, pair.no) {
			return &answers{pair.yes, text}, pair.telling
		}
	}
	return nil, false
}

// declared returns the keys that would declare the answers for a trait.
func (a *answers) declared(trait string) string {
	if a.yesOrNo() && control.NamesRefusal(trait) {
		return fmt.Sprintf("withdrawn: %q and granted: [%q, null]", a.yes, a.no)
	}
	return fmt.Sprintf("withdrawn: %q and granted: %q", a.no, a.yes)
}

func (a *answers) yesOrNo() bool { return strings.EqualFold(a.yes, "yes") }

// looksLikePermission guesses from a trait's name, and from the values that a condition compares it with.
func looksLikePermission(trait *audience.Comparison, values []any) bool {
	named := control.NamesPermission(trait.Path)
	for _, value := range values {
		words, telling := answerOf(value)
		yesOrNo := words != nil || rules.Grants(value) || rules.Withdraws(value)
		if telling || (named && yesOrNo) {
			return true
		}
	}
	testsPresence := slices.ContainsFunc(trait.Operators, func(op audience.Operator) bool { return op.Op.TestsPresence() })
	return testsPresence && control.NamesRefusal(trait.Path)
}

func declarationRemedy(trait string, values []any) string {
	if strings.Contains(trait, ".") || len(values) == 0 {
		return "if it is a permission, record it in a top-level trait with fixed values, and declare that with consent: NAME"
	}
	const explicit = "resubscribe: explicit"
	remedy := "if it is a permission, include the document consent: " + trait
	for _, value := range values {
		if words, _ := answerOf(value); words != nil {
			return remedy + ", with " + words.declared(trait) + ", and " + explicit
		}
	}
	if control.NamesRefusal(trait) {
		return remedy + ", with withdrawn: true and granted: [false, null], and " + explicit
	}
	return remedy + ", with " + explicit
}

func spell(value any) string {
	text, _ := json.Marshal(value) // a scalar always encodes
	return audience.ClipWord(string(text))
}

// checkAdmitted warns if a rule that reads a consent can hold both after a grant and after a withdrawal. One that
// holds only after a withdrawal is meant to: it keeps a vendor's suppression list, say. A channel checks its own
// consent, which is named by checked.
func (c *consentCheck) checkAdmitted(rule audience.Condition, checked string) {
	done := map[string]bool{checked: true}
	for _, trait := range c.traitsOf(rule) {
		d := c.declaration(trait.Path)
		if d == nil || done[trait.Path] {
			continue
		}
		done[trait.Path] = true
		consent := rules.ConsentOf(d)
		admits := func(value any) bool {
			s := supposition{definitions: c.definitions, trait: consent.Name, value: value, known: map[usher.AudienceKey]possible{}}
			return s.of(rule).holds
		}
		if i := slices.IndexFunc(consent.Withdrawn, admits); i >= 0 && slices.ContainsFunc(consent.Granted, admits) {
			c.warnf(consent.Name, "admit only the values that grant it, on every branch of the rule",
				"its rules read the consent %s, but can admit a user who has withdrawn it with %s", consent.Name, spell(consent.Withdrawn[i]))
		}
	}
}

// possible are the results that a condition can have.
type possible struct{ holds, fails bool }

func (p possible) negatedIf(negated bool) possible {
	if negated {
		return possible{p.fails, p.holds}
	}
	return p
}

// supposition evaluates rules for a user of whom only one trait is known.
type supposition struct {
	definitions control.Definitions
	trait       string
	value       any
	known       map[usher.AudienceKey]possible
}

func (s *supposition) of(condition audience.Condition) possible {
	switch c := condition.(type) {
	case *audience.Trait:
		if c.Path == s.trait {
			return s.compare(&c.Comparison)
		}
	case *audience.Changed:
		if c.Path == s.trait {
			return s.changed(c)
		}
	case *audience.Membership:
		return s.ofAudience(c.Audience).negatedIf(c.NotMember)
	case *audience.Not:
		return s.of(c.Of).negatedIf(true)
	case *audience.AtLeast:
		return s.atLeast(c.N, c.Of)
	case *audience.Group:
		if c.Kind == audience.All {
			return s.atLeast(len(c.Of), c.Of)
		}
		return s.atLeast(1, c.Of).negatedIf(c.Kind == audience.None)
	case *audience.Held:
		return possible{holds: s.of(c.Of).holds, fails: true}
	}
	return possible{true, true}
}

func (s *supposition) ofAudience(key usher.AudienceKey) possible {
	if _, seen := s.known[key]; !seen {
		s.known[key] = possible{true, true} // for a missing audience, and within a cycle
		if d := s.definitions[key]; d != nil {
			s.known[key] = s.of(d.When)
		}
	}
	return s.known[key]
}

func (s *supposition) atLeast(n int, of []audience.Condition) possible {
	holds, fails := 0, 0
	for _, c := range of {
		p := s.of(c)
		if p.holds {
			holds++
		}
		if p.fails {
			fails++
		}
	}
	return possible{holds >= n, fails > len(of)-n}
}

// changed takes a value that from names for one that the trait has left.
func (s *supposition) changed(c *audience.Changed) possible {
	left := len(comparedValues(&c.From)) > 0 && !s.compare(&c.From).fails
	return possible{holds: s.compare(&c.To).holds && !left, fails: true}
}

// compare evaluates the tests for equality and presence. For any other it allows neither result, so that no
// warning rests on a guess.
func (s *supposition) compare(trait *audience.Comparison) possible {
	holds := true
	for _, op := range trait.Operators {
		operands := operandsOf(op)
		switch {
		case op.Op == audience.OpExists:
			holds = holds && op.Operand == any(s.value != nil)
		case op.Op == audience.OpBlank:
			holds = holds && op.Operand == any(rules.Blank(s.value))
		case operands == nil || trait.IgnoreCase || op.Version:
			return possible{}
		default:
			equal := rules.Consent{ConsentValues: audience.ConsentValues{Granted: operands}}.Grants(s.value)
			holds = holds && equal == (op.Op == audience.OpEq || op.Op == audience.OpIn)
		}
	}
	return possible{holds, !holds}
}
