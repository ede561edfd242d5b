package migrate

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// document is a definition of evaluation 1 in today's language.
type document struct {
	*audience.Definition
	stateful map[uint64]audience.Condition // by their old IDs
	findings []Finding
	oldIDs   []uint64 // in the order of [audience.Walk]
}

// rewrite converts a stored definition.
func rewrite(name string, stored []byte) (*document, error) {
	var doc object
	if err := json.Unmarshal(stored, &doc); err != nil {
		return nil, err
	}
	d := &document{stateful: map[uint64]audience.Condition{}}
	d.condition(asObject(doc["when"]))
	parsed, err := rules.Parse(name, []byte(text(doc)))
	if err != nil {
		return nil, err
	}
	d.Definition = parsed[0]
	ids := d.oldIDs
	audience.Walk(d.When, func(c audience.Condition) {
		switch c.(type) {
		case *audience.Count, *audience.Aggregate, *audience.Sequence, *audience.Held:
			d.stateful[ids[0]], ids = c, ids[1:]
		}
	})
	return d, nil
}

func (d *document) note(kind Kind, code, format string, args ...any) {
	d.findings = append(d.findings, Finding{Kind: kind, Code: code, Message: fmt.Sprintf(format, args...)})
}

// condition rewrites c in place. It neither adds nor removes a condition that has state.
func (d *document) condition(c object) {
	members := slices.Concat(asList(c["all"]), asList(c["any"]), asList(c["none"]), asList(asObject(c["at_least"])["of"]))
	for _, member := range members {
		d.condition(asObject(member))
	}
	switch {
	case len(members) > 0, c["time"] != nil, c["bucket"] != nil, c["audience"] != nil, c == nil:
	case c["not"] != nil:
		d.condition(asObject(c["not"]))
	case c["trait"] != nil:
		d.comparison(c["trait"], c)
	case c["context"] != nil:
		d.context(c)
	case c["session"] != nil:
		d.session(c)
	default:
		d.oldIDs = append(d.oldIDs, oldID(c))
		d.statefulCondition(c)
	}
}

func (d *document) statefulCondition(c object) {
	switch {
	case c["held"] != nil:
		d.condition(asObject(c["held"]))
	case c["sequence"] != nil:
		d.sequence(c)
	case c["of"] != nil:
		d.aggregate(c)
	default:
		if n, ok := asObject(c["count"])["eq"].(float64); ok && n > 0 {
			d.note(Rewritten, "exact_count", "count: %v meant exactly %[1]v and is stored as count: {eq: %[1]v}", n)
		}
		d.match(c)
	}
	d.match(asObject(c["since"]))
}

func (d *document) context(c object) {
	d.comparison(c["context"], c)
	if c["exists"] == false && c["in"] == nil {
		// Today every context condition is false before the user's first event.
		inner := maps.Clone(c)
		delete(inner, "ci")
		if len(inner) == 2 {
			d.note(Rewritten, "missing_context", "context %v with exists: false becomes not: {exists: true}, which also holds before the first event", c["context"])
			clear(c)
			inner["exists"], c["not"] = true, inner
		}
	}
}

func (d *document) session(c object) {
	switch c["session"] {
	case "duration":
		c["session"] = "age"
		d.note(Rewritten, "session_age", "session: duration becomes session: age; duration now ends at the last activity")
	case "idle", "events", "pages", "number":
	default:
		d.comparison(c["session"], c)
	}
}

func (d *document) aggregate(c object) {
	d.match(asObject(c["of"]))
	for _, kind := range []string{"sum", "avg", "min", "max", "distinct", "first", "last"} {
		path := c[kind]
		switch {
		case path == nil:
		case kind == "first" || kind == "last":
			d.comparison(path, c)
		case kind == "distinct":
			d.note(Differs, "distinct_values", `distinct %v: "1" and 1 are now one value, and the members of a list count one by one`, path)
		default:
			d.note(Differs, "numeric_text", `%s %v: numeric text such as "120" and the members of a list now count; sums and averages are rounded to 15 digits`, kind, path)
			if kind != "sum" {
				d.negations(path, c)
			}
		}
	}
}

func (d *document) sequence(c object) {
	for _, step := range asList(c["sequence"]) {
		d.match(asObject(step))
		if absent := asObject(asObject(step)["absent"]); absent != nil {
			d.match(absent)
			d.note(Differs, "absence", "a sequence that ends in absent now becomes false again when the event arrives later")
		}
	}
}

func (d *document) match(m object) {
	where := asObject(m["where"])
	for _, path := range slices.Sorted(maps.Keys(where)) {
		d.comparison(path, asObject(where[path]))
	}
	for _, word := range []string{"event", "page", "screen"} {
		d.names(m, asList(m[word]))
	}
}

// names keeps a trailing * literal. The language has no escape for it, so an
// expression compares the name. That is impossible beside a where mapping.
func (d *document) names(m object, names []any) {
	var quoted []string
	literal := false
	for i := range names {
		name, _ := names[i].(string)
		quoted = append(quoted, strconv.Quote(name))
		if !strings.HasSuffix(name, "*") {
			continue
		}
		literal = true
		if asObject(m["where"]) == nil {
			d.note(Rewritten, "literal_star", "%q is now a prefix pattern, so where also compares the name", name)
			continue
		}
		names[i] = name + "*"
		d.note(Rewritten, "literal_star", "%q is now a prefix pattern and becomes %q", name, names[i])
		d.note(Differs, "longer_names", "%q also matches longer names that begin with %q", names[i], name)
	}
	if !literal || asObject(m["where"]) != nil {
		return
	}
	exact := "event in [" + strings.Join(quoted, ", ") + "]"
	if expression, ok := m["where"].(string); ok {
		exact += " && (" + expression + "\n)" // the expression may end in a comment
	}
	m["where"] = exact
}

// comparison rewrites the operators of one value and names those that match more today.
func (d *document) comparison(path any, c object) {
	if bounds := asList(c["between"]); len(bounds) == 2 && numericText(bounds[0]) != numericText(bounds[1]) && c["gte"] == nil && c["lte"] == nil {
		c["gte"], c["lte"] = bounds[0], bounds[1]
		delete(c, "between")
		d.note(Rewritten, "mixed_bounds", "%v: between becomes gte and lte, because only one bound is numeric", path)
	}
	for _, op := range slices.Sorted(maps.Keys(c)) {
		if code, how := difference(op, c[op]); code != "" {
			d.note(Differs, code, "%v %s %s: %s", path, op, clip(text(c[op])), how)
		}
		if asObject(c[op])["ref"] != nil && (op != "eq" || len(c) > 1) {
			d.note(Lost, "reference_values", "%v %s %s: the compared value was not stored, so a half-finished match continues from a stand-in and may end differently", path, op, text(c[op]))
		}
	}
	if name, _ := path.(string); strings.Contains(name, ".") && c["session"] == nil {
		d.note(Differs, "dotted_names", "a path with dots now also finds a member whose own name has those dots")
	}
	d.note(Differs, "lists", "a comparison now matches a list if one of its members matches")
	d.negations(path, c)
}

// negations keeps neq, not_in and not_contains false for a missing value.
func (d *document) negations(path any, c object) {
	hasNegation := c["neq"] != nil || c["not_in"] != nil || c["not_contains"] != nil
	if !hasNegation || c["exists"] == true {
		return
	}
	if c["exists"] == false {
		c["in"] = []any{}
		d.note(Rewritten, "missing_value", "%v: a negation with exists: false was never true and gets in: []", path)
		return
	}
	c["exists"] = true
	d.note(Rewritten, "missing_value", "%v: neq, not_in and not_contains now match a missing value, so exists: true is added", path)
}

// difference explains how an operator's result can differ, if it can.
func difference(op string, operand any) (code, how string) {
	values := asList(operand)
	if values == nil {
		values = []any{operand}
	}
	typed := slices.ContainsFunc(values, func(v any) bool {
		s, isText := v.(string)
		return !isText || numericText(s) || s == "true" || s == "false"
	})
	switch op {
	case "eq", "neq", "in", "not_in", "gt", "gte", "lt", "lte", "between":
		if asObject(operand) != nil {
			return "references", `"1" now equals 1, numeric text is ordered as numbers, and a negation holds if the earlier value is missing`
		}
		if typed {
			return "numeric_text", `text that spells a number or a boolean, such as "120" or "true", now compares as that value`
		}
	case "includes", "includes_any", "includes_all":
		return "single_values", `a single value now counts as a list of one, and "1" equals 1`
	case "contains", "not_contains", "starts_with", "ends_with", "matches":
		return "text_operators", "numbers and booleans are now compared by their text"
	case "before", "after", "within_last", "more_than_ago":
		return "dates", "more date formats and Unix times now match; in where, ages count from the event's time"
	}
	return "", ""
}

func numericText(v any) bool {
	s, _ := v.(string)
	_, ok := audience.ParseNumber(s)
	return ok
}

func clip(s string) string {
	const runesMax = 60
	if runes := []rune(s); len(runes) > runesMax {
		return string(runes[:runesMax]) + "..."
	}
	return s
}
