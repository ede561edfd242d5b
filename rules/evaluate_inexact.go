package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// inexactResults collects the conditions and values that were inexact during a step.
type inexactResults struct {
	conds []condIndex
	// users caches the definitions of the conditions that have ever been inexact.
	users map[condIndex][]membership.AudienceKey
	of    *RuleSet // to which the indexes refer
}

// use forgets what was collected under another rule set.
func (r *inexactResults) use(rs *RuleSet) {
	if r.of != rs {
		*r = inexactResults{of: rs}
	}
}

func (r *inexactResults) note(c condIndex) {
	if !slices.Contains(r.conds, c) {
		r.conds = append(r.conds, c)
	}
}

// noteLosses notes the conditions whose windows lack events that were dropped at a limit. It includes those that the
// step has not touched, because a node forgets what it has noted at a restart and at an edit.
func (e *Evaluator) noteLosses() {
	st := e.state
	for i := range st.records {
		rec := &st.records[i]
		list := st.slicesOf(rec.cond)
		if !rec.truncated && list == nil {
			continue
		}
		l := e.set.conds[rec.cond].stateful
		if l == nil {
			continue
		}
		from, refs := l.from(e), st.referencesOf(i)
		refs = refs[sinceOffset(refs):]
		if st.incomplete(i, len(refs)-st.before(refs, from)) || list.inexactFrom(from) {
			e.inexact.note(rec.cond)
		}
	}
}

// Inexact returns the audiences and attributes for which the step since [Evaluator.Begin] has found an inexact result.
// A key may be listed twice.
func (e *Evaluator) Inexact() (keys []membership.AudienceKey) {
	r := &e.inexact
	for _, c := range r.conds {
		if _, known := r.users[c]; !known {
			if r.users == nil {
				r.users = make(map[condIndex][]membership.AudienceKey)
			}
			r.users[c] = r.of.definitionsWith(c)
		}
		keys = append(keys, r.users[c]...)
	}
	return keys
}

// definitionsWith returns the audiences and attributes that have a condition or a value source.
func (rs *RuleSet) definitionsWith(c condIndex) (keys []membership.AudienceKey) {
	for _, d := range append(rs.Definitions(), rs.Attributes()...) {
		found := false
		rs.eachOwnCondition(d, func(own condIndex) { found = found || own == c })
		if found {
			keys = append(keys, d.Audience)
		}
	}
	return keys
}
