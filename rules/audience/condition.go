package audience

// Condition is one node of a definition's when: a group or a leaf. The
// concrete types are [*Group], [*Not], [*AtLeast], [*Count], [*Aggregate],
// [*Sequence], [*Trait], [*SessionProperty], [*ContextProperty],
// [*Membership], [*Held], [*TimeOfDay], [*Bucket] and [*AttributeRef].
//
// Each kind has a file of its own here, which holds all that the language
// knows of it: the words that begin it, how it is read, its canonical form,
// what a person is told of it, and what can be wrong with it. What it means of
// a user's events is for whoever evaluates it.
type Condition interface {
	// At is where the condition was written.
	At() Place
	// Label names the condition for a person, as in "event Product Added within 10m".
	Label() string
	// Needs says, for a person, what it takes to be true, as in ">= 3"; it is
	// empty for groups.
	Needs() string
	// Inner returns the conditions that this one joins, in the order in which
	// they were written.
	Inner() []Condition
	// Events returns what the condition itself looks for among the events.
	Events() []*Match

	// canonical returns a plain value that [Parse] would read as the condition.
	canonical(f canonicalForm) string
	// judge reports what is wrong with the condition, and what it can be.
	judge(j *judge) truth
}

// At makes an embedded Place satisfy [Condition].
func (p Place) At() Place { return p }

// kind is one kind of condition, as the parser, the schema and an editor know
// it.
type kind struct {
	// words begin such a condition; each with what it means, for an editor.
	words []describedWord
	// examples are whole conditions, each accepted by [Parse].
	examples []string
	// read reads the condition that word begins in m.
	read func(p *parser, word parserField, m parserMapping) Condition
	// schema returns what fits such a condition that word begins.
	schema func(word string) schema
}

// describedWord is a word of the language and what an editor says of it.
type describedWord struct{ word, meaning string }

// kinds returns every kind of condition, in the order in which messages and
// the schema list their words. This list and the type's own file are all that
// a new kind needs here.
func kinds() []kind {
	return []kind{
		groupKind(), notKind(), atLeastKind(), countKind(), aggregateKind(), sequenceKind(), traitKind(), sessionKind(),
		contextKind(), membershipKind(), heldKind(), timeKind(), bucketKind(), attributeKind(),
	}
}

// Examples returns conditions in the language's own words, every word among
// them. Whoever evaluates conditions tests with them that no kind was
// forgotten.
func Examples() []string {
	var out []string
	for _, k := range kinds() {
		out = append(out, k.examples...)
	}
	return out
}

// conditionWords are the keys that say which condition a mapping is.
func conditionWords() []string {
	var out []string
	for _, k := range kinds() {
		for _, w := range k.words {
			out = append(out, w.word)
		}
	}
	return out
}

// withSince lists a match, and that of a since if there is one.
func withSince(m, since *Match) []*Match {
	if since == nil {
		return []*Match{m}
	}
	return []*Match{m, since}
}

// Walk calls visit for c and everything below it, c first, in the order in
// which they were written.
func Walk(c Condition, visit func(Condition)) {
	visit(c)
	for _, of := range c.Inner() {
		Walk(of, visit)
	}
}
