package generate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// Kinds lists the kinds of condition, window, operator and lifecycle that a
// definition uses, a word each, with repetitions.
func Kinds(d *audience.Definition) []string {
	out := lifecycleKinds(d)
	conditionKinds(d.When, func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) })
	return out
}

func lifecycleKinds(d *audience.Definition) []string {
	out := []string{map[audience.Status]string{audience.Active: "active", audience.Paused: "paused", audience.Shadow: "shadow"}[d.Status]}
	for word, used := range map[string]bool{
		"everyone": d.Everyone, "hold_for": d.HoldFor > 0, "linger": d.Linger > 0, "cooldown": d.Cooldown > 0,
		"on_session_end exit": d.OnSessionEnd == audience.ExitOnSessionEnd,
		"backfill":            d.Backfill > 0,
	} {
		if used {
			out = append(out, word)
		}
	}
	if d.MaxEntries != nil {
		out = append(out, "max_entries "+[]string{"session", "day", "lifetime", "within"}[d.MaxEntries.Per])
	}
	return out
}

func conditionKinds(c audience.Condition, add func(format string, args ...any)) {
	switch c := c.(type) {
	case *audience.Group:
		add([]string{"all", "any", "none"}[c.Kind])
	case *audience.Not:
		add("not")
	case *audience.AtLeast:
		add("at_least")
	case *audience.Count:
		add([]string{"event", "page", "screen", "type", "type", "type"}[c.Match.Call])
		matchKinds(&c.Match, add)
		operatorKinds("count", c.Count, add)
		windowKinds(c.Within, c.Since, add)
	case *audience.Aggregate:
		add(string(c.Kind))
		if c.Formula != "" {
			add("formula")
		}
		matchKinds(&c.Match, add)
		operatorKinds(aggregateClass(c.Kind), c.Operators, add)
		windowKinds(c.Within, c.Since, add)
	case *audience.Sequence:
		sequenceKinds(c, add)
	case *audience.Trait:
		add("trait")
		comparisonKinds("trait", &c.Comparison, add)
	case *audience.Changed:
		add("changed")
	case *audience.SessionProperty:
		add("session: %s", c.Path)
		comparisonKinds("session", &c.Comparison, add)
	case *audience.ContextProperty:
		add("context")
		comparisonKinds("context", &c.Comparison, add)
	case *audience.Membership:
		add(map[bool]string{false: "audience", true: "audience not_member"}[c.NotMember])
	case *audience.Held:
		add("held")
	case *audience.TimeOfDay:
		add("time")
		timeKinds(c, add)
	case *audience.Bucket:
		add("bucket")
	case *audience.User:
		add("user %s", c.Needs())
	}
	perKinds(c, add)
	for _, member := range children(c) {
		conditionKinds(member, add)
	}
}

func aggregateClass(kind audience.AggregateKind) string {
	switch kind {
	case audience.Distinct:
		return "distinct"
	case audience.First, audience.Last:
		return "edge"
	}
	return "numeric"
}

func timeKinds(c *audience.TimeOfDay, add func(string, ...any)) {
	operatorKinds("hour", c.Hour, add)
	if len(c.Weekdays) > 0 {
		add("weekday")
	}
	if c.Zone != "" {
		add("tz %s", c.Zone)
	}
	if c.ZoneTrait != "" {
		add("time in the user's zone")
	}
}

func sequenceKinds(c *audience.Sequence, add func(string, ...any)) {
	add("sequence")
	add("steps %d", len(c.Steps))
	switch {
	case c.Within.Lifetime:
		add("sequence within lifetime")
	case c.Within.Session:
		add("sequence within session")
	default:
		add("sequence within duration")
	}
	if c.Lasts > 0 {
		add("lasts")
	}
	for i := range c.Steps {
		s := &c.Steps[i]
		if s.Within > 0 {
			add("step within")
		}
		if s.Absent {
			add("absent")
		}
		matchKinds(&s.Match, add)
	}
}

func matchKinds(m *audience.Match, add func(string, ...any)) {
	if len(m.Names) == 0 && m.Call == audience.Track {
		add("any event")
	}
	if slices.ContainsFunc(m.Names, func(name string) bool { return strings.HasSuffix(name, "*") }) {
		add("names by their beginning")
	}
	if m.CEL != "" {
		add("where CEL")
	}
	for i := range m.Where {
		comparisonKinds("where", &m.Where[i], add)
	}
}

func comparisonKinds(place string, c *audience.Comparison, add func(string, ...any)) {
	operatorKinds(place, c.Operators, add)
	if strings.HasPrefix(c.Path, "items.") {
		add("%s through a list", place)
	}
	if c.IgnoreCase {
		add("ci")
	}
}

func operatorKinds(place string, ops []audience.Operator, add func(string, ...any)) {
	for _, op := range ops {
		if op.Ref != "" {
			add("ref %s", op.Op)
			continue
		}
		add("%s %s", place, op.Op)
		modifierKinds(place, op, add)
	}
}

func modifierKinds(place string, op audience.Operator, add func(string, ...any)) {
	if rows, isSome := op.Operand.(*audience.Rows); isSome {
		if rows.Count != nil {
			add("some with count")
		}
		for i := range rows.Where {
			comparisonKinds("row", &rows.Where[i], add)
		}
	}
	if op.Version {
		add("%s version", place)
	}
	if op.Yearly {
		add("calendar")
		add("%s yearly", place)
	} else if op.Zone != (audience.TimeZone{}) {
		add("calendar")
	}
	if op.Yearly && op.Zone.Trait != "" {
		add("yearly in the user's zone")
	}
}

func windowKinds(w audience.Window, since *audience.Match, add func(string, ...any)) {
	switch {
	case w.This != "":
		add("calendar")
		add("within this %s", w.This)
		if w.Zone.Trait != "" {
			add("window in the user's zone")
		}
	case w.Lifetime:
		add("within lifetime")
	case w.Session && w.Last > 0:
		add("within session and duration")
	case w.Session:
		add("within session")
	default:
		add("within duration")
	}
	if since != nil {
		add("since")
	}
}
