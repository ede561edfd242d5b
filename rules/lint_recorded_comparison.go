package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/internal/base/spelling"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// comparisonReading is the second reading of one comparison.
type comparisonReading struct {
	of      *audience.Comparison // without references to earlier steps
	site    site
	label   string        // names it in messages
	field   string        // the path of the property or trait that has its value
	paths   []checkedPath // the value is at the first that has one
	source  string        // who has to correct the values; empty for the sender
	written comparison
	cost    int
	// aspects are the ways in which a person's reading can differ. Each has its own finding, and their edits
	// change different members.
	aspects []*aspect
	rows    []*comparisonReading // the fields of some
	sides   []*comparisonReading // from and to, if it is one of them
	// hasRef says that the source has a further operator, and fixedDates that it may have no relative date.
	hasRef, fixedDates bool
	inCEL              bool // it is a part of an expression, and has no edit
}

// reader is one way in which a person reads a comparison differently.
type reader interface {
	// means reports whether the person expects a value to satisfy the comparison.
	means(x *value, now int64) bool
	// observe is given each recorded value, with the results of both readings.
	observe(x *value, written, meant bool, now int64)
	// advise adds the edit or the advice to a finding. It returns false if the differences are no mistake.
	advise(m *misreading) bool
}

// aspect is a reader with its evidence. A stored trait may repeat a message's, so they are counted apart.
type aspect struct {
	reader
	logged, stored readingCounts
}

func newComparisonReading(of *audience.Comparison, at site, label string) *comparisonReading {
	plain := *of
	plain.Operators = slices.DeleteFunc(slices.Clone(of.Operators), func(o audience.Operator) bool { return o.Ref != "" })
	c := &comparisonReading{of: &plain, site: at, label: label, field: of.Path, cost: 1}
	c.hasRef = len(plain.Operators) < len(of.Operators)
	c.written, _ = prepareComparison(&plain) // the parser has rejected what fails here
	for _, o := range plain.Operators {
		c.cost += len(o.Values()) / 8
	}
	return c
}

// readAt sets the one path of an event that has the value.
func (c *comparisonReading) readAt(path checkedPath) {
	c.paths, c.source = []checkedPath{path}, path.source()
}

func (c *comparisonReading) forbidRelativeDates() {
	c.fixedDates = true
	for _, field := range c.rows {
		field.forbidRelativeDates()
	}
}

// prepare chooses the aspects. same has the definition's comparisons of the same value, including c.
func (c *comparisonReading) prepare(same []*comparisonReading, named namedOperands) {
	if c.of.ExactCase || len(c.written) == 0 || c.of.Operators[0].Version {
		return
	}
	readers := []reader{
		newSpellingReader(c, named), newPartReader(c), newBlankReader(c, same),
		newDateReader(c), newAfterDayReader(c), newListReader(c),
	}
	for _, r := range readers {
		_, ofSpelling := r.(*spellingReader)
		if ofSpelling || (r != nil && !c.inCEL) {
			c.aspects = append(c.aspects, &aspect{reader: r})
		}
	}
}

func (c *comparisonReading) mayDiffer() bool { return len(c.aspects)+len(c.rows) > 0 }

func (c *comparisonReading) has(op audience.Op) bool {
	return slices.ContainsFunc(c.of.Operators, func(o audience.Operator) bool { return o.Op == op })
}

// rewritten prepares the comparison with other operators.
func (c *comparisonReading) rewritten(operators []audience.Operator) comparison {
	compare, _ := prepareComparison(&audience.Comparison{Operators: operators, IgnoreCase: c.of.IgnoreCase})
	return compare
}

// valueOfEvent returns a value of an event's context or, as a session takes them, of a page call's properties.
func (c *comparisonReading) valueOfEvent(body map[string]any, call audience.CallType) value {
	for _, path := range c.paths {
		x := path.in(body)
		if x.kind != missingValue && (path.top != "properties" || call == audience.Page) {
			return x
		}
	}
	return value{}
}

// mayHold reports whether a value satisfies the comparison in either reading.
func (c *comparisonReading) mayHold(x *value, now int64) bool {
	if c.written.holds(x, now) || slices.ContainsFunc(c.aspects, func(a *aspect) bool { return a.means(x, now) }) {
		return true
	}
	if len(c.rows) > 0 {
		for row := range x.rows {
			if len(failing(c.rows, row, now)) == 0 {
				return true
			}
		}
	}
	return false
}

// failing returns the comparisons that an event or row fails in both readings.
func failing(all []*comparisonReading, object map[string]any, now int64) (failed []*comparisonReading) {
	for _, c := range all {
		if x := c.paths[0].in(object); !c.mayHold(&x, now) {
			failed = append(failed, c)
		}
	}
	return failed
}

// takeAll gives an event or row to each comparison that decides it, because it passes the others. It reports whether
// it passes all.
func takeAll(all []*comparisonReading, object map[string]any, from origin) bool {
	failed := failing(all, object, from.now)
	if len(failed) > 1 {
		return false
	}
	if len(failed) == 1 {
		all = failed
	}
	for _, c := range all {
		x := c.paths[0].in(object)
		c.take(&x, from)
	}
	return len(failed) == 0
}

// take compares both readings of a recorded value.
func (c *comparisonReading) take(x *value, from origin) {
	if len(c.rows) > 0 {
		for row := range x.rows {
			takeAll(c.rows, row, from)
		}
	}
	if len(c.aspects) == 0 {
		return
	}
	written := c.written.holds(x, from.now)
	for _, a := range c.aspects {
		meant := a.means(x, from.now)
		a.observe(x, written, meant, from.now)
		t := &a.logged
		if from.stored {
			t = &a.stored
		}
		t.count(written, meant, 1)
		if written != meant {
			t.differing(meant).add(shownValue(x), 1)
			t.senders.add(from)
		}
	}
}

// misreading returns an aspect's finding, or nil.
func (c *comparisonReading) misreading(a *aspect) *misreading {
	t := &a.logged
	if t.differences() == 0 {
		t = &a.stored
	}
	m := &misreading{at: c.of.Place, site: c.site, label: c.label, unit: "values", counts: t, markable: !c.of.IgnoreCase}
	m.source = c.source
	m.matches = a.logged.written+a.stored.written > 0
	if t.differences() == 0 || !a.advise(m) {
		return nil
	}
	if c.inCEL {
		m.adviseForCEL()
	}
	return m
}

// readingCounts counts recorded values by the results of the two readings.
type readingCounts struct {
	all            int
	written, meant int // how many satisfy each reading
	missed, extra  examples
	senders        senders // of the missed and extra values
}

func (t *readingCounts) count(written, meant bool, n int) {
	t.all += n
	if written {
		t.written += n
	}
	if meant {
		t.meant += n
	}
}

// differing returns the values that only one reading takes.
func (t *readingCounts) differing(meant bool) *examples {
	if meant {
		return &t.missed
	}
	return &t.extra
}

func (t *readingCounts) differences() int { return t.missed.count + t.extra.count }

// Differences are strays if they have fewer than sendersMin senders, or are under one in strayShare of the values.
const (
	sendersMin = 5
	strayShare = 100
)

func (t *readingCounts) strays() bool {
	return t.senders.few() || t.differences()*strayShare < max(t.written, t.meant)
}

// senders counts up to sendersMin independent sources. A page can repeat a value at will, so its key counts once.
type senders struct {
	trusted int // messages
	public  []membership.UserKey
}

func (s *senders) few() bool { return s.trusted+len(s.public) < sendersMin }

func (s *senders) add(from origin) {
	switch {
	case !s.few():
	case !from.public:
		s.trusted++
	case !slices.Contains(s.public, from.key):
		s.public = append(s.public, membership.UserKey(strings.Clone(string(from.key))))
	}
}

func (s *senders) merge(other *senders) {
	s.trusted += other.trusted
	for _, key := range other.public {
		s.add(origin{key: key, public: true})
	}
}

// spellingsMax bounds the spellings that a finding names, and that an edit adds.
const spellingsMax = 20

// examples counts values, and the first spellingsMax distinct ones by their text.
type examples struct {
	count  int
	first  []example
	others bool
}

type example struct {
	text  string
	count int
}

func (e *examples) add(text string, n int) {
	e.count += n
	i := slices.IndexFunc(e.first, func(x example) bool { return x.text == text })
	switch {
	case i >= 0:
		e.first[i].count += n
	case len(e.first) < spellingsMax:
		e.first = append(e.first, example{strings.Clone(text), n})
	default:
		e.others = true
	}
}

// texts returns the distinct values, the most frequent first.
func (e *examples) texts() (texts []string) {
	frequent := func(a, b example) int { return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.text, b.text)) }
	for _, x := range slices.SortedFunc(slices.Values(e.first), frequent) {
		texts = append(texts, x.text)
	}
	return texts
}

// shownValue returns a recorded value for a message.
func shownValue(x *value) string {
	switch x.kind {
	case missingValue:
		return "a missing one"
	case textValue:
		return quoted(clipShown(x.text))
	default:
		return clipShown(string(membership.AppendEncoded(nil, x.plain())))
	}
}

// quoted returns a text as YAML. It escapes a decomposed one, which would look like the composed one.
func quoted(text string) string {
	if spelling.Composed(text) != text {
		return strconv.QuoteToASCII(text)
	}
	return strconv.Quote(text)
}

// quotedAll joins texts as the members of a list.
func quotedAll(texts []string) string {
	all := make([]string, len(texts))
	for i, text := range texts {
		all[i] = quoted(text)
	}
	return strings.Join(all, ", ")
}

func plainList(texts []string) []any {
	list := make([]any, len(texts))
	for i, text := range texts {
		list[i] = text
	}
	return list
}

// misreading is a finding of the second reading, before it is put into words.
type misreading struct {
	at          audience.Place
	site        site
	label, unit string
	source      string // as in [comparisonReading]
	counts      *readingCounts
	matches     bool // something recorded satisfies it as written
	markable    bool // ci: false can say that it is meant
	doubtful    bool // it may well be meant
	isNote      bool // also if nothing matches
	ofBlanks    bool // the values that differ are blank

	advice  string // what to write
	button  string // see [audience.Edit.Label]
	changes []audience.EditChange
	details []string
}

// stateFact gives the reason for the difference in place of an edit, which would be a guess at the author's intent.
func (m *misreading) stateFact(reason string) {
	m.advice = reason
	m.changes = nil
	m.doubtful = true
}

// fixSender is the advice where no edit exists.
func (m *misreading) fixSender() {
	m.stateFact("fix " + cmp.Or(m.source, theSender) + ", because no edit covers them")
}

func (m *misreading) diagnostic() audience.Diagnostic {
	t := m.counts
	var parts []string
	if t.missed.count > 0 {
		missed := fmt.Sprintf("%d of %d %s", t.missed.count, t.meant, m.unit)
		if m.ofBlanks {
			missed = fmt.Sprintf("the %d of %d %s that are blank", t.missed.count, t.all, m.unit)
		}
		parts = append(parts, "misses "+missed+", such as "+t.missed.texts()[0])
	}
	if t.extra.count > 0 {
		verb := "wrongly matches"
		if m.doubtful {
			verb = "also matches"
		}
		parts = append(parts, fmt.Sprintf("%s %d of %d %s, such as %s", verb, t.extra.count, t.written, m.unit, t.extra.texts()[0]))
	}
	problem := m.label + " " + strings.Join(parts, ", and ")
	missesExclusions := m.site.effect < 0 && t.missed.count > 0
	admitsOthers := m.site.effect > 0 && t.extra.count > 0
	if !m.doubtful && (missesExclusions || admitsOthers) {
		problem += ", so people enter wrongly"
	}
	details := m.details
	if m.markable {
		details = append(details, "if it is meant exactly as written, add ci: false")
	}
	// A condition that nothing satisfies is not meant, and stays a warning in any case.
	d := audience.Diagnostic{Place: m.at, Message: problem + ": " + m.advice, Remedy: strings.Join(details, "; ")}
	d.Note = m.isNote || (m.doubtful && m.matches)
	d.Lenient = !m.markable && m.matches
	if len(m.changes) > 0 {
		d.Edit = &audience.Edit{Definition: m.site.definition, Text: m.advice, Label: m.button, Changes: m.changes}
	}
	return d
}

// nameAll adds the recorded spellings to a finding, if the example is not the only one.
func (m *misreading) nameAll(shown []string, others bool) {
	if len(shown) < 2 {
		return
	}
	text := "recorded spellings: " + strings.Join(shown, ", ")
	if others {
		text += " and others"
	}
	m.details = append(m.details, text)
}
