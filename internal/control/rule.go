package control

import (
	"context"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/membership"
)

// Rule identifies the definitions for which a resource was written. Resources apply at once, but definitions only
// after their backfill, so a trigger would otherwise send under the previous ones.
type Rule struct {
	Revision uint64 `json:"revision,omitempty" doc:"A trigger sends nothing until this revision is active."`
	Version  uint64 `json:"version,omitempty" doc:"A trigger skips the entries of earlier versions of its audience."`

	Audience membership.AudienceKey `json:"audience,omitempty" doc:"The only audience to which version applies, once the trigger has been widened."`
}

// Precedes reports whether an audience's version is older than the rule.
func (r Rule) Precedes(audience membership.AudienceKey, version uint64) bool {
	applies := r.Audience == "" || r.Audience == audience
	return applies && version < r.Version
}

// bindRules sets the [Rule] of each resource that the plan adds or changes, if a definition that it reads is about
// to change. One that is running already ignores the changes of earlier plans, so that an edit does not interrupt it.
func (s *Service) bindRules(ctx context.Context, plan *Plan, earlier Pending) error {
	change := &plan.Definitions
	planned := make(map[membership.AudienceKey]bool)
	for _, e := range slices.Concat(change.Added, change.Changed, change.Removed) {
		planned[e.Key] = true
	}
	manifest, all, err := s.conn.Definitions().Revision(ctx, change.Revision)
	if err != nil {
		return err
	}
	revision := change.Revision
	if !change.Empty() {
		revision = change.NextRevision()
	}
	if plan.Documents != nil {
		all = slices.Concat(all, plan.Documents.Definitions)
	}
	for _, w := range plan.writes {
		if w.item.Change != Added && w.item.Change != Changed {
			continue
		}
		r := &w.next.Resource
		starts := w.item.Change == Added // or it reads an audience that it did not
		if !starts {
			edit := w.edit()
			starts = edit.widens() || !edit.KeepsPosition()
			r.Rule = edit.ruleAfter()
		}
		changes := func(key membership.AudienceKey) bool {
			awaitsEarlierPlan := starts && earlier.Affected[key]
			return planned[key] || awaitsEarlierPlan
		}
		switch {
		case len(planned)+len(earlier.Affected) == 0:
		case len(r.Audiences) == 0: // it reads all of them
			if len(planned) > 0 || starts {
				r.Rule.Revision = revision
			}
		case slices.ContainsFunc(withInfluences(all, plan.reads(r)...), changes):
			r.Rule.Revision = revision
			if starts {
				r.Rule.Version = plannedVersion(change, &manifest, r.Audiences[0])
			}
		}
	}
	return nil
}

// reads returns the definitions that a resource and its channel name after the plan.
func (p *Plan) reads(r *Resource) []membership.AudienceKey {
	var channel []membership.AudienceKey
	for i := range p.channels {
		if p.channels[i].Name == r.Channel {
			channel = p.channels[i].Needs
		}
	}
	for _, w := range p.writes {
		if w.item.Ref() == (Ref{KindChannel, r.Channel}) {
			channel = w.next.Needs
		}
	}
	return slices.Concat(r.Audiences, r.Needs, channel)
}

// plannedVersion returns the version that a definition has after a change to a manifest.
func plannedVersion(change *bus.Change, before *bus.Manifest, key membership.AudienceKey) uint64 {
	return versionIn(slices.Concat(change.Added, change.Changed, before.Audiences), key)
}
