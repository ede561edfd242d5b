package rules

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// userLeaf tests whether a message has named the key as its userId. Every snapshot has that id, whatever rules were
// active, so a new condition needs neither a record nor a backfill.
type userLeaf struct{ known bool }

func (c *compiler) draftUser(d *draft, cond *audience.User) { d.leaf = &userLeaf{known: cond.Known} }

func (l *userLeaf) timed() bool { return false }

func (l *userLeaf) holds(e *Evaluator, _ condIndex) bool { return e.state.identified == l.known }

func (l *userLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	return l.holds(e, c), membership.Never
}

func (l *userLeaf) observed(e *Evaluator, _ condIndex) observation {
	is := audience.User{Known: e.state.identified}
	return observation{value: is.Needs()}
}

func (l *userLeaf) shortfall(*Evaluator, audience.Condition, any) string {
	if l.known {
		return "a message with this id as its userId"
	}
	return "nothing: a message had this id as its userId"
}

func (l *userLeaf) addLookbacks(*lookbackWalk, *condition, bool) {}

// affectedBy reports whether being known counts against the rule: any key that receives a history is known.
func (l *userLeaf) affectedBy(_ *lingerCheck, _ condIndex, _ int64, p polarity) bool {
	return p == unknownPolarity || l.known != (p == positive)
}

// indexUsers lists the user conditions, once conditions are numbered.
func (rs *RuleSet) indexUsers() {
	for i := range rs.conds {
		if _, is := rs.conds[i].leaf.(*userLeaf); is {
			rs.userConditions = append(rs.userConditions, condIndex(i))
		}
	}
}

// RestoreIdentified tells a decoded state whether its key is a user id. [State.Write] leaves that out, because the
// caller stores the id.
func (s *State) RestoreIdentified(identified bool) { s.identified = identified }

// SetIdentified sets whether the key is a user id. It reports whether that has left work for [Evaluator.Evaluate].
func (e *Evaluator) SetIdentified(identified bool) (pending bool) {
	if e.state.identified == identified {
		return false
	}
	e.state.identified = identified
	if !e.state.known { // InitKey will queue whatever can be true
		return false
	}
	e.touchAll(e.set.userConditions)
	return len(e.set.userConditions) > 0
}
