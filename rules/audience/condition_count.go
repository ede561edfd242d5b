package audience

// Count is true while the number of matching occurrences in the window
// satisfies the operators.
type Count struct {
	Place
	Match  Match
	Count  []Operator
	Within Window
	Since  *Match
	Per    *Per // nil unless the events are grouped
}

func countKind() kind {
	return kind{
		words: []describedWord{
			{"event", `True while the number of matching track events satisfies count (default: at least 1). A name, a list, a prefix such as "Product *", or "*".`},
			{"page", "Like event, for page calls."}, {"screen", "Like event, for screen calls."}, {"type", "Like event, for one call type."},
		},
		examples: []string{
			"{event: Product Added, where: {price: {gte: 100}}, count: 3, within: 10m, since: Order Completed}", "{page: Pricing}", "{screen: Home}", "{type: identify}",
		},
		read: readCount,
		schema: func(word string) schema {
			return schemaPer(word, schemaMapping("", schema{
				word: schemaEvents(schema{})[word], "where": schemaRef("where"), "within": schemaRef("window"), "since": schemaRef("event"),
				"count": schemaRef("count"),
			}, word))
		},
	}
}

func readCount(p *parser, word parserField, m parserMapping) Condition {
	p.only(m, parserArticle(word.name)+" condition", []string{word.name, "where", "count", "within", "since", "per", "groups"})
	c := &Count{Place: m.Place, Within: p.windowOf(m), Since: p.since(m), Per: p.per(m, word.name)}
	c.Match = p.match(word, m, nil)
	if !m.bare {
		c.Count = []Operator{{Place: m.Place, Op: OpGte, Operand: float64(1)}}
	}
	if n := m.get("count"); n != nil {
		c.Count = p.comparisonOf(n, operandScope{what: "count", value: operandCount}).Operators
		if n.kind == parserNumber && n.number > 0 {
			c.Count[0].Op = OpGte // count: 3 is at least three, count: 0 is none
		}
	}
	return c
}

// Label names the events and the window.
func (c *Count) Label() string {
	return c.Per.label(c.Match.Label()+c.Within.label()+sinceLabel(c.Since), "count", c.Count)
}

// Needs returns the comparison as text.
func (c *Count) Needs() string { return c.Per.needs(c.Count) }

// Inner returns nil: a count is a leaf.
func (c *Count) Inner() []Condition { return nil }

// Events returns the counted events, and those of since.
func (c *Count) Events() []*Match { return withSince(&c.Match, c.Since) }

func (c *Count) canonical(f canonicalForm) string {
	out := f.match(&c.Match)
	if len(c.Count) > 0 {
		out.set("count", f.operators(c.Count, nil).text())
	}
	f.occurrences(&out, c.Within, c.Since)
	c.Per.canonical(&out)
	return out.text()
}

func (c *Count) lint(l *linter) analysis {
	possible := l.counted(&c.Match, c.Since)
	l.operators(c.Count)
	l.noteSessionWindow(c.Place, c.Within)
	v := c.compared()
	if c.Per != nil {
		return l.grouped(c.Per, v, c.Within, possible)
	}
	if !possible {
		v.domain = zeroOnly
	}
	t := analysis{ever: l.leaf(c, v), noHistory: l.test(v.compare).of(float64(0))}
	t.noSession = t.ever
	if c.Within.Session {
		t.noSession = t.noHistory
	}
	return t
}

func (c *Count) compared() variable {
	if c.Per != nil {
		return groupVariable(c, true, c.Count)
	}
	plain := *c
	plain.Count = nil
	return variable{name: CanonicalCondition(&plain), domain: countDomain, compare: &Comparison{Operators: c.Count}}
}

// nestedCountsConflict reports whether two counts of the same events exclude each other, because one's window lies within
// the other's and it requires more events than the other allows.
func (l *linter) nestedCountsConflict(part, whole *literal) bool {
	a, ok := part.of.(*Count)
	b, both := whole.of.(*Count)
	if !ok || !both || a.Since != nil || b.Since != nil || a.Per != nil || b.Per != nil || a.Within == b.Within ||
		!a.Within.inside(b.Within) || part.match != whole.match {
		return false
	}
	ofPart, ofWhole := Comparison{Operators: a.Count}, Comparison{Operators: b.Count}
	samples := samplesOf(countDomain, &ofPart, &ofWhole)
	inPart := l.test(&ofPart)
	inWhole := l.test(&ofWhole)
	for _, few := range samples {
		for _, many := range samples {
			if few.(float64) <= many.(float64) && part.wanted(inPart.of(few)) && whole.wanted(inWhole.of(many)) {
				return false
			}
		}
	}
	return true
}
