package audience

import (
	"fmt"
	"slices"
	"strings"
)

// CallType is a Segment-spec call.
type CallType uint8

// The call types.
const (
	Track CallType = iota
	Page
	Screen
	Identify
	GroupCall
	Alias
)

// CallTypes returns the words of the call types, in the order of [CallType].
func CallTypes() []string { return []string{"track", "page", "screen", "identify", "group", "alias"} }

// eventWords are the keys that say which events are meant.
func eventWords() []string { return []string{"event", "page", "screen", "type"} }

// eventFields returns the entries of m whose keys are among eventWords.
func (m parserMapping) eventFields() []parserField {
	return slices.DeleteFunc(slices.Clone(m.fields), func(f parserField) bool { return !slices.Contains(eventWords(), f.name) })
}

// Match selects events: those of one call type, with one of the names (any
// name when Names is empty), whose values satisfy every member of Where and,
// when it is not empty, the CEL expression. A name that ends in * is a
// pattern, see [NamePrefix].
type Match struct {
	Place
	Call  CallType
	Names []string
	Where []Comparison
	CEL   string
	CELAt Place // where the expression was written
	// CELText is the position of the expression's first character, if the source has it verbatim with its
	// lines aligned.
	CELText Place
}

// NamePrefix returns the prefix of a name pattern: "Product *" matches the names that start with "Product ".
// A name that does not end in * is not a pattern.
func NamePrefix(name string) (prefix string, pattern bool) { return strings.CutSuffix(name, "*") }

// match reads the event filter of a keyword and the where beside it.
func (p *parser) match(word parserField, m parserMapping, steps *stepNames) Match {
	match := Match{Place: m.Place, Call: Track}
	switch word.name {
	case "page":
		match.Call = Page
	case "screen":
		match.Call = Screen
	case "type":
		match.Call = CallType(p.choice(word.value, "type", CallTypes()...))
	}
	if word.name != "type" {
		match.Names = p.names(word.value, word.name)
	}
	p.where(m.get("where"), &match, steps)
	return match
}

// matchValue reads the value of of:, since: or absent:. That is an event name, a list of names, "*", or a
// mapping with an event, page, screen or type. A where beside it belongs to the filter.
func (p *parser) matchValue(n *parserNode, what string, where *parserNode, steps *stepNames) Match {
	if n.kind != parserMap {
		match := Match{Place: n.Place, Call: Track, Names: p.names(n, what)}
		p.where(where, &match, steps)
		return match
	}
	m, _ := p.mappingOf(n, what, append(eventWords(), "where")...)
	found := m.eventFields()
	if len(found) != 1 {
		p.report(n.Place, what+" needs one of event, page, screen and type", "")
		return Match{}
	}
	if where != nil && m.get("where") != nil {
		p.report(where.Place, fmt.Sprintf("where appears both beside %s and inside it", what), "keep one")
	}
	match := p.match(found[0], m, steps)
	p.where(where, &match, steps)
	return match
}

// names reads one name, a list of them, or "*" for any.
func (p *parser) names(n *parserNode, what string) []string {
	if n.kind == parserString && n.text == "*" {
		return nil
	}
	if n.kind != parserList {
		if name, ok := p.str(n, what); ok {
			return []string{name}
		}
		return nil
	}
	var names []string
	seen := make(map[string]bool, len(n.items))
	for _, item := range p.list(n, what) {
		name, ok := p.str(item, "a name in "+what)
		switch {
		case !ok:
		case name == "*":
			p.report(item.Place, "\"*\" matches any name and cannot be in a list", "write "+what+": \"*\"")
		case !seen[name]:
			seen[name] = true
			names = append(names, name)
		}
	}
	return names
}

// where reads the conditions on an event's values into match. n may be nil.
func (p *parser) where(n *parserNode, match *Match, steps *stepNames) {
	if n != nil && n.kind == parserString {
		match.CEL, _ = p.str(n, "where")
		match.CELAt, match.CELText = n.Place, p.verbatim(n)
		if match.CEL != "" && strings.TrimSpace(match.CEL) == "" {
			p.report(n.Place, "where is blank", "write a CEL expression, or a mapping of properties")
		} else if match.CEL != "" {
			p.expressions = append(p.expressions, *match)
		}
		return
	}
	match.Where = append(match.Where, p.comparisons(n, "where", operandScope{value: operandAny, steps: steps, event: true})...)
}

// comparisons reads the fields of where or some.
func (p *parser) comparisons(n *parserNode, what string, scope operandScope) (all []Comparison) {
	m, _ := p.mapping(n, what)
	for _, f := range m.fields {
		p.checkPath(f.Place, f.name, "a path in "+what)
		scope.what = ClipWord(f.name)
		c := p.comparisonOf(f.value, scope)
		c.Place, c.Path = f.Place, f.name
		all = append(all, c)
	}
	return all
}

// path reads a path to a property or trait.
func (p *parser) path(n *parserNode, what string) string {
	path, ok := p.str(n, what)
	if ok {
		p.checkPath(n.Place, path, what)
	}
	return path
}

// checkPath reports a path with an empty part.
func (p *parser) checkPath(at Place, path, what string) {
	switch {
	case len(path) > PathMax:
		p.report(at, fmt.Sprintf("%s has %d bytes: the limit is %d", what, len(path), PathMax), "")
	case path == "" || strings.Contains("."+path+".", ".."):
		p.report(at, fmt.Sprintf("%s %q has an empty part", what, ClipWord(path)), "a path is names joined by single dots")
	}
}

// since reads the event after which occurrences count.
func (p *parser) since(m parserMapping) *Match {
	n := m.get("since")
	if n == nil {
		return nil
	}
	match := p.matchValue(n, "since", nil, nil)
	return &match
}

// parserArticle returns the word with its article.
func parserArticle(word string) string {
	if strings.IndexByte("aeiou", word[0]) >= 0 {
		return "an " + word
	}
	return "a " + word
}

// Label describes the event filter for explanations.
func (m *Match) Label() string {
	var b strings.Builder
	b.WriteString([...]string{"event", "page", "screen", "identify", "group", "alias"}[m.Call])
	if len(m.Names) > 0 {
		b.WriteString(" " + strings.Join(m.Names, " or "))
	}
	for i := range m.Where {
		join := " and "
		if i == 0 {
			join = " where "
		}
		b.WriteString(join + m.Where[i].Path + " " + operatorsText(m.Where[i].Operators))
	}
	if m.CEL != "" {
		b.WriteString(" where " + m.CEL)
	}
	return b.String()
}

func sinceLabel(m *Match) string {
	if m == nil {
		return ""
	}
	return " since " + m.Label()
}

// match returns an event, page, screen or type key and where.
func (f canonicalForm) match(m *Match) canonicalObject {
	var out canonicalObject
	switch m.Call {
	case Track, Page, Screen:
		out.set(eventWords()[m.Call], f.names(m.Names))
	default:
		out.set("type", canonicalText(CallTypes()[m.Call]))
	}
	f.where(&out, m)
	return out
}

// names returns the names that a match selects. As an identity it leaves out
// those that a pattern selects as well.
func (f canonicalForm) names(names []string) string {
	if len(names) == 0 {
		return `"*"`
	}
	if f.identity {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return slices.ContainsFunc(names, func(other string) bool {
				prefix, pattern := NamePrefix(other)
				return pattern && name != other && strings.HasPrefix(name, prefix)
			})
		})
	}
	return canonicalArray(f.sorted(canonicalTexts(names)))
}

func (f canonicalForm) where(out *canonicalObject, m *Match) {
	canonicalSet(out, "where", m.CEL)
	if len(m.Where) > 0 {
		out.set("where", f.comparisons(m.Where))
	}
}

// comparisons returns the fields of where or some as a JSON object.
func (f canonicalForm) comparisons(all []Comparison) string {
	fields := make(canonicalObject, len(all))
	for i := range all {
		fields[i] = canonicalMember{all[i].Path, f.comparison(&all[i])}
	}
	return fields.text()
}

// comparison returns the operators of a comparison as a JSON object.
func (f canonicalForm) comparison(c *Comparison) string {
	operators := f.operators(c.Operators, nil)
	f.letterCase(&operators, c.IgnoreCase, c.ExactCase)
	return operators.text()
}

// match lints an event filter, and reports whether any event could satisfy it.
func (l *linter) match(m *Match) (possible bool) {
	possible = true
	for _, name := range m.Names {
		if inside, _ := NamePrefix(name); strings.Contains(inside, "*") {
			l.report(m.Place, fmt.Sprintf("in %q only a trailing * is a wildcard; any other * is literal", name), "list the names explicitly")
		}
	}
	for i := range m.Where {
		w := &m.Where[i]
		before := len(l.found)
		l.path(w.Place, w.Path)
		l.operators(w.Operators)
		l.versionPath(w)
		if t := l.outcomesOf(variable{compare: w}); !t.holds {
			possible = false
			if len(l.found) == before {
				l.report(w.Place, fmt.Sprintf("no value of %s satisfies all of these operators", w.Path), "remove one of the operators")
			}
		}
	}
	l.sharedList(m.Where)
	return l.expression(m) && possible
}

// expression lints the CEL expression of a match, if it has one.
func (l *linter) expression(m *Match) (possible bool) {
	if m.CEL == "" {
		return true
	}
	switch x := l.meaning.Expression(m.CEL); {
	case x.Mixed != "":
		l.report(m.CELAt, fmt.Sprintf("CEL arithmetic on %s and an integer fails for every event", x.Mixed), fmt.Sprintf("write 2.0 for 2, or int(%s)", x.Mixed))
	case !x.MayHold:
		l.report(m.CELAt, "the expression is false for every event", "remove the condition, or compare a field of the event")
		return false
	case !x.MayFail:
		l.report(m.CELAt, "the expression is true for every event", "remove where")
	}
	return true
}

// counted lints a condition's event filter and its since. It reports whether any event can count.
func (l *linter) counted(of, since *Match) (possible bool) {
	possible = l.match(of)
	if since == nil {
		return possible
	}
	l.match(since)
	if since.covers(of) {
		l.report(since.Place, "no event can count: since resets at the same events that the condition matches", "name another event, or remove since")
		return false
	}
	return possible
}

// covers reports whether m certainly selects every event that another match does.
func (m *Match) covers(of *Match) bool {
	all := *m
	all.Names = slices.Concat(m.Names, of.Names)
	coversNames := len(m.Names) == 0 || (len(of.Names) > 0 && CanonicalMatch(&all) == CanonicalMatch(m))
	unfiltered := len(m.Where) == 0 && m.CEL == ""
	if m.Call == of.Call && unfiltered && coversNames {
		return true
	}
	return CanonicalMatch(m) == CanonicalMatch(of)
}

// path warns about a path that names the object it already starts at.
func (l *linter) path(at Place, path string) {
	l.position(at, path)
	if rest, ok := strings.CutPrefix(path, "properties."); ok {
		l.report(at, fmt.Sprintf("path %q looks inside a property called properties", path), fmt.Sprintf("paths already start at properties: write %s", rest))
	}
}
