package generate

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Language says which conditions are drawn.
type Language uint8

// The languages. FirstLight is groups, events, traits and the lifecycle;
// Whole is everything but changed. Half of Changing's leaves are that, because it needs traffic with many trait updates.
const (
	FirstLight Language = iota
	Whole
	Changing
)

func eventNames() []string {
	return []string{"Product Viewed", "Product Viewed", "Product Added", "Bought", "Left"}
}
func pageNames() []string { return []string{"Home", "Pricing"} }

// NoActivity names the events of this traffic that should not keep a session open.
func NoActivity() []string { return []string{"Heartbeat", "Tab *"} }

// condition draws a condition, nested up to a depth.
func (d *generator) condition(depth int) audience.Condition {
	if depth > 0 && d.chance(60) {
		return d.group(depth - 1)
	}
	return d.leaf(depth)
}

// generator draws the conditions of one set of audiences.
type generator struct {
	*Source
	language    Language
	start       int64                    // roughly when the traffic begins, in Unix milliseconds
	others      []membership.AudienceKey // the audiences that a condition may refer to
	scope       string                   // the entity that the audiences are for, which starts their keys
	sessionless bool                     // see [Audiences.Sessionless]
}

func (d *generator) members(depth int) []audience.Condition {
	out := make([]audience.Condition, 1+d.IntN(3))
	for i := range out {
		out[i] = d.condition(depth)
	}
	return out
}

func (d *generator) group(depth int) audience.Condition {
	switch d.IntN(7) {
	case 0, 1:
		return &audience.Group{Kind: audience.All, Of: d.members(depth)}
	case 2, 3:
		return &audience.Group{Kind: audience.Any, Of: d.members(depth)}
	case 4:
		return &audience.Group{Kind: audience.None, Of: d.members(depth)}
	case 5:
		return &audience.Not{Of: d.condition(depth)}
	}
	of := d.members(depth)
	return &audience.AtLeast{N: 1 + d.IntN(len(of)), Of: of}
}

func (d *generator) leaf(depth int) audience.Condition {
	if d.readsModel(30) {
		return d.namedRows(true)
	}
	if d.language == FirstLight {
		if d.chance(70) {
			return d.count()
		}
		return &audience.Trait{Comparison: d.traitComparison()}
	}
	if d.language == Changing && d.chance(50) {
		return d.changed()
	}
	if d.sessionless && d.chance(90) {
		return pick(d.Source, d.count, d.count, d.aggregate)()
	}
	if d.long && d.chance(35) {
		return d.LongSequence()
	}
	switch d.IntN(18) {
	case 0, 1, 2, 3:
		return d.count()
	case 4, 16, 17:
		return pick(d.Source, d.aggregate, d.sessionProperty, d.contextual)()
	case 5, 6:
		return &audience.Trait{Comparison: d.traitComparison()}
	case 7, 8:
		return d.aggregate()
	case 9, 10:
		return d.sequence()
	case 11:
		if d.scope == "" && d.chance(50) {
			return &audience.User{Known: d.chance(50)}
		}
		return d.sessionProperty()
	case 12:
		return d.contextual()
	case 13:
		if len(d.others) > 0 {
			return &audience.Membership{Audience: pick(d.Source, d.others...), NotMember: d.chance(30)}
		}
		return d.count()
	case 14:
		if depth > 0 {
			return &audience.Held{Of: d.condition(depth - 1), For: d.duration()}
		}
		return d.bucket()
	}
	if d.long && d.chance(90) { // the auditor would evaluate every hour of months
		return d.count()
	}
	return d.timeOfDay()
}

func (d *generator) contextual() audience.Condition {
	if d.readsModel(60) {
		return &audience.ContextProperty{Comparison: below("item.id", d.cell(true, true))}
	}
	return &audience.ContextProperty{Comparison: d.contextComparison()}
}

func (d *generator) bucket() audience.Condition {
	return &audience.Bucket{Percent: pick(d.Source, 50, 12.5, 33.335, 80, 100), Salt: pick(d.Source, "a", "b", "")}
}

func (d *generator) timeOfDay() audience.Condition {
	c := &audience.TimeOfDay{Zone: pick(d.Source, "", "Europe/London", "Asia/Kolkata", "America/New_York", "Australia/Lord_Howe")}
	if d.chance(30) {
		c.ZoneTrait = "timezone"
	}
	switch d.IntN(10) {
	case 0, 1, 2, 3:
		from := d.IntN(20)
		c.Hour = []audience.Operator{{Op: audience.OpGte, Operand: float64(from)}, {Op: audience.OpLt, Operand: float64(from + 1 + d.IntN(4))}}
	case 4, 5, 6:
		c.Hour = d.operators(d.counts(24), numericOps()...)
	}
	if len(c.Hour) == 0 || d.chance(20) {
		c.Weekdays = pick(d.Source, []string{"mon"}, []string{"tue"}, []string{"sun"}, []string{"sat", "sun"}, []string{"mon", "tue", "wed", "thu", "fri"})
	}
	return c
}

// match draws which events count.
func (d *generator) match() audience.Match {
	var m audience.Match
	switch d.IntN(10) {
	case 0:
		m = audience.Match{Call: audience.Page, Names: []string{pick(d.Source, pageNames()...)}}
	case 1:
		m = audience.Match{Call: audience.Screen, Names: []string{pick(d.Source, pageNames()...)}}
	case 2:
		m = audience.Match{Call: pick(d.Source, audience.Identify, audience.GroupCall, audience.Page, audience.Alias)}
	case 3:
		m = audience.Match{Call: audience.Track} // "*"
	case 4:
		names := slices.Concat(eventNames()[1:], []string{"Product *", "Heartbeat"})
		d.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		m = audience.Match{Call: audience.Track, Names: names[:2]}
	case 5:
		m = audience.Match{Call: audience.Track, Names: []string{pick(d.Source, "Product *", "Product *", "Tab *")}}
	default:
		m = audience.Match{Call: audience.Track, Names: []string{pick(d.Source, eventNames()...)}}
	}
	if d.readsModel(50) { // with few other conditions, so that the row decides
		m.Where = []audience.Comparison{d.throughID()}
		return m
	}
	for used := map[string]bool{}; d.chance(35) && len(used) < 3; {
		c := d.whereComparison()
		if !used[c.Path] {
			m.Where, used[c.Path] = append(m.Where, c), true
		}
	}
	if d.language == Whole && len(m.Where) == 0 && d.chance(10) {
		m.CEL = d.expression()
	}
	return m
}

func (d *generator) window() audience.Window {
	if d.sessionless {
		return pick(d.Source, audience.Window{Lifetime: true}, d.sliding(), d.sliding(), d.sliding(), d.sliding(), d.sliding())
	}
	if d.language == Whole && d.chance(15) {
		return audience.Window{This: d.period(), Zone: d.timeZone()}
	}
	switch d.IntN(6) {
	case 0:
		return audience.Window{Session: true}
	case 1:
		return audience.Window{Lifetime: true}
	case 2:
		return audience.Window{Session: true, Last: d.duration()}
	}
	return audience.Window{Last: d.duration()}
}

func (d *generator) sliding() audience.Window { return audience.Window{Last: d.duration()} }

func (d *generator) since() *audience.Match {
	if !d.chance(15) {
		return nil
	}
	m := d.match()
	return &m
}

func (d *generator) count() audience.Condition {
	return &audience.Count{Match: d.match(), Count: d.countOperators(), Within: d.window(), Since: d.since(), Per: d.per()}
}

func (d *generator) countOperators() []audience.Operator {
	switch d.IntN(5) {
	case 0:
		return []audience.Operator{{Op: audience.OpGte, Operand: 1.0}, {Op: audience.OpLt, Operand: 2 + float64(d.IntN(3))}}
	case 1, 2:
		return d.operators(d.counts(5), numericOps()...)
	case 3:
		if d.chance(40) {
			return d.operators(d.counts(10), audience.OpGte, audience.OpLt, audience.OpEq)
		}
	}
	return []audience.Operator{{Op: audience.OpGte, Operand: 1 + float64(d.IntN(3))}}
}

func (d *generator) aggregate() audience.Condition {
	c := &audience.Aggregate{
		Kind:  pick(d.Source, audience.Sum, audience.Avg, audience.Min, audience.Max, audience.Distinct, audience.First, audience.Last),
		Match: d.match(), Within: d.window(), Since: d.since(),
	}
	var compared audience.Comparison
	switch c.Kind {
	case audience.Distinct:
		compared = audience.Comparison{Path: pick(d.Source, "price", "sku", "plan", "tags", "context.device.type", "items.plan"), Operators: d.countOperators()}
	case audience.First, audience.Last:
		compared = d.firstOrLast()
	default:
		compared = audience.Comparison{Path: pick(d.Source, "price", "price", "cart.total", "traits.age", "items.price", "items.parts.price"), Operators: d.numeric()}
	}
	c.Property, c.Operators, c.IgnoreCase = compared.Path, compared.Operators, compared.IgnoreCase
	d.formula(c)
	d.groupAggregate(c)
	d.aggregateColumn(c)
	return c
}

// numeric draws the comparison of a sum or another number.
func (d *generator) numeric() []audience.Operator {
	numbers := d.numbers(0.0, 0.1, 9.5, 10.0, 100.0, 110.0, -3.0)
	return d.operators(numbers, append(numericOps(), audience.OpGte, audience.OpLt, audience.OpExists)...)
}

// firstOrLast draws the comparison of a first or last value.
func (d *generator) firstOrLast() audience.Comparison {
	switch d.IntN(8) {
	case 7:
		return d.versionComparison()
	case 6:
		return d.some("items", false, false, 1)
	case 0:
		return d.numberComparison(pick(d.Source, "price", "items.price"))
	case 1:
		return d.listComparison("tags")
	case 2:
		return d.comparison("seen", valueKind{}, audience.OpBefore, audience.OpAfter)
	}
	return d.textComparison("plan")
}

func (d *generator) sessionProperty() audience.Condition {
	var c audience.Comparison
	switch d.IntN(5) {
	case 0, 1:
		c = d.comparison(pick(d.Source, "events", "pages", "number"), d.counts(5), append(numericOps(), audience.OpExists)...)
		c.IgnoreCase = false
	case 2:
		c = d.comparison("duration", d.durations(), append(numericOps(), audience.OpExists)...)
		c.IgnoreCase = false
	case 3:
		c = d.comparison(pick(d.Source, "idle", "age"), d.idles(), append(numericOps(), audience.OpExists)...)
		c.IgnoreCase = false
	default:
		words := valueKind{
			operand: func() any { return pick[any](d.Source, "mail", "/home", "phone", "/p", "u0-desk-1", "Ad", 7.0) },
			parts:   []any{"m", "/", "ho", "E", "-1"}, patterns: []any{"^/", "a.l", "(?i)PHONE"},
		}
		c = d.comparison(pick(d.Source, "campaign.source", "campaign.medium", "campaign.name", "campaign.term", "campaign.content",
			"entry.page", "entry.referrer", "device.type", "id"), words, textOps()...)
	}
	return &audience.SessionProperty{Comparison: c}
}

func (d *generator) idles() valueKind {
	return valueKind{operand: func() any { return pick(d.Source, second, 30*second, minute, 10*minute) }}
}

// formula replaces the path of some aggregates with a formula. On some events each formula
// fails, or gives text, a list, null or a non-finite number.
func (d *generator) formula(c *audience.Aggregate) {
	if !d.chance(20) {
		return
	}
	c.Property, c.Formula = "", pick(d.Source,
		"properties.price * properties.cart.total", "event == 'Left' ? -properties.price : properties.price", "double(properties.price) * 1.1",
		"100.0 / properties.price", "size(properties)", "has(properties.flag) ? 10 : -3", "properties.plan", "properties.price",
		"properties.tags.map(t, t == 1 ? 9.5 : 0.1)", "[properties.price, 1.0 / properties.price]", "properties.sku",
		"properties.price + 14.07 - 14.07 == properties.price ? properties.price * 0.07 : -1.0",
	)
}
