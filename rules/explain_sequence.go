package rules

import (
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// explainSequence says of a sequence which steps are done, which one is
// waited for, and until when.
func (e *explainer) explainSequence(x *membership.Explained, cond *audience.Sequence, i condIndex) {
	l := e.set.conds[i].leaf.(*sequenceLeaf)
	for s := range cond.Steps {
		x.Steps = append(x.Steps, membership.ExplainedStep{Step: cond.Steps[s].Label(), Done: x.True})
	}
	l.findChains(e.Evaluator, i)
	best := chain{steps: len(l.steps)}
	if x.True {
		if done, _ := e.chains.completion(l, e.now); done != nil {
			best = *done
		}
	} else {
		best, x.OtherMatches = e.chains.furthest(e.Evaluator, l)
		x.Observed = best.steps
	}
	if r, ok := e.state.search(i); ok {
		os := e.occurrencesOf(r)
		for s := range best.steps {
			x.Steps[s].Done = true
			if at := int(best.took[s]); at < len(os) {
				event := explainedEvent(&os[at])
				x.Steps[s].Event = &event
			}
		}
	}
	if x.True {
		return
	}
	next := &x.Steps[best.steps]
	next.Waits, next.Until = true, explainedAt(l.until(e.Evaluator, &best))
	next.Step += e.referred(cond, l, i, &best)
	x.Missing = "step " + strconv.Itoa(best.steps+1) + " of " + strconv.Itoa(len(cond.Steps))
}

// referred says with which values of earlier steps the next step compares.
func (e *explainer) referred(cond *audience.Sequence, l *sequenceLeaf, i condIndex, ch *chain) string {
	step := l.absence
	if ch.steps < len(l.steps) {
		step = &l.steps[ch.steps]
	}
	values := e.state.valuesOf(i)
	refs := step.refs
	var b strings.Builder
	for _, w := range cond.Steps[ch.steps].Match.Where {
		told := 0
		for _, o := range w.Operators {
			if o.Ref == "" {
				continue
			}
			of := refs[0].earlier[told]
			if at := int(ch.took[of.step])*len(l.paths) + of.path; at < len(values) {
				b.WriteString(", " + o.Ref + " is " + valueText(values[at]))
			}
			told++
		}
		if told > 0 {
			refs = refs[1:]
		}
	}
	return b.String()
}

// valueText writes an observed value.
func valueText(x any) string {
	if x == nil {
		return "missing"
	}
	return audience.OperandText(x)
}
