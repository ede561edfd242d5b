package audience

// Condition is one node of a definition's when: a group or a leaf. The concrete types are [*Group], [*Not],
// [*AtLeast], [*Count], [*Aggregate], [*Sequence], [*Trait], [*Changed], [*SessionProperty],
// [*ContextProperty], [*Membership], [*Held], [*TimeOfDay], [*Bucket], [*User], [*AttributeRef], [*Formula] and
// [*ModelRows].
//
// Each kind's file, condition_KIND.go, has its keywords, parser, schema, canonical form, labels and lint
// rules. Package rules evaluates it.
type Condition interface {
	// At returns the condition's source position.
	At() Place
	// Label describes the condition for explanations, as in "event Product Added within 10m".
	Label() string
	// Needs describes the comparison, as in ">= 3". It is empty for groups.
	Needs() string
	// Inner returns the child conditions, in source order, or a formula's named values, or a model's id.
	Inner() []Condition
	// Events returns the condition's own event filters.
	Events() []*Match

	// canonical returns the condition as JSON that [Parse] accepts.
	canonical(f canonicalForm) string
	// lint reports the condition's warnings, and returns its possible results.
	lint(l *linter) analysis
}

// At makes an embedded Place satisfy [Condition].
func (p Place) At() Place { return p }

// kind describes one kind of condition to the parser and the schema.
type kind struct {
	// words are the keywords that start such a condition.
	words []describedWord
	// examples are whole conditions, each accepted by [Parse].
	examples []string
	// read parses the condition in m, whose keyword is word.
	read func(p *parser, word parserField, m parserMapping) Condition
	// schema returns the JSON Schema of the condition with that keyword.
	schema func(word string) schema
}

// describedWord is a keyword and its description for editors.
type describedWord struct{ word, description string }

// kinds returns every kind of condition, in the order in which messages and the schema list their keywords.
// In this package a new kind needs only its own file and an entry here.
func kinds() []kind {
	return []kind{
		groupKind(), notKind(), atLeastKind(), countKind(), aggregateKind(), sequenceKind(), traitKind(), changedKind(), sessionKind(),
		contextKind(), membershipKind(), heldKind(), timeKind(), bucketKind(), userKind(), attributeKind(), formulaKind(), modelKind(),
	}
}

// Examples returns sample conditions that cover every keyword. Evaluators test with them that they handle
// every kind.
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

// Walk calls visit for c and its descendants, depth-first in source order. c may be nil.
func Walk(c Condition, visit func(Condition)) {
	if c == nil {
		return
	}
	visit(c)
	for _, of := range c.Inner() {
		Walk(of, visit)
	}
}
