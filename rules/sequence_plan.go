package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// searchDepthMax is how many steps a search may backtrack over when references make
// every event a different case. Its cost is bounded by the number of events to that power.
const searchDepthMax = 3

// sequencePlan is what a [sequenceIndex] derives from a sequence's references.
//
// Equality references join steps by a key, such as a product id. They form a tree: each
// keyed step but the first has the key of an earlier step, its parent. Other references,
// and equalities outside the tree, are only compared.
type sequencePlan struct {
	steps  []stepPlan // an absence is the last
	folded bool       // some key ignores case, so all are looked up folded
	// keysOnly says that no reference asks for more than an equal key.
	keysOnly bool
	// monotone says that, without lists, the later of two equal events of a step has the
	// later first step: every step has the key, or there are no references.
	monotone bool
	deep     bool // it has more steps to backtrack over than searchDepthMax
}

type stepPlan struct {
	key      int   // the path of the key, -1 for none
	parent   int   // -1 for none
	paths    []int // those that references compare
	earliest []int // by reference, the earliest step that it reads
	// decided is the step from which on all references can be compared, going backwards.
	decided int
	timed   bool // a reference depends on when the event occurred
}

func newSequencePlan(l *sequenceLeaf) sequencePlan {
	steps := l.steps
	if l.absence != nil {
		steps = append(slices.Clip(steps), *l.absence)
	}
	p := sequencePlan{keysOnly: true}
	for j := range steps {
		p.steps = append(p.steps, stepPlan{key: -1, parent: -1, decided: min(j, len(l.steps)-1)})
		for r := range steps[j].refs {
			p.addReference(j, &steps[j].refs[r])
		}
	}
	unkeyed := slices.ContainsFunc(p.steps[:len(l.steps)], func(s stepPlan) bool { return s.key < 0 })
	p.monotone = !l.refers() || p.keysOnly && !unkeyed
	depth := len(l.steps)
	if l.absence != nil && len(l.absence.refs) > 0 {
		depth++
	}
	p.deep = depth > searchDepthMax
	return p
}

func (p *sequencePlan) addReference(j int, ref *earlierValue) {
	s := &p.steps[j]
	s.paths = append(s.paths, ref.own)
	s.timed = s.timed || ref.rest.timed()
	p.keysOnly = p.keysOnly && len(ref.rest) == 0
	earliest := j
	for i, of := range ref.earlier {
		p.steps[of.step].paths = append(p.steps[of.step].paths, of.path)
		earliest = min(earliest, of.step)
		if !p.link(j, ref.own, of, ref.refs[i]) {
			p.keysOnly = false
		}
	}
	s.earliest, s.decided = append(s.earliest, earliest), min(s.decided, earliest)
}

// link adds a reference to the tree of keys, if it can be a part of it.
func (p *sequencePlan) link(j, own int, of stepValue, by refersTo) bool {
	if by.op != audience.OpEq && by.op != audience.OpIncludes || p.steps[j].key >= 0 {
		return false
	}
	folded := by.mode == caseFolded
	if !slices.ContainsFunc(p.steps, func(s stepPlan) bool { return s.key >= 0 }) {
		p.steps[of.step].key, p.folded = of.path, folded
	}
	if p.steps[of.step].key != of.path {
		return false
	}
	p.steps[j].key, p.steps[j].parent = own, of.step
	if folded != p.folded {
		p.folded, p.keysOnly = true, false
	}
	return true
}

// keys returns the distinct keys of an event as a step: several if the value is a list.
func (p *sequencePlan) keys(step int, values []any) (keys []string) {
	if p.steps[step].key < 0 {
		return nil
	}
	v := valueOf(values[p.steps[step].key])
	for member := range v.scalars {
		text, _ := member.asText()
		if p.folded {
			text = fold(text)
		}
		keys = append(keys, text)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// equal reports whether no reference can tell two events of a step apart.
func (p *sequencePlan) equal(a, b *stepEvent) bool {
	s := &p.steps[a.step]
	switch {
	case a.root || b.root || s.timed:
		return a == b
	case p.keysOnly:
		return slices.Equal(a.keys, b.keys)
	}
	return !slices.ContainsFunc(s.paths, func(path int) bool { return !equalPlain(a.values[path], b.values[path]) })
}
