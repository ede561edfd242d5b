package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Timing is what a change means for announcements and quiet hours.
type Timing struct {
	Announcements []Announcement  `json:"announcements,omitempty" doc:"The future announcements that the change creates or affects."`
	CampaignHours []CampaignHours `json:"campaignHours,omitempty" doc:"The affected campaigns whose channel has send_during, or loses it."`
}

// timingReview compares the dates and hours of audiences, destinations and channels as they are after a plan.
type timingReview struct {
	Timing
	warnings audience.Diagnostics

	plan          *Plan
	kinds         Kinds
	now           int64
	idle          audience.Millis
	given         Definitions // those of the plan's documents
	before, after Definitions
	affected      map[membership.AudienceKey]bool // added or changed, or dependent on one that is
	resources     []*plannedResource
}

// plannedResource is a resource as it is after a plan.
type plannedResource struct {
	*Resource
	changed  bool               // the plan adds or changes it
	channel  *plannedResource   // nil unless it is a campaign
	delivery *schedule.Delivery // the result of [timingReview.delivery], once it is known
}

func (r *plannedResource) edited() bool { return r.changed || (r.channel != nil && r.channel.changed) }

// reviewTiming leaves out the warnings that [Documents.TimingWarnings] has.
func (s *Service) reviewTiming(ctx context.Context, plan *Plan) (Timing, audience.Diagnostics, error) {
	installation, err := s.conn.Installation(ctx)
	if err != nil && !errors.Is(err, bus.ErrNotInstalled) {
		return Timing{}, nil, err
	}
	stored, err := s.AllResources(ctx)
	if err != nil {
		return Timing{}, nil, err
	}
	t := &timingReview{
		plan: plan, kinds: s.kinds, now: s.conn.Now().UnixMilli(), idle: cmp.Or(installation.Idle, audience.SessionIdle),
		given: byKey(plan.Documents.Definitions), resources: plan.resourcesAfter(stored),
	}
	if t.before, t.after, err = s.definitionsAround(ctx, plan); err != nil {
		return Timing{}, nil, err
	}
	t.run()
	return t.Timing, t.warnings, nil
}

// definitionsAround returns the definitions before and after a plan that has documents.
func (s *Service) definitionsAround(ctx context.Context, plan *Plan) (before, after Definitions, err error) {
	_, stored, err := s.conn.Definitions().Revision(ctx, plan.Definitions.Revision)
	if err != nil {
		return nil, nil, err
	}
	after = byKey(slices.Concat(stored, plan.Documents.Definitions))
	for _, e := range plan.Definitions.Removed {
		delete(after, e.Key)
	}
	return byKey(stored), after, nil
}

// resourcesAfter returns the resources that exist once the plan is stored, by kind and name.
func (p *Plan) resourcesAfter(stored []Resource) (all []*plannedResource) {
	byRef := make(map[string]*plannedResource, len(stored))
	for i := range stored {
		byRef[Ref{stored[i].Kind, stored[i].Name}.String()] = &plannedResource{Resource: &stored[i]}
	}
	for _, w := range p.writes {
		switch ref := w.item.Ref().String(); w.item.Change {
		case Removed:
			delete(byRef, ref)
		case Added, Changed:
			byRef[ref] = &plannedResource{Resource: &w.next.Resource, changed: true}
		}
	}
	for _, ref := range slices.Sorted(maps.Keys(byRef)) {
		r := byRef[ref]
		r.channel = byRef[Ref{KindChannel, r.Channel}.String()]
		all = append(all, r)
	}
	return all
}

func (t *timingReview) run() {
	all := slices.Collect(maps.Values(t.after))
	isCampaign := func(r *plannedResource) bool { return r.channel != nil }
	if !slices.ContainsFunc(all, isTimed) && !slices.ContainsFunc(t.resources, isCampaign) {
		return // finding the dependents parses every formula
	}
	var changed []membership.AudienceKey
	for _, e := range slices.Concat(t.plan.Definitions.Added, t.plan.Definitions.Changed) {
		changed = append(changed, e.Key)
	}
	t.affected = WithDependents(all, changed...)
	for _, key := range slices.Sorted(maps.Keys(t.after)) {
		d := t.after[key]
		if t.affected[key] {
			t.checkWithStored(d)
			t.checkStop(d)
		}
		if status := schedule.Of(d, t.after, t.now); status != nil && schedule.IsActive(d, t.after) {
			t.reviewDates(d, status)
		}
	}
	t.reviewHours()
	t.reviewCampaigns()
}

// isTimed reports whether the review can have a finding about a definition that no campaign reads.
func isTimed(d *audience.Definition) bool {
	if d.Schedule != nil || d.EnterDuring != nil || d.Scope != "" || d.HoldFor > 0 {
		return true
	}
	waits := false
	audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
		if _, ok := c.(*audience.Held); ok {
			waits = true
		}
	})
	return waits
}

// checkWithStored adds the warnings about a definition that only the stored ones reveal.
func (t *timingReview) checkWithStored(d *audience.Definition) {
	known := t.given
	if known[d.Audience] == nil {
		known = t.before
	}
	for _, w := range schedule.FurtherWarnings(d, known, t.after, t.idle) {
		w.Place = t.placeOf(d)
		t.warnings = append(t.warnings, w)
	}
}

// TimingWarnings returns the part of [Documents.Warnings] that concerns dates and hours.
func (d *Documents) TimingWarnings(idle audience.Millis) (found audience.Diagnostics) {
	all := byKey(d.Definitions)
	for _, def := range d.Definitions {
		found = append(found, schedule.Warnings(def, all, idle)...)
	}
	return append(found, schedule.SeriesWarnings(campaignsOf(d.Resources), all)...)
}

// PersonalHours returns the send_during of the channels that read each recipient's zone, with the channel's place.
func (d *Documents) PersonalHours() (found []*audience.TimeOfDay) {
	for _, doc := range d.Resources {
		if doc.Spec.Hours != nil && doc.Spec.Hours.ZoneTrait != "" {
			hours := *doc.Spec.Hours
			hours.Place = doc.Place
			found = append(found, &hours)
		}
	}
	return found
}

// delivery returns how a resource sends, or nil if it is no valid destination.
func (t *timingReview) delivery(r *plannedResource) *schedule.Delivery {
	if r.delivery == nil {
		var channel []byte
		if r.channel != nil {
			channel = r.channel.Spec
		}
		r.delivery = t.kinds.delivery(r.Resource, channel)
	}
	return r.delivery
}

func (ks Kinds) delivery(r *Resource, channel []byte) *schedule.Delivery {
	kind, err := ks.Find(r.Kind)
	if err != nil || kind.Delivery == nil {
		return nil
	}
	return kind.Delivery(r.Spec, channel)
}

// placeOf returns where the plan's documents define an audience. A stored one has no place.
func (t *timingReview) placeOf(d *audience.Definition) audience.Place {
	if t.given[d.Audience] == nil {
		return audience.Place{}
	}
	return d.Place
}

func (t *timingReview) warnf(about *audience.Definition, remedy, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	t.warnings = append(t.warnings, audience.Diagnostic{Place: t.placeOf(about), Message: message, Remedy: remedy, Lenient: true})
}
