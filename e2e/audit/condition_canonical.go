package audit

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// canonical returns the same text for equivalent conditions: it omits source positions and sorts unordered
// parts. SPEC.md, "When definitions change", lists the differences that do not matter.
func canonical(c audience.Condition) string {
	switch c := c.(type) {
	case *audience.Group:
		return canonicalGroup(c)
	case *audience.Not:
		return opposite(canonical(c.Of))
	case *audience.AtLeast:
		return text("at_least", c.N, canonicalAll(c.Of))
	case *audience.Count:
		return text("count", canonicalMatch(&c.Match, nil), canonicalOperators(c.Count, nil), c.Within, optional(c.Since), canonicalGroups(c.Per))
	case *audience.Aggregate:
		return text("aggregate", c.Kind, c.Property, c.Formula, canonicalMatch(&c.Match, nil), canonicalOperators(c.Operators, nil), c.Within, optional(c.Since), c.IgnoreCase, canonicalGroups(c.Per))
	case *audience.Sequence:
		return canonicalSequence(c)
	case *audience.Trait:
		return text("trait", canonicalComparison(&c.Comparison, nil))
	case *audience.Changed:
		return text("changed", canonicalChange(c), c.Within)
	case *audience.SessionProperty:
		return text("session", canonicalComparison(&c.Comparison, nil))
	case *audience.ContextProperty:
		return text("context", canonicalComparison(&c.Comparison, nil))
	case *audience.AttributeRef:
		return text("attribute", canonicalComparison(&c.Comparison, nil))
	case *audience.Formula:
		return canonicalValue(&c.Value)
	case *audience.ModelRows:
		return text("model", c.Model, digest(canonicalValue(c.ID)), canonicalRows(&audience.Rows{Where: c.Where}), c.Columns, c.FromPages)
	case *audience.Membership:
		return text("audience", c.Audience, c.NotMember)
	case *audience.Held:
		return text("held", canonical(c.Of), c.For)
	case *audience.TimeOfDay:
		days := slices.Clone(c.Weekdays)
		slices.Sort(days)
		return text("time", canonicalOperators(c.Hour, nil), slices.Compact(days), cmp.Or(c.Zone, "UTC"), c.ZoneTrait)
	case *audience.User:
		return text("user", c.Known)
	case *audience.Bucket:
		return text("bucket", math.Round(c.Percent*100), c.Salt)
	}
	panic(fmt.Sprintf("audit: unknown condition %T", c))
}

func canonicalValue(v *audience.Value) string {
	if v.Of != nil {
		return text("value", canonical(v.Of), v.Keep)
	}
	with := make(map[string]string)
	for _, named := range v.Named() {
		with[named.Name] = canonicalValue(named.Value)
	}
	return text("formula", v.Formula, with)
}

// canonicalGroup drops duplicate members and unwraps a group of one.
func canonicalGroup(c *audience.Group) string {
	members := slices.Compact(canonicalAll(c.Of))
	switch {
	case len(members) > 1:
		return text("group", c.Kind, members)
	case c.Kind == audience.None:
		return opposite(members[0])
	}
	return members[0]
}

// notPrefix starts the canonical form of a negated condition.
const notPrefix = "not "

func opposite(meaning string) string {
	if inner, denied := strings.CutPrefix(meaning, notPrefix); denied {
		return inner
	}
	return notPrefix + meaning
}

// canonicalSequence refers to steps by number instead of by name.
func canonicalSequence(c *audience.Sequence) string {
	names := make(map[string]int)
	steps := make([]string, len(c.Steps))
	for i := range c.Steps {
		s := &c.Steps[i]
		steps[i] = text(canonicalMatch(&s.Match, names), s.Within, s.Absent, s.For)
		if s.As != "" {
			names[s.As] = i
		}
	}
	return text("sequence", steps, c.Within, c.Lasts)
}

func text(parts ...any) string {
	b, err := json.Marshal(parts)
	if err != nil {
		panic(fmt.Sprintf("audit: %v cannot be written: %v", parts, err))
	}
	return string(b)
}

// digest stands for a deeply nested form, whose length would double with each further level of quoting.
func digest(form string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(form))) }

func canonicalAll(cs []audience.Condition) []string {
	out := make([]string, len(cs))
	for i, c := range cs {
		out[i] = canonical(c)
	}
	slices.Sort(out)
	return out
}

func optional(m *audience.Match) string {
	if m == nil {
		return ""
	}
	return canonicalMatch(m, nil)
}

func canonicalMatch(m *audience.Match, steps map[string]int) string {
	where := make([]string, len(m.Where))
	for i := range m.Where {
		where[i] = canonicalComparison(&m.Where[i], steps)
	}
	slices.Sort(where)
	return text("match", m.Call, canonicalNames(m.Names), where, m.CEL)
}

// canonicalNames drops the names that a pattern in the list covers.
func canonicalNames(names []string) []string {
	var out []string
	for _, name := range names {
		if !slices.ContainsFunc(names, func(p string) bool {
			return p != name && strings.HasSuffix(p, "*") && strings.HasPrefix(name, strings.TrimSuffix(p, "*"))
		}) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func canonicalComparison(c *audience.Comparison, steps map[string]int) string {
	return text(c.Path, canonicalOperators(c.Operators, steps), c.IgnoreCase)
}

func canonicalOperators(ops []audience.Operator, steps map[string]int) []string {
	out := make([]string, len(ops))
	for i, op := range ops {
		name, path, _ := strings.Cut(op.Ref, ".")
		out[i] = text(canonicalOperator(op.Op, members(op.Operand)), canonicalOperand(op), steps[name], path, canonicalModifiers(op))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// canonicalOperator replaces a list operator by its scalar form if the list has one distinct value. It also
// maps includes to eq, and includes_any to in.
func canonicalOperator(op audience.Op, values []any) audience.Op {
	one := len(values) > 0 && !slices.ContainsFunc(values, func(v any) bool { return text(v) != text(values[0]) })
	switch op {
	case audience.OpIncludes:
		return audience.OpEq
	case audience.OpIn, audience.OpIncludesAny:
		if one {
			return audience.OpEq
		}
		return audience.OpIn
	case audience.OpNotIn:
		if one {
			return audience.OpNeq
		}
	case audience.OpIncludesAll:
		if one {
			return audience.OpEq
		}
	}
	return op
}

// canonicalOperand sorts a list, unwraps a list of one value, and converts an instant to UTC.
func canonicalOperand(op audience.Operator) any {
	if rows, isSome := op.Operand.(*audience.Rows); isSome {
		return canonicalRows(rows)
	}
	switch op.Op {
	case audience.OpIn, audience.OpNotIn, audience.OpIncludesAny, audience.OpIncludesAll:
		var values []string
		for _, v := range members(op.Operand) {
			values = append(values, text(v))
		}
		slices.Sort(values)
		if values = slices.Compact(values); len(values) == 1 {
			return members(op.Operand)[0]
		}
		return values
	case audience.OpBefore, audience.OpAfter:
		if t, isDate := date(op.Operand); isDate {
			return t.UTC().Format(time.RFC3339Nano)
		}
	}
	return op.Operand
}
