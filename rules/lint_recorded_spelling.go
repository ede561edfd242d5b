package rules

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/usher-audiences/usher/internal/base/spelling"
	"github.com/usher-audiences/usher/rules/audience"
)

// spellingReader takes all spellings of an operand for that operand.
type spellingReader struct {
	c         *comparisonReading
	operators []*spelledOperator
	loose     comparison // in which contains and the like find each spelling
	folded    comparison // with ci: true
	// caseMatters says that ci: true would take a value that is not meant.
	caseMatters bool
	// mixedIDs says that the value is an id, and that its case has been seen to carry information.
	mixedIDs bool
}

// spelledOperator is an operator with text operands, and the other spellings of them that were recorded.
type spelledOperator struct {
	*audience.Operator
	exact   map[string]bool
	byKey   map[string]string // the operands, if it compares whole values
	pattern *regexp.Regexp    // finds the operand, if it compares parts
	// byCase has the spellings that ci: true would take, and other the rest.
	byCase, other examples
}

// namedOperands has the text operands of each operator that compares one value, by their key.
type namedOperands map[string][]namedOperand

type namedOperand struct {
	text string
	by   *audience.Operator
}

func namedOperandsOf(same []*comparisonReading) namedOperands {
	named := make(namedOperands)
	for _, c := range same {
		for i := range c.of.Operators {
			for _, text := range textOperands(&c.of.Operators[i]) {
				key := spelling.Key(c.field, text)
				named[key] = append(named[key], namedOperand{text, &c.of.Operators[i]})
			}
		}
	}
	return named
}

// tellsApart reports whether another operator has another spelling of an operand, and neither has both.
func (named namedOperands) tellsApart(key string, operand namedOperand) bool {
	spellings := named[key]
	return slices.ContainsFunc(spellings, func(other namedOperand) bool {
		return !slices.Contains(spellings, namedOperand{other.text, operand.by}) &&
			!slices.Contains(spellings, namedOperand{operand.text, other.by})
	})
}

func textOperands(o *audience.Operator) (texts []string) {
	for _, operand := range o.Values() {
		if text, ok := operand.(string); ok {
			texts = append(texts, text)
		}
	}
	return texts
}

// listingOperator returns the operator that takes several values in place of op, or "" if op compares no whole texts.
func listingOperator(op audience.Op) audience.Op {
	switch op {
	case audience.OpEq, audience.OpIn:
		return audience.OpIn
	case audience.OpNeq, audience.OpNotIn:
		return audience.OpNotIn
	case audience.OpIncludes, audience.OpIncludesAny:
		return audience.OpIncludesAny
	case audience.OpIncludesAll:
		return op
	default:
		return ""
	}
}

func comparesParts(op audience.Op) bool {
	return op == audience.OpContains || op == audience.OpNotContains || op == audience.OpStartsWith || op == audience.OpEndsWith
}

// newSpellingReader returns nil if the comparison has no text that can be spelled differently.
func newSpellingReader(c *comparisonReading, named namedOperands) reader {
	r := &spellingReader{c: c, loose: slices.Clone(c.written), caseMatters: c.hasRef}
	for i := range c.of.Operators {
		o := &spelledOperator{Operator: &c.of.Operators[i], exact: make(map[string]bool), byKey: make(map[string]string)}
		for _, text := range textOperands(o.Operator) {
			o.exact[text] = true
			key := spelling.Key(c.field, text)
			_, isDate := dateOperand(text)
			switch {
			case key == "", isDate:
			case named.tellsApart(key, namedOperand{text, o.Operator}):
				r.caseMatters = true
			case listingOperator(o.Op) != "":
				o.byKey[key] = text
				r.caseMatters = r.caseMatters || spelling.KeepsCase(c.field, text)
			case comparesParts(o.Op):
				o.pattern = r.partPattern(o.Op, text)
			default: // a pattern or a bound
				r.caseMatters = true
			}
		}
		if o.pattern != nil {
			r.loose[i].op, r.loose[i].pattern = audience.OpMatches, o.pattern
		}
		if o.pattern != nil || len(o.byKey) > 0 {
			r.operators = append(r.operators, o)
		}
	}
	if len(r.operators) == 0 {
		return nil
	}
	r.folded, _ = prepareComparison(&audience.Comparison{Operators: c.of.Operators, IgnoreCase: true})
	return r
}

// acronymMax is the length up to which a part in capitals keeps them: US is no part of "business".
const acronymMax = 3

// partPattern returns a pattern that finds each spelling of the operand of contains or the like, or nil.
func (r *spellingReader) partPattern(op audience.Op, part string) *regexp.Regexp {
	field := r.c.field
	name := strings.ToLower(field[strings.LastIndexAny(field, "._")+1:])
	inURL := spelling.IsURL(part) || slices.Contains([]string{"path", "url", "page", "referrer", "href"}, name)
	acronym := utf8.RuneCountInString(part) <= acronymMax && part != strings.ToLower(part) && part == strings.ToUpper(part)
	keepsCase := inURL || acronym || spelling.KeepsCase(field, part)
	r.caseMatters = r.caseMatters || keepsCase

	expr := wordsPattern(part, !spelling.KeepsSeparators(field, part))
	if inURL {
		expr = urlPattern(part, op == audience.OpEndsWith)
	}
	if !keepsCase || r.c.of.IgnoreCase {
		expr = "(?i:" + expr + ")"
	}
	switch op {
	case audience.OpStartsWith:
		expr = `^\s*` + expr
	case audience.OpEndsWith:
		expr += `\s*$`
	}
	pattern, _ := regexp.Compile(expr) // nil if it is too large
	return pattern
}

// wordsPattern matches a text in any composition and, if asked, with any separator between its words.
func wordsPattern(text string, anySeparator bool) string {
	var forms []string
	for _, form := range []string{text, spelling.Composed(text), spelling.Decomposed(text)} {
		var b strings.Builder
		runes := []rune(form)
		for i, r := range runes {
			if anySeparator && spelling.Joins(runes, i) {
				b.WriteString("[ _-]")
			} else {
				b.WriteString(regexp.QuoteMeta(string(r)))
			}
		}
		forms = append(forms, b.String())
	}
	return "(?:" + strings.Join(slices.Compact(forms), "|") + ")"
}

// urlPattern matches a part of a URL, also as browsers encode it. The last part may differ by a final slash.
func urlPattern(part string, last bool) string {
	decoded, slash := spelling.Decoded(part), ""
	if bare := strings.TrimSuffix(decoded, "/"); last && bare != "" {
		decoded, slash = bare, "/?"
	}
	var b strings.Builder
	for _, r := range decoded {
		plain := regexp.QuoteMeta(string(r))
		if r > ' ' && r < utf8.RuneSelf {
			b.WriteString(plain)
			continue
		}
		encoded := strings.ReplaceAll(fmt.Sprintf(" % X", string(r)), " ", "%")
		fmt.Fprintf(&b, "(?:%s|(?i:%s))", plain, encoded)
	}
	return "(?:" + regexp.QuoteMeta(part) + "|" + b.String() + slash + ")"
}

func (r *spellingReader) means(x *value, now int64) bool {
	respelled := *x
	switch x.kind {
	case textValue:
		respelled.text = r.respell(x.text)
	case listValue:
		members := slices.Clone(x.list())
		for i := range members {
			if text, ok := members[i].(string); ok {
				members[i] = r.respell(text)
			}
		}
		respelled.more = members
	}
	return r.loose.holds(&respelled, now)
}

// respell returns the operand of which a text is another spelling, or else the text.
func (r *spellingReader) respell(text string) string {
	if slices.ContainsFunc(r.operators, func(o *spelledOperator) bool { return o.exact[text] }) {
		return text
	}
	key := spelling.Key(r.c.field, text)
	for _, o := range r.operators {
		if operand, ok := o.byKey[key]; ok {
			return operand
		}
	}
	return text
}

func (r *spellingReader) observe(x *value, written, meant bool, now int64) {
	if written == meant && !r.caseMatters {
		r.caseMatters = r.folded.holds(x, now) != meant
	}
	namesID := spelling.NamesID(r.c.field)
	for member := range x.scalars {
		if member.kind != textValue {
			continue
		}
		r.mixedIDs = r.mixedIDs || (namesID && spelling.KeepsCase(r.c.field, member.text))
		if written != meant {
			for _, o := range r.operators {
				o.record(r.c, member.text)
			}
		}
	}
}

// record notes a text, or a part of it, that is another spelling of an operand.
func (o *spelledOperator) record(c *comparisonReading, text string) {
	var operand string
	if o.pattern != nil {
		operand, text = o.Operand.(string), o.pattern.FindString(text)
	} else {
		operand = o.byKey[spelling.Key(c.field, text)]
	}
	switch {
	case operand == "", text == "", o.exact[text]:
	case len(text) > audience.StringMax:
		o.other.others = true
	case !strings.EqualFold(text, operand):
		o.other.add(text, 1)
	case !c.of.IgnoreCase:
		o.byCase.add(text, 1)
	}
}

func (r *spellingReader) advise(m *misreading) bool {
	var shown []string
	var byCase, other, unnamed bool
	for _, o := range r.operators {
		byCase, other = byCase || o.byCase.count > 0, other || o.other.count > 0
		unnamed = unnamed || o.byCase.others || o.other.others
		for _, text := range slices.Concat(o.byCase.texts(), o.other.texts()) {
			shown = append(shown, quoted(clipShown(text)))
		}
	}
	if spelling.NamesID(r.c.field) && m.matches && !other {
		if r.mixedIDs {
			return false
		}
		m.doubtful = true // both are recorded, and may be two ids
	}
	m.nameAll(shown, unnamed)

	var steps []string
	addsCase := byCase && !r.caseMatters
	for _, o := range r.operators {
		added, complete := o.spellingsToList(addsCase)
		if len(added) == 0 && complete {
			continue
		}
		step, changes := o.listing(r.c, added)
		if !complete || len(changes) == 0 || (o.pattern != nil && slices.ContainsFunc(m.changes, setsPattern)) {
			m.fixSender()
			return true
		}
		steps, m.changes = append(steps, step), append(m.changes, changes...)
	}
	m.button = "Add the other spellings"
	if addsCase {
		if len(steps) == 0 {
			m.button = "Ignore case"
			r.showLongForm(m)
		}
		steps, m.changes = append(steps, "add ci: true"), append(m.changes, r.c.site.set("ci", true))
	}
	m.advice = strings.Join(steps, ", and ")
	return len(steps) > 0
}

// showLongForm shows where ci goes, if the comparison may be written as a bare value or list.
func (r *spellingReader) showLongForm(m *misreading) {
	c := r.c
	key := c.site.path[len(c.site.path)-1]
	keyed := c.sides != nil || (key == c.of.Path && len(c.site.path) > 2)
	if !keyed || len(c.of.Operators) != 1 || c.hasRef || c.inCEL {
		return
	}
	switch o := &c.of.Operators[0]; o.Op {
	case audience.OpEq:
		m.details = append(m.details, fmt.Sprintf("write it as %s: {eq: %s, ci: true}", key, quotedAll(textOperands(o))))
	case audience.OpIn:
		m.details = append(m.details, fmt.Sprintf("write it as %s: {in: [...], ci: true}", key))
	default:
	}
}

func setsPattern(c audience.EditChange) bool {
	return c.Path[len(c.Path)-1] == string(audience.OpMatches)
}

// spellingsToList returns the spellings that an edit must add, and whether those are all.
func (o *spelledOperator) spellingsToList(addsCase bool) (added []string, complete bool) {
	if !addsCase {
		return slices.Concat(o.byCase.texts(), o.other.texts()), !o.byCase.others && !o.other.others
	}
	for _, text := range o.other.texts() {
		if !slices.ContainsFunc(added, func(listed string) bool { return strings.EqualFold(listed, text) }) {
			added = append(added, text)
		}
	}
	return added, !o.other.others
}

// listing returns the edit that makes the operator take further spellings. It has no changes if there is none.
func (o *spelledOperator) listing(c *comparisonReading, added []string) (step string, changes []audience.EditChange) {
	replace := func(op audience.Op, operand any, written string) (string, []audience.EditChange) {
		if c.has(op) {
			return "", nil
		}
		return fmt.Sprintf("write %s: %s", op, written), []audience.EditChange{c.site.set(string(o.Op), nil), c.site.set(string(op), operand)}
	}
	switch op := listingOperator(o.Op); {
	case o.Op == audience.OpNotContains, o.Op == audience.OpIncludesAll:
		return "", nil
	case op == o.Op:
		return "add " + quotedAll(added) + " to the list", []audience.EditChange{c.site.set(string(op), slices.Concat(o.Values(), plainList(added)))}
	case op != "":
		all := append(textOperands(o.Operator), added...)
		return replace(op, plainList(all), "["+quotedAll(all)+"]")
	}
	var parts []string
	for _, part := range append(textOperands(o.Operator), added...) {
		parts = append(parts, regexp.QuoteMeta(part))
	}
	expr := "(" + strings.Join(parts, "|") + ")"
	switch o.Op {
	case audience.OpStartsWith:
		expr = "^" + expr
	case audience.OpEndsWith:
		expr += "$"
	}
	if len(expr) > audience.PatternMax {
		return "", nil
	}
	return replace(audience.OpMatches, expr, quoted(expr)+" in place of "+string(o.Op))
}
