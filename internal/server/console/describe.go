package console

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules/audience"
)

// Line is one line of a rule's description, which continues "Users who". A line belongs to the nearest
// preceding line of lesser depth.
type Line struct {
	Depth int    `json:"depth"`
	Join  string `json:"join,omitempty"` // "and" or "or": its link to the preceding line of the same depth
	Text  string `json:"text"`
}

// describeRule describes an audience's rule in lines.
func describeRule(d *audience.Definition) []Line {
	if c, ok := d.When.(*audience.Trait); ok && c.Path == listdef.Trait(d.Audience) {
		return []Line{{Text: "are on the uploaded list"}}
	}
	lines := describeCondition(d.When, 0, "")
	for i := range lines {
		lines[i].Text = schedule.ZoneInScope(lines[i].Text, d.Scope)
	}
	return lines
}

// summarizeRule describes an audience's rule in one sentence.
func summarizeRule(d *audience.Definition) string {
	subject := "Users who "
	if d.Scope != "" {
		subject = "All " + d.Scope + " entities that "
	}
	lines := describeRule(d)
	if len(lines) > 1 && len(linesUnderFirst(lines)) == len(lines)-1 {
		return subject + lines[0].Text + ": " + joinLines(lines[1:])
	}
	return subject + joinLines(lines)
}

// joinLines writes lines as running text. Parentheses replace their indentation, to show where a group ends.
func joinLines(lines []Line) string {
	var b strings.Builder
	for len(lines) > 0 {
		line, inner := lines[0], linesUnderFirst(lines)
		if line.Join != "" {
			b.WriteString(" " + line.Join + " ")
		} else if b.Len() > 0 {
			b.WriteString(", ")
		}
		b.WriteString(line.Text)
		if len(inner) > 0 {
			b.WriteString(" (" + joinLines(inner) + ")")
		}
		lines = lines[1+len(inner):]
	}
	return b.String()
}

// linesUnderFirst returns the lines that belong to the first one.
func linesUnderFirst(lines []Line) []Line {
	end := 1
	for end < len(lines) && lines[end].Depth > lines[0].Depth {
		end++
	}
	return lines[1:end]
}

func describeCondition(c audience.Condition, depth int, join string) []Line {
	if text := describeIdiom(c); text != "" {
		return []Line{{depth, join, text}}
	}
	head := func(text string, between string, of ...audience.Condition) []Line {
		out := []Line{{depth, join, text}}
		return append(out, describeChildren(of, depth+1, "", between)...)
	}
	switch c := c.(type) {
	case *audience.Group:
		switch {
		case c.Kind == audience.None:
			return head("match none of these conditions", "or", c.Of...)
		case c.Kind == audience.All && depth == 0:
			return describeChildren(c.Of, depth, join, "and")
		case c.Kind == audience.All:
			return head("match all of these conditions", "and", c.Of...)
		default:
			return head("match any of these conditions", "or", c.Of...)
		}
	case *audience.Not:
		return head("do not match this condition", "", c.Of)
	case *audience.AtLeast:
		return head(fmt.Sprintf("match at least %d of these conditions", c.N), "or", c.Of...)
	case *audience.Held:
		return head("have matched this condition continuously for "+describeDuration(c.For), "", c.Of)
	case *audience.Formula:
		out := []Line{{depth, join, "satisfy the " + c.Label()}}
		for _, named := range c.Named() {
			out = append(out, Line{depth + 1, "", named.Name + " is " + describeValue(named.Value)})
		}
		return out
	case *audience.Sequence:
		out := []Line{{depth, join, "completed this sequence" + describeWindow(c.Within) + describeLasts(c.Lasts)}}
		for i := range c.Steps {
			out = append(out, Line{depth + 1, map[bool]string{true: "then"}[i > 0], describeStep(&c.Steps[i])})
		}
		return out
	default:
		return []Line{{depth, join, describeLeaf(c)}}
	}
}

func describeChildren(of []audience.Condition, depth int, first, between string) []Line {
	var out []Line
	for i, c := range of {
		join := first
		if i > 0 {
			join = between
		}
		out = append(out, describeCondition(c, depth, join)...)
	}
	return out
}

func describeChange(c *audience.Changed) string {
	side := func(word string, operators []audience.Operator) string {
		if o := operators[0]; len(operators) == 1 && o.Op == audience.OpExists && o.Operand == true {
			return ""
		}
		return " " + word + " a value that " + describeOperators(operators)
	}
	return "had their trait " + c.Path + " change" + side("from", c.From.Operators) + side("to", c.To.Operators) + " within " + describeDuration(c.Within)
}

func describeLeaf(c audience.Condition) string {
	switch c := c.(type) {
	case *audience.Count:
		times, none := describeCount(c.Count)
		return describeAction(&c.Match, none) + times + describeFilter(&c.Match) + describePer(c.Per) + describeWindow(c.Within) + describeSince(c.Since)
	case *audience.Aggregate:
		return "have " + describeAggregate(c) + describeWindow(c.Within) + describeSince(c.Since) + " that " + describeOperators(c.Operators) + describePer(c.Per)
	case *audience.Trait:
		return "have a trait " + c.Path + " that " + describeOperators(c.Operators)
	case *audience.Changed:
		return describeChange(c)
	case *audience.AttributeRef:
		return "have an attribute " + c.Path + " that " + describeOperators(c.Operators)
	case *audience.SessionProperty:
		return "have a session property " + c.Path + " that " + describeOperators(c.Operators)
	case *audience.ContextProperty:
		return "have a latest context field " + c.Path + " that " + describeOperators(c.Operators)
	case *audience.Membership:
		return map[bool]string{true: "are not in ", false: "are in "}[c.NotMember] + string(c.Audience)
	case *audience.User:
		return map[bool]string{true: "are known users", false: "are anonymous visitors"}[c.Known]
	case *audience.ModelRows:
		return describeModelRows(c)
	case *audience.Bucket:
		return "are in a " + strconv.FormatFloat(c.Percent, 'f', -1, 64) + "% random sample"
	case *audience.TimeOfDay:
		return "are now within the hours " + schedule.DescribeHours(c)
	default: // a new kind, which TestEveryKindInWords reports
		return strings.TrimSpace("match the condition " + c.Label() + " " + c.Needs())
	}
}

// describeAction describes an event as something that a user did or did not do.
func describeAction(m *audience.Match, not bool) string {
	verb := map[audience.CallType]struct{ do, did, whatever string }{
		audience.Track:     {"perform", "performed", "any event"},
		audience.Page:      {"view the page", "viewed the page", "*"},
		audience.Screen:    {"view the screen", "viewed the screen", "*"},
		audience.Identify:  {"send an identify call", "sent an identify call", ""},
		audience.GroupCall: {"send a group call", "sent a group call", ""},
		audience.Alias:     {"send an alias call", "sent an alias call", ""},
	}[m.Call]
	names := cmp.Or(strings.Join(m.Names, " or "), verb.whatever)
	if not {
		verb.did = "did not " + verb.do
	}
	if names == "*" && m.Call != audience.Track {
		return strings.Replace(verb.did, " the ", " any ", 1)
	}
	return strings.TrimSpace(verb.did + " " + names)
}

func describeFilter(m *audience.Match) string {
	text := ""
	for i := range m.Where {
		join := " and "
		if i == 0 {
			join = " where "
		}
		text += join + m.Where[i].Path + " " + describeOperators(m.Where[i].Operators)
	}
	if m.CEL != "" {
		text += " where " + m.CEL
	}
	return text
}

// describeEvents names events as a noun, to follow "in" or "since the last".
func describeEvents(m *audience.Match) string {
	if len(m.Names) == 0 {
		return m.Label()
	}
	return strings.Join(m.Names, " or ") + describeFilter(m)
}

func describeStep(s *audience.Step) string {
	text := describeEvents(&s.Match)
	if s.Absent {
		return "no " + text + " for " + describeDuration(s.For)
	}
	if s.Within > 0 {
		text += " within " + describeDuration(s.Within)
	}
	return text
}

func describeAggregate(c *audience.Aggregate) string {
	words := map[audience.AggregateKind]string{
		audience.Sum: "a sum of %s", audience.Avg: "an average %s", audience.Min: "a minimum %s", audience.Max: "a maximum %s",
		audience.Distinct: "a distinct count of %s", audience.First: "a first %s", audience.Last: "a last %s",
	}
	source := c.Source()
	if c.Kind == audience.Distinct && source == "context.actor" {
		source = "users"
	}
	return fmt.Sprintf(words[c.Kind], source) + " in " + describeEvents(&c.Match)
}

// describeCount describes a count's comparisons. None is true if they require a count of 0.
func describeCount(ops []audience.Operator) (text string, none bool) {
	if len(ops) != 1 {
		if len(ops) == 0 {
			return "", false
		}
		return " a number of times that " + describeOperators(ops), false
	}
	n := describeOperand(ops[0].Operand)
	switch op := ops[0].Op; {
	case op == audience.OpGte && n == "1", op == audience.OpGt && n == "0":
		return "", false
	case op == audience.OpEq && n == "0", op == audience.OpLt && n == "1", op == audience.OpLte && n == "0":
		return "", true
	case op == audience.OpGte:
		return " " + n + " times or more", false
	case op == audience.OpEq:
		return " exactly " + n + " times", false
	case op == audience.OpLte:
		return " at most " + n + " times", false
	default:
		return " a number of times that " + describeOperators(ops), false
	}
}

func describeWindow(w audience.Window) string {
	switch {
	case w.This != "":
		return " in this calendar " + string(w.This) + describeZone(w.Zone)
	case w.Lifetime:
		return " at any time"
	case w.Session && w.Last > 0:
		return " in this session, within " + describeDuration(w.Last)
	case w.Session:
		return " in this session"
	default:
		return " within " + describeDuration(w.Last)
	}
}

func describeSince(m *audience.Match) string {
	if m == nil {
		return ""
	}
	return " since the last " + describeEvents(m)
}

func describeLasts(d audience.Millis) string {
	if d == 0 {
		return ""
	}
	return " (valid for " + describeDuration(d) + ")"
}

// describePer says in how many groups a count or an aggregate must hold; per may be nil.
func describePer(per *audience.Per) string {
	if per == nil {
		return ""
	}
	n, plural := "one", ""
	if per.Groups > 1 {
		n, plural = "each of at least "+strconv.Itoa(per.Groups), "s"
	}
	if per.Calendar == "" {
		return " for " + n + " value" + plural + " of " + per.Path
	}
	return " in " + n + " calendar " + string(per.Calendar) + plural + describeZone(per.Zone)
}
