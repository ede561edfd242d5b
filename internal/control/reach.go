package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// Reach says which transitions a resource reads after its audience was edited. A resource reads one audience or all.
// An edit from one to all, or back, keeps its position, so that the transitions which still match are not lost.
// That position may precede the edit, and the added audiences must start at the edit.
type Reach struct {
	Position  string                 `json:"position" doc:"Identifies its position in the transitions."`
	Since     time.Time              `json:"since,omitzero" doc:"It ignores the transitions that were stored earlier."`
	Kept      membership.AudienceKey `json:"kept,omitempty" doc:"The audience that it read before it was widened to all."`
	KeptSince time.Time              `json:"keptSince,omitzero" doc:"Replaces since for that audience."`
	Narrowed  time.Time              `json:"narrowed,omitzero" doc:"An entity's audience starts then, because it is not among all audiences."`
}

// Start returns the time before which an audience's transitions are ignored. It is zero for a nil Reach.
func (r *Reach) Start(audience membership.AudienceKey) time.Time {
	switch {
	case r == nil:
		return time.Time{}
	case audience == r.Kept:
		return r.KeptSince
	}
	return r.Since
}

// audience returns the audience that a resource reads, or the empty key if it reads all.
func (r *Resource) audience() membership.AudienceKey {
	if len(r.Audiences) == 0 {
		return ""
	}
	return r.Audiences[0]
}

// Position identifies a resource's position in the transitions, among those that it has had since it was created.
func (r *Resource) Position() string {
	if r.Reach == nil {
		return string(r.audience())
	}
	return r.Reach.Position
}

// Edit is a planned change or deletion of a stored resource.
type Edit struct {
	Before *Resource
	After  *Resource // nil for a deletion
}

// Edits returns the plan's changes and deletions of the resources of one kind.
func (p *Plan) Edits(kind string) (edits []Edit) {
	for i := range p.writes {
		switch w := &p.writes[i]; {
		case w.item.Kind != kind:
		case w.item.Change == Changed:
			edits = append(edits, w.edit())
		case w.item.Change == Removed:
			edits = append(edits, Edit{Before: w.before})
		}
	}
	return edits
}

func (w *resourceWrite) edit() Edit { return Edit{Before: w.before, After: &w.next.Resource} }

// KeepsPosition reports whether the resource continues where it is. If not, all that waits for it is dropped.
func (e Edit) KeepsPosition() bool {
	if e.After == nil {
		return false
	}
	return e.widens() || e.narrows() || e.Before.audience() == e.After.audience()
}

func (e Edit) widens() bool  { return e.Before.audience() != "" && e.After.audience() == "" }
func (e Edit) narrows() bool { return e.Before.audience() == "" && e.After.audience() != "" }

// reach returns the resource's [Reach] after an edit that is stored at a given time.
func (e Edit) reach(now time.Time) *Reach {
	before := e.Before
	from := e.Before.audience()
	to := e.After.audience()
	switch {
	case from == to:
		return before.Reach
	case e.widens():
		return &Reach{Position: before.Position(), Since: now, Kept: from, KeptSince: before.Reach.Start(from)}
	case e.narrows():
		return &Reach{Position: before.Position(), Since: before.Reach.Start(to), Narrowed: now}
	}
	// The version keeps a return to an earlier audience from continuing at that audience's old position.
	return &Reach{Position: fmt.Sprintf("%s@%d", to, e.After.Version)}
}

func (w *resourceWrite) widens() bool { return w.item.Change == Changed && w.edit().widens() }

// storeWidened stores the resources that a plan widens, and waits until they read all audiences. That precedes the
// plan's revision: until then, their positions pass over the transitions of the other audiences.
func (s *Service) storeWidened(ctx context.Context, plan *Plan) (begun bool, err error) {
	widened := slices.DeleteFunc(slices.Clone(plan.writes), func(w resourceWrite) bool { return !w.widens() })
	if begun, err = s.storeResources(ctx, plan, widened, false); err != nil {
		return begun, err
	}
	for _, w := range widened {
		kind, err := s.kinds.Find(w.item.Kind)
		if err == nil && kind.AwaitWidened != nil {
			err = kind.AwaitWidened(ctx, s.conn, &w.next.Resource)
		}
		if err != nil {
			s.log.Warn("the added audiences start only when a node has noticed the edit", "name", w.item.Name, "err", err)
		}
	}
	return begun, nil
}

// ruleAfter returns the part of a resource's [Rule] that outlasts an edit.
func (e Edit) ruleAfter() Rule {
	rule := e.Before.Rule
	switch {
	case !e.KeepsPosition():
		return Rule{}
	case e.widens() && rule.Version > 0:
		rule.Audience = cmp.Or(rule.Audience, e.Before.audience())
	}
	return rule
}
