package rules

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/spelling"
	"github.com/usher-audiences/usher/rules/audience"
)

// spellingReader takes all spellings of an operand for that operand. It reads only the operators that compare whole values.
type spellingReader struct {
	c         *comparisonReading
	operators []*spelledOperator
	folded    comparison // with ci: true
	// caseMatters says that ci: true would take a value that is not meant.
	caseMatters bool
	// mixedIDs says that the value is an id, and that its case has been seen to carry information.
	mixedIDs bool
}

// spelledOperator is an operator with text operands, and the other spellings of them that were recorded.
type spelledOperator struct {
	*audience.Operator
	exact map[string]bool
	byKey map[string]string // the operands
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

// newSpellingReader returns nil if the comparison has no text that can be spelled differently.
func newSpellingReader(c *comparisonReading, named namedOperands) reader {
	r := &spellingReader{c: c, caseMatters: c.hasRef}
	for i := range c.of.Operators {
		o := &spelledOperator{Operator: &c.of.Operators[i], exact: make(map[string]bool), byKey: make(map[string]string)}
		for _, text := range textOperands(o.Operator) {
			o.exact[text] = true
			key := spelling.Key(c.field, text)
			switch {
			case key == "":
			case named.tellsApart(key, namedOperand{text, o.Operator}):
				r.caseMatters = true
			case listingOperator(o.Op) != "":
				o.byKey[key] = text
				r.caseMatters = r.caseMatters || spelling.KeepsCase(c.field, text)
			default: // a part, a pattern or a bound
				r.caseMatters = true
			}
		}
		if len(o.byKey) > 0 {
			r.operators = append(r.operators, o)
		}
	}
	if len(r.operators) == 0 {
		return nil
	}
	r.folded, _ = prepareComparison(&audience.Comparison{Operators: c.of.Operators, IgnoreCase: true})
	return r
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
	return r.c.written.holds(&respelled, now)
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

// record notes a text that is another spelling of an operand.
func (o *spelledOperator) record(c *comparisonReading, text string) {
	operand := o.byKey[spelling.Key(c.field, text)]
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
	m.nameAll(shown, unnamed)
	if spelling.NamesID(r.c.field) && m.matches && !other {
		m.stateFact("ids that differ in case are different ids")
		return !r.mixedIDs
	}

	var steps []string
	addsCase := byCase && !r.caseMatters
	for _, o := range r.operators {
		added, complete := o.spellingsToList(addsCase)
		if len(added) == 0 && complete {
			continue
		}
		step, changes := o.listing(r.c, added)
		if !complete || len(changes) == 0 {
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
	switch op := listingOperator(o.Op); {
	case op == audience.OpIncludesAll:
		return "", nil
	case op == o.Op:
		return "add " + quotedAll(added) + " to the list", []audience.EditChange{c.site.set(string(op), slices.Concat(o.Values(), plainList(added)))}
	case c.has(op):
		return "", nil
	default:
		all := append(textOperands(o.Operator), added...)
		changes = []audience.EditChange{c.site.set(string(o.Op), nil), c.site.set(string(op), plainList(all))}
		return fmt.Sprintf("write %s: [%s]", op, quotedAll(all)), changes
	}
}

// partReader finds the operand of contains or the like in another case, where it begins a word: shoe in "Red Shoes".
// It has no edit, because ci: true would also find Men in "Women".
type partReader struct {
	written, folded comparison
	atWord          *regexp.Regexp
}

// newPartReader returns nil unless the comparison is one such operator, and case matters to it.
func newPartReader(c *comparisonReading) reader {
	o := c.of.Operators[0]
	ofParts := []audience.Op{audience.OpContains, audience.OpNotContains, audience.OpStartsWith, audience.OpEndsWith}
	if len(c.of.Operators) > 1 || c.of.IgnoreCase || !slices.Contains(ofParts, o.Op) {
		return nil
	}
	atWord, err := regexp.Compile(`(?i)(^|\PL)` + regexp.QuoteMeta(o.Operand.(string)))
	if err != nil {
		return nil
	}
	folded, _ := prepareComparison(&audience.Comparison{Operators: c.of.Operators, IgnoreCase: true})
	return &partReader{written: c.written, folded: folded, atWord: atWord}
}

func (r *partReader) means(x *value, now int64) bool {
	for member := range x.scalars {
		if !spelling.IsURL(member.text) && r.atWord.MatchString(member.text) {
			return r.folded.holds(x, now)
		}
	}
	return r.written.holds(x, now)
}

func (r *partReader) observe(*value, bool, bool, int64) {}

func (r *partReader) advise(m *misreading) bool {
	m.stateFact("case matters without ci: true")
	return true
}
