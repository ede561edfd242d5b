package audience

import (
	"fmt"
	"math"

	"github.com/usher-audiences/usher/rules/membership"
)

// MeasurementsMax bounds the audiences of an installation that have a holdout or a goal.
const MeasurementsMax = 200

// Holdout keeps a random share of the users who enter an audience out of it, as a control group.
type Holdout struct {
	Percent float64
	Salt    string // another one starts a new measurement with a new split
	// NewEntriesOnly enrolls users only at an entry that a trigger sends. Other members are in neither group.
	NewEntriesOnly bool
}

// Share returns how many of the [BucketShares] parts are held out; 0 for a nil holdout.
func (h *Holdout) Share() int {
	if h == nil {
		return 0
	}
	return int(math.Round(h.Percent * (BucketShares / 100)))
}

// Goal says which event is a conversion, and for how long after a user's enrollment.
type Goal struct {
	Match  Match
	Within Millis
	Sum    string // the path of the revenue; empty for none, and with a formula

	// Formula is a CEL expression for the revenue, in place of Sum. It is located as an [Aggregate]'s is.
	Formula                string
	FormulaAt, FormulaText Place
}

// Revenue returns the sum over the goal's events, or nil if the goal has none.
func (g *Goal) Revenue() *Aggregate {
	if g.Sum == "" && g.Formula == "" {
		return nil
	}
	return &Aggregate{
		Place: g.Match.Place, Kind: Sum, Match: g.Match, Within: Window{Lifetime: true},
		Property: g.Sum, Formula: g.Formula, FormulaAt: g.FormulaAt, FormulaText: g.FormulaText,
	}
}

// Measured reports whether the audience enrolls its users in a measurement.
func (d *Definition) Measured() bool { return d.Holdout != nil || d.Goal != nil }

// Measurement returns the identity of the audience's measurement, or "" if it has none.
// An edit continues the measurement exactly if it keeps this text.
func (d *Definition) Measurement() string {
	if !d.Measured() {
		return ""
	}
	out := canonicalObject{{"audience", canonicalText(string(d.Audience))}}
	canonicalSet(&out, "scope", d.Scope)
	d.canonicalMeasurement(&out, canonicalForm{identity: true})
	return out.text()
}

func (d *Definition) canonicalMeasurement(out *canonicalObject, f canonicalForm) {
	if h := d.Holdout; h != nil {
		members := canonicalObject{{"percent", canonicalText(h.Percent)}}
		canonicalSet(&members, "salt", h.Salt)
		canonicalSet(&members, "new_entries_only", h.NewEntriesOnly)
		out.set("holdout", members.text())
	}
	if g := d.Goal; g != nil {
		members := f.match(&g.Match)
		members.set("within", canonicalText(g.Within))
		if revenue := g.Revenue(); revenue != nil {
			members.set("sum", revenue.canonicalSource())
		}
		out.set("goal", members.text())
	}
}

// condition returns a condition over the goal's events, for checks that walk conditions.
func (g *Goal) condition() Condition {
	if revenue := g.Revenue(); revenue != nil {
		return revenue
	}
	return &Count{Place: g.Match.Place, Match: g.Match, Within: Window{Lifetime: true}}
}

func (p *parser) holdout(n *parserNode) *Holdout {
	m, ok := p.mappingOf(n, "holdout", "percent", "salt", "new_entries_only")
	if !ok || !p.needs(m, "holdout", "percent") {
		return nil
	}
	percent := m.get("percent")
	h := &Holdout{Percent: percent.number}
	switch {
	case !p.is(percent, parserNumber, "percent", "a number"):
	case h.Percent < 0.01 || h.Percent > 99.99:
		p.report(percent.Place, "percent must be from 0.01 to 99.99, got "+percent.text, "10 holds out one user in ten; to hold out nobody, remove holdout")
	case float64(h.Share())/(BucketShares/100) != h.Percent:
		p.report(percent.Place, "percent has at most two decimals, got "+percent.text, "")
	}
	h.Salt, _ = p.str(m.get("salt"), "salt")
	h.NewEntriesOnly = p.boolean(m.get("new_entries_only"), "new_entries_only")
	return h
}

func (p *parser) goal(n *parserNode) *Goal {
	m, ok := p.mappingOf(n, "goal", append(eventWords(), "where", "within", "sum")...)
	if !ok {
		return nil
	}
	words := m.eventFields()
	if len(words) != 1 {
		p.report(n.Place, "goal needs one of event, page, screen and type", parserExample("goal"))
		return nil
	}
	g := &Goal{Match: p.match(words[0], m, nil)}
	p.needs(m, "goal", "within")
	g.Within = p.duration(m.get("within"), "within")
	if sum := m.get("sum"); sum != nil {
		revenue := &Aggregate{Kind: Sum}
		p.aggregated(revenue, sum)
		g.Sum, g.Formula = revenue.Property, revenue.Formula
		g.FormulaAt, g.FormulaText = revenue.FormulaAt, revenue.FormulaText
	}
	return g
}

// measurement lints an audience's holdout and goal.
func (l *linter) measurement(d *Definition) {
	if g := d.Goal; g != nil {
		l.match(&g.Match)
		if _, arithmetic := arithmeticPath(g.Sum); arithmetic || g.Formula != "" {
			l.source(g.Revenue())
		} else if g.Sum != "" {
			l.path(g.Match.Place, g.Sum)
		}
	}
	switch {
	case d.Measured() && d.Status == Shadow:
		l.note(d.Place, fmt.Sprintf("audience %q enrolls nobody while it is a shadow: its measurement starts when it becomes active", d.Audience), "")
	case d.Holdout != nil && d.Goal == nil:
		l.report(d.Place, fmt.Sprintf("audience %q has a holdout but no goal, so usher lift reports only the sizes of its groups", d.Audience),
			"add one now, as in goal: {event: Order Completed, within: 7d}; adding it later starts a new measurement")
	case d.Holdout != nil && d.Holdout.Percent < 1:
		l.note(d.Place, fmt.Sprintf("audience %q holds out %v%%, fewer than one user in a hundred", d.Audience, d.Holdout.Percent), "for one in ten, write percent: 10")
	}
}

// measurements refuses more than [MeasurementsMax] measured audiences.
func (c *checkedSet) measurements() {
	n := 0
	for _, d := range c.order {
		if !d.Measured() {
			continue
		}
		n++
		if n > MeasurementsMax {
			c.report(d.Place, fmt.Sprintf("more than %d audiences have a holdout or a goal", MeasurementsMax), "remove both from finished campaigns")
			return
		}
	}
}

// TestConversion is the result that a test expects for its user at an instant, after its messages.
type TestConversion struct {
	Place
	At        Millis
	Key       membership.UserKey // whose result; empty for the test's user
	Converted bool
	Revenue   *float64 // nil if it is not checked
}

func (p *parser) expectedConversion(n *parserNode) TestConversion {
	m, _ := p.mapping(n, "a line of expect")
	p.only(m, "a line with converted", []string{"at", "key", "converted", "revenue"})
	c := TestConversion{Place: n.Place, Key: p.expectedKey(m), Converted: p.boolean(m.get("converted"), "converted")}
	p.needs(m, "a line of expect", "at")
	c.At, _ = p.span(m.get("at"), "at")
	if revenue := m.get("revenue"); p.is(revenue, parserNumber, "revenue", "a number") {
		c.Revenue = &revenue.number
	}
	return c
}

// checkMeasuredTests refuses tests of a holdout or a goal that the definition does not have.
func (p *parser) checkMeasuredTests(d *Definition) {
	for i := range d.Tests {
		t := &d.Tests[i]
		if t.HeldOut && d.Holdout == nil {
			p.report(t.Place, "the test says held_out, but the definition has no holdout", parserExample("holdout"))
		}
		if len(t.Conversions) > 0 && d.Goal == nil {
			p.report(t.Conversions[0].Place, "the test expects converted, but the definition has no goal", parserExample("goal"))
		}
	}
}

func canonicalConversion(c TestConversion) any {
	out := map[string]any{"at": c.At, "converted": c.Converted}
	if c.Revenue != nil {
		out["revenue"] = *c.Revenue
	}
	return withKey(out, c.Key)
}

func schemaHoldout() schema {
	return schemaMapping("", schema{
		"percent":          schema{"type": "number", "minimum": 0.01, "maximum": 99.99},
		"salt":             schemaRef("text"),
		"new_entries_only": schema{"type": "boolean", "description": "true enrolls users only at an entry that a trigger sends."},
	}, "percent")
}

func schemaGoal() schema {
	properties := schemaEvents(schema{"where": schemaRef("where"), "within": schemaRef("duration"), "sum": schemaAggregated()})
	return schemaOne(schemaMapping("", properties, "within"), eventWords())
}
