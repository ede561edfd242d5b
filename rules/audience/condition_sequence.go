package audience

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Sequence is true once its steps have matched in order, until Lasts or its window ends.
type Sequence struct {
	Place
	Steps  []Step
	Within Window // Session, Lifetime, or Last: first to last step
	Lasts  Millis // 0: the window decides
}

// Step is one step of a sequence. Only the last step may be an absence.
type Step struct {
	Place
	As     string
	Match  Match
	Within Millis // since the previous step; 0 is unbounded
	Absent bool
	For    Millis
}

func sequenceKind() kind {
	return kind{
		words: []describedWord{{"sequence", "Steps that match in order, with other events allowed between them; the last step may be an absence."}},
		examples: []string{
			"{sequence: [{as: view, event: Product Viewed}, {event: Product Added, where: {id: {ref: view.id}}, within: 5m}, {absent: Order Completed, for: 15m}], within: lifetime, lasts: 1d}",
		},
		read: readSequence,
		schema: func(word string) schema {
			return schemaMapping("", schema{
				word:     schema{"type": "array", "items": schemaRef("step"), "minItems": 1, "maxItems": StepsMax},
				"within": schemaRef("window"), "lasts": schemaRef("duration"),
			}, word)
		},
	}
}

// stepNames are the names of the steps before the one being read.
type stepNames struct{ earlier []string }

func readSequence(p *parser, word parserField, m parserMapping) Condition {
	p.only(m, "a sequence", []string{"sequence", "within", "lasts"})
	c := &Sequence{Place: m.Place, Within: p.windowOf(m)}
	if c.Within.This != "" {
		p.report(m.get("within").Place, "a sequence cannot have a calendar window", "its within limits the time from the first step to the last: write session, lifetime or a duration")
	}
	c.Lasts = p.duration(m.get("lasts"), "lasts")
	names := &stepNames{}
	for _, item := range p.list(word.value, "sequence") {
		c.Steps = append(c.Steps, p.steps(item, names)...)
		if len(c.Steps) > StepsMax {
			p.report(item.Place, fmt.Sprintf("more than %d steps in one sequence", StepsMax), "")
			return nil
		}
	}
	p.checkAbsence(c)
	stepThenAbsence := len(c.Steps) == 2 && c.Steps[1].Absent
	oneEvent := len(c.Steps) == 1 || stepThenAbsence
	if oneEvent && c.Lasts > 0 { // no session bounds it
		p.defaultWindows = slices.DeleteFunc(p.defaultWindows, func(at Place) bool { return at == m.Place })
	}
	return c
}

// checkAbsence checks that an absence is the last step but not the first, and can complete.
func (p *parser) checkAbsence(c *Sequence) {
	for i, step := range c.Steps {
		switch {
		case !step.Absent:
		case i < len(c.Steps)-1:
			p.report(step.Place, "absent may only be the last step", "end the sequence here, or write an event")
		case i == 0:
			p.report(step.Place, "absent needs a step before it", "its time counts from the step before it")
		case c.Within.Last > 0 && step.For > 0 && c.Within.Last <= step.For:
			p.report(step.Place, fmt.Sprintf("the sequence's within, %s, must be longer than the absence, %s", c.Within.Last, step.For),
				"lengthen within, or shorten for")
		}
	}
}

// steps reads one step, as often as its count says, and adds its name to names.
func (p *parser) steps(n *parserNode, names *stepNames) []Step {
	s := Step{Place: n.Place}
	m, ok := p.mapping(n, "a step")
	if !ok {
		return []Step{s}
	}
	if m.get("absent") != nil {
		p.absentStep(&s, m, names)
		return []Step{s}
	}
	p.only(m, "a step", []string{"as", "event", "page", "screen", "type", "where", "within", "count", "absent", "for"})
	p.stepMatch(&s, m, names)
	s.Within = p.duration(m.get("within"), "within of a step")
	if m.get("for") != nil {
		p.report(m.get("for").Place, "for is only allowed on an absent step", "to limit the time since the previous step, use within:")
	}
	s.As = p.stepName(m.get("as"), names)
	copies := 1
	if count := m.get("count"); count != nil {
		copies = p.whole(count, "count of a step", 1, StepsMax)
		if s.As != "" || s.Within > 0 {
			p.report(count.Place, "a step with count cannot have as or within", "write the steps one by one, or put within beside the sequence")
		}
	}
	return slices.Repeat([]Step{s}, max(copies, 1))
}

// absentStep reads a step that asks for the absence of an event.
func (p *parser) absentStep(s *Step, m parserMapping, names *stepNames) {
	p.only(m, "an absent step", []string{"absent", "where", "for"})
	s.Absent = true
	s.Match = p.matchValue(m.get("absent"), "absent", m.get("where"), names)
	p.needs(m, "an absent step", "for")
	s.For = p.duration(m.get("for"), "for")
}

// stepMatch reads a step's event filter.
func (p *parser) stepMatch(s *Step, m parserMapping, names *stepNames) {
	found := m.eventFields()
	switch len(found) {
	case 0:
		p.report(m.Place, "the step names no event", "give it one of event, page, screen, type and absent")
	case 1:
		s.Match = p.match(found[0], m, names)
	default:
		p.report(found[1].Place, fmt.Sprintf("one step names two events: %q and %q", found[0].name, found[1].name), "write two steps")
	}
}

// stepName reads the name of a step.
func (p *parser) stepName(n *parserNode, names *stepNames) string {
	name, ok := p.str(n, "as")
	switch {
	case !ok:
		return ""
	case len(name) > KeyMax || strings.TrimLeft(name, parserNameLetters) != "":
		p.report(n.Place, fmt.Sprintf("step name %q must consist of letters, digits, dashes and underscores", ClipWord(name)), "")
		return ""
	case slices.Contains(names.earlier, name):
		p.report(n.Place, fmt.Sprintf("two steps are named %q", name), "give each its own name")
		return ""
	}
	names.earlier = append(names.earlier, name)
	return name
}

// Label names the steps and the window.
func (c *Sequence) Label() string {
	steps := mapped(c.Steps, func(s Step) string { return s.Label() })
	return "sequence " + strings.Join(steps, ", then ") + c.Within.label()
}

// Label names the step's event, or the absence.
func (s *Step) Label() string {
	text := s.Match.Label()
	if s.Absent {
		return "no " + text + " for " + s.For.String()
	}
	return text
}

// Needs returns how many steps there are.
func (c *Sequence) Needs() string { return strconv.Itoa(len(c.Steps)) + " steps" }

// Inner returns nil: a sequence is a leaf.
func (c *Sequence) Inner() []Condition { return nil }

// Events returns the steps.
func (c *Sequence) Events() []*Match {
	out := make([]*Match, len(c.Steps))
	for i := range c.Steps {
		out[i] = &c.Steps[i].Match
	}
	return out
}

func (c *Sequence) canonical(f canonicalForm) string {
	f.steps = map[string]int{}
	for i, s := range c.Steps {
		if s.As != "" {
			f.steps[s.As] = i
		}
	}
	steps := mapped(c.Steps, func(s Step) string { return s.canonical(f) })
	out := canonicalObject{{"sequence", canonicalArray(steps)}, {"within", c.Within.canonical()}}
	canonicalSet(&out, "lasts", c.Lasts)
	return out.text()
}

func (s *Step) canonical(f canonicalForm) string {
	if s.Absent {
		return canonicalObject{{"absent", f.match(&s.Match).text()}, {"for", canonicalText(s.For)}}.text()
	}
	out := f.match(&s.Match)
	canonicalSet(&out, "within", s.Within)
	if !f.identity {
		canonicalSet(&out, "as", s.As)
	}
	return out.text()
}

func (c *Sequence) lint(l *linter) analysis {
	t := analysis{ever: either(), noHistory: always(false), noSession: either()}
	for i := range c.Steps {
		s := &c.Steps[i]
		if possible := l.match(&s.Match); !possible && !s.Absent {
			t.ever.holds = false
		}
		c.lintDurations(l, i)
	}
	l.sequenced = l.sequenced || !l.negated
	if c.Lasts == 0 {
		l.noteSessionWindow(c.Place, c.Within)
		if c.Within.Session {
			t.noSession = always(false)
		}
	}
	return t
}

// lintDurations reports durations of a step that have no effect or cannot be met.
func (c *Sequence) lintDurations(l *linter, i int) {
	s := &c.Steps[i]
	switch {
	case i == 0 && s.Within > 0:
		l.report(s.Place, "within has no effect on the first step", "remove it; within beside sequence limits the whole sequence")
	case c.Within.Last > 0 && s.Within >= c.Within.Last:
		l.report(s.Place, fmt.Sprintf("within of this step, %s, is not shorter than that of the sequence, %s: it has no effect", s.Within, c.Within.Last), "remove it, or shorten it")
	case s.Absent && c.Within.Session && c.Lasts == 0 && s.For >= l.idle:
		l.report(s.Place, fmt.Sprintf("a session ends after %s without activity, before an absence of %s completes, unless other events keep it open", l.idle, s.For),
			"write lasts: beside the sequence, or within: lifetime")
	}
}
