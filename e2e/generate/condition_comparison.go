package generate

import (
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// plans returns texts of which some differ only in case, one sorts between upper and lower case, and some
// look like numbers.
func plans() []any {
	return []any{"free", "pro", "Pro", "trial", "ÉLAN", "élan", "_", "10", "010", "true"}
}

func compare(path string, op audience.Op, operand any) audience.Comparison {
	return audience.Comparison{Path: path, Operators: []audience.Operator{{Op: op, Operand: operand}}}
}

// whereComparison draws a condition on an event's value.
func (d *generator) whereComparison() audience.Comparison {
	if d.language == Whole && d.chance(5) {
		return d.versionComparison()
	}
	if d.language == Whole && d.chance(12) {
		return d.rowsComparison(false)
	}
	if d.language == Whole && d.chance(8) {
		return d.calendarComparison("seen", false)
	}
	switch d.IntN(11) {
	case 0, 1, 2:
		return d.textComparison(pick(d.Source, "plan", "plan", "traits.plan"))
	case 3, 4:
		return d.numberComparison(pick(d.Source, "price", "cart.total", "traits.age", "tags"))
	case 5:
		return d.listComparison("tags")
	case 6:
		return compare("flag", pick(d.Source, audience.OpEq, audience.OpNeq), d.chance(50))
	case 7:
		return d.contextWhere()
	case 8:
		return d.dateComparison(pick(d.Source, "seen", "traits.renewed", "context.seen"))
	}
	return compare(pick(d.Source, "plan", "price", "gone", "traits.plan", "context.page.path"), d.presence(), d.chance(50))
}

func (d *generator) contextWhere() audience.Comparison {
	return compare(pick(d.Source, "context.campaign.source", "context.device.type"), pick(d.Source, audience.OpEq, audience.OpNeq), pick(d.Source, "mail", "phone"))
}

// contextComparison draws a condition on the latest event's context.
func (d *generator) contextComparison() audience.Comparison {
	if d.chance(8) {
		return d.versionComparison()
	}
	if d.chance(12) {
		return d.rowsComparison(true)
	}
	if d.chance(10) {
		return d.calendarComparison("seen", true)
	}
	words := valueKind{
		operand: func() any { return pick[any](d.Source, "mail", "ad", "phone", "Phone", "/home") },
		parts:   []any{"m", "ho", "E", "/"}, patterns: []any{"^m", "(?i)^PH", "o.e$"},
	}
	switch d.IntN(6) {
	case 0:
		return d.numberComparison("battery")
	case 1:
		return d.dateComparison("seen")
	case 2:
		return d.listComparison("labels")
	}
	return d.comparison(pick(d.Source, "campaign.source", "device.type", "page.path", "sessionId"), words, textOps()...)
}

// expression draws a CEL expression over an event's fields.
func (d *generator) expression() string {
	return pick(d.Source,
		"properties.price >= 10", "properties.price == 10 || properties.plan == 'pro'", "properties.price * 2.0 < 100.0", "properties.price + 1 > 0",
		"!has(properties.price)", "properties.plan != 'pro'", "properties.plan == null", "properties.plan.startsWith('p')",
		"properties.sku.matches('^s[0-9]$')", "properties.cart.total > 9", "'new' in properties.tags", "properties.tags.exists(t, t == 1)",
		"size(properties) > 3", "properties.flag", "event == 'Left' && properties.flag", "has(context.device) && context.device.type == 'phone'", "traits.plan == 'pro'",
	)
}

// traitComparison draws a condition on a trait.
func (d *generator) traitComparison() audience.Comparison {
	if d.language == Whole && d.chance(8) {
		return d.versionComparison()
	}
	if d.language == Whole && d.chance(22) {
		return d.rowsComparison(true)
	}
	if d.language == Whole && d.chance(15) {
		return d.calendarComparison("renewed", true)
	}
	switch d.IntN(8) {
	case 0, 1:
		return d.textComparison(pick(d.Source, "plan", "address.city"))
	case 2:
		return d.numberComparison("age")
	case 3:
		return d.listComparison("tags")
	case 4, 5:
		return d.dateComparison("renewed")
	case 6:
		return compare("vip", pick(d.Source, audience.OpEq, audience.OpNeq), d.chance(50))
	}
	return compare(pick(d.Source, "plan", "age", "address", "address.city"), d.presence(), d.chance(50))
}

func (d *generator) presence() audience.Op {
	return pick(d.Source, audience.OpExists, audience.OpBlank)
}

func (d *generator) textComparison(path string) audience.Comparison {
	if d.chance(30) {
		return d.comparison(path, d.texts(), audience.OpEq)
	}
	c := d.comparison(path, d.texts(), textOps()...)
	if members, isList := c.Operators[0].Operand.([]any); isList && c.Operators[0].Op != audience.OpBetween && d.chance(20) {
		c.Operators[0].Operand = slices.Concat(members, []any{10.0})
	}
	return c
}

func (d *generator) numberComparison(path string) audience.Comparison {
	c := d.comparison(path, d.numbers(0.0, 9.5, 10.0, 100.0, -3.0), append(numericOps(), audience.OpExists)...)
	c.IgnoreCase = false
	if members, isList := c.Operators[0].Operand.([]any); isList && c.Operators[0].Op != audience.OpBetween && d.chance(20) {
		c.Operators[0].Operand = slices.Concat(members, []any{"10"})
	}
	return c
}

func (d *generator) listComparison(path string) audience.Comparison {
	tags := d.numbers("new", "NEW", "sale", 1.0)
	return d.comparison(path, tags, audience.OpIncludes, audience.OpIncludesAny, audience.OpIncludesAll, audience.OpIn, audience.OpNotIn, audience.OpNeq)
}

// dateComparison draws a condition on a date near the traffic's beginning.
func (d *generator) dateComparison(path string) audience.Comparison {
	if d.chance(60) {
		return d.comparison(path, valueKind{}, audience.OpWithinLast, audience.OpMoreThanAgo)
	}
	return d.comparison(path, valueKind{}, audience.OpBefore, audience.OpAfter)
}

// date draws an RFC 3339 instant near the traffic's beginning.
func (d *generator) date() string { return formatDate(d.Source, d.start) }

// anyDate draws a date in one of the formats that producers send: text, a day, Unix seconds or milliseconds.
// Some results are not dates.
func anyDate(s *Source, near int64) any {
	at := near + int64(s.IntN(int(4*hour))) - int64(hour)
	return pick[any](s, formatDate(s, near), formatDate(s, near), formatDate(s, near), time.UnixMilli(at).UTC().Format(time.DateOnly),
		at/1000, at, fmt.Sprint(at/1000), float64(at)/1000, time.UnixMilli(at).UTC().Format("2006-01-02 15:04"),
		[]any{formatDate(s, near), formatDate(s, near)}, "soon", 5, nil)
}

func formatDate(s *Source, near int64) string {
	t := time.UnixMilli(near + int64(s.IntN(int(4*hour))) - int64(hour)).UTC()
	switch s.IntN(4) {
	case 0:
		return t.In(time.FixedZone("", 2*60*60)).Format(time.RFC3339)
	case 1:
		return t.Truncate(time.Minute).Format(time.RFC3339)
	case 2:
		return time.UnixMilli(near - near%int64(second)).UTC().Format(time.RFC3339)
	}
	return t.Format("2006-01-02T15:04:05.000Z07:00")
}

// versions returns versions that sort differently as text. Some are equal.
func versions() []any {
	return []any{"1.9.3", "1.10.0", "v1.10", "1.10.0+7", "1.10.0-rc.2", "1.10.0-rc.10", "1.10.0-rc", "1.10.0-1", "1.9", "2", "02.0", "10.0.1", "1.10.0.0", "1.10.0.9", "1.10.0.10"}
}

// versionComparison draws a comparison of "build" as a version.
func (d *generator) versionComparison() audience.Comparison {
	c := audience.Comparison{Path: "build", Operators: d.operators(d.numbers(versions()...), append(numericOps(), audience.OpExists)...)}
	for i := range c.Operators {
		c.Operators[i].Version = true
	}
	return c
}

// addVersion adds "build" to some properties, contexts, traits and rows.
func (t *Traffic) addVersion(to map[string]any) {
	if t.chance(40) {
		to["build"] = pick(t.Source, append(versions(), 2, 1.9, "1.2.3.4.5", "1.10.", "1.10.0-", "latest", true, []any{"1.9", "x", "10"}, []any{}, nil)...)
	}
}
