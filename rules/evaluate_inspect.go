package rules

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Inspection is a readable view of a user's state.
type Inspection struct {
	Visit       InspectedVisit // the latest
	Open        bool           // whether it is open
	Memberships []InspectedMembership
	Conditions  []InspectedCondition
}

// InspectedVisit is a session. Times are Unix milliseconds.
type InspectedVisit struct {
	ID            string
	Begin, Last   int64 // first and last activity
	Events, Pages int
}

// InspectedMembership is one audience the key is a member of.
type InspectedMembership struct {
	Audience membership.AudienceKey
	Since    int64
	Shadow   bool
}

// InspectedCondition is one condition that has counted something, or that an
// audience of the key needs.
type InspectedCondition struct {
	membership.Reason
	Changes int64 // when time alone may change it next
}

// Membership is one audience that a key is a member of.
type Membership struct {
	Audience membership.AudienceKey
	Version  uint64 // of its definition
	Since    int64  // Unix milliseconds
	Shadow   bool
}

// Memberships returns the key's audiences as last decided, in evaluation order. A held-out user is not a
// member.
func Memberships(st *State, rs *RuleSet) []Membership {
	var out []Membership
	for i := range st.members {
		rec := &st.members[i]
		if a := &rs.decisions[rec.decision].audience; a.Definition != nil && rec.visible() {
			out = append(out, Membership{a.Audience, a.Version, rec.since, a.Status == audience.Shadow})
		}
	}
	return out
}

// Inspect reports the memberships and conditions as last decided, with their values at now.
func Inspect(st *State, key membership.UserKey, rs *RuleSet, idle audience.Millis, now int64) Inspection {
	e := NewEvaluator()
	e.explaining = true
	e.Begin(st, key, rs, idle)
	e.At(now)
	var out Inspection
	if v := e.openSession(); v != nil {
		out.Open = true
		out.Visit = InspectedVisit{ID: v.sessionID(), Begin: v.begin, Last: v.last, Events: int(v.events), Pages: int(v.pages)}
	}
	shown := make([]bool, len(rs.conds))
	show := func(c condIndex) {
		if !shown[c] {
			shown[c] = true
			_, next := e.turns(c)
			out.Conditions = append(out.Conditions, InspectedCondition{e.reason(c), next})
		}
	}
	for _, m := range Memberships(st, rs) {
		out.Memberships = append(out.Memberships, InspectedMembership{m.Audience, m.Since, m.Shadow})
	}
	for i := range st.members {
		for _, c := range rs.decisions[st.members[i].decision].leaves {
			show(c)
		}
	}
	for i := range st.records {
		if st.hasEvents(&st.records[i]) && rs.conds[st.records[i].cond].value == nil {
			show(st.records[i].cond)
		}
	}
	return out
}
