package control

import (
	"context"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A campaign belongs to a set of files once a pruning request has included it: see [Resource.Deployed]. Any other
// was launched beside those files, usually by an editor in the console. So [Request.KeepCampaigns] spares an
// editor's work, while removing a campaign from the files still ends it.

// Launched is what a pruning request finds of the campaigns that were launched beside its files.
type Launched struct {
	Campaigns []Resource
	// Spared are the stored definitions that they need and that the files lack, with [Request.KeepCampaigns].
	Spared   []*audience.Definition
	revision uint64                   // from which those were read
	models   []membership.AudienceKey // those of Spared that are models
}

// findLaunched returns the launched campaigns that a request would delete, or spares.
func (s *Service) findLaunched(ctx context.Context, r *Request) (Launched, error) {
	if !r.Prune || r.Documents == nil {
		return Launched{}, nil
	}
	stored, err := s.AllResources(ctx)
	if err != nil {
		return Launched{}, err
	}
	var found Launched
	var needs []membership.AudienceKey
	for i := range stored {
		campaign := &stored[i]
		if campaign.Channel == "" || campaign.Deployed || r.Documents.resource(campaign.Kind, campaign.Name) != nil {
			continue
		}
		found.Campaigns = append(found.Campaigns, *campaign)
		needs = slices.Concat(needs, campaign.Audiences, campaign.Needs)
	}
	if !r.KeepCampaigns || len(found.Campaigns) == 0 {
		return found, nil
	}
	for i := range stored {
		if channel := &stored[i]; found.include(channel) && r.Documents.resource(channel.Kind, channel.Name) == nil {
			needs = append(needs, channel.Needs...)
		}
	}
	manifest, omitted, err := s.conn.Definitions().Current(ctx)
	found.revision = manifest.Revision
	given := byKey(r.Documents.Definitions)
	omitted = slices.DeleteFunc(slices.Clone(omitted), func(d *audience.Definition) bool { return given[d.Audience] != nil })
	needs = withInfluences(slices.Concat(omitted, r.Documents.Definitions), needs...)
	if err == nil && byKey(omitted).hasModel() {
		found.models, err = s.omittedModels(ctx, manifest.Revision, needs, given)
		needs = append(needs, found.models...)
	}
	found.Spared = slices.DeleteFunc(omitted, func(d *audience.Definition) bool { return !slices.Contains(needs, d.Audience) })
	return found, err
}

// omittedModels returns the models that some stored definitions read, and that the files lack. A path past an id does
// not name its model, so only the compiled rules show them.
func (s *Service) omittedModels(ctx context.Context, revision uint64, readers []membership.AudienceKey, given Definitions) (keys []membership.AudienceKey, err error) {
	_, set, err := s.conn.Definitions().RuleSet(ctx, revision)
	if err != nil {
		return nil, err
	}
	for _, name := range modelsRead(set, readers...) {
		if key := audience.ModelKey(name); given[key] == nil {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// DeletedCampaigns returns the names of the launched campaigns that a plan deletes.
func (p *Plan) DeletedCampaigns() (names []string) {
	for _, item := range p.Resources {
		launched := slices.ContainsFunc(p.Launched.Campaigns, func(c Resource) bool { return item.Ref() == Ref{c.Kind, c.Name} })
		if launched && item.Change == Removed {
			names = append(names, item.Name)
		}
	}
	return names
}

// include reports whether a resource is one of the campaigns, the channel of one, or the sync of a spared model.
func (l *Launched) include(r *Resource) bool {
	loadsSpared := slices.ContainsFunc(l.models, func(key membership.AudienceKey) bool { return slices.Contains(r.Needs, key) })
	return loadsSpared || slices.ContainsFunc(l.Campaigns, func(c Resource) bool {
		isCampaign := r.Kind == c.Kind && r.Name == c.Name
		isItsChannel := r.Kind == KindChannel && r.Name == c.Channel
		return isCampaign || isItsChannel
	})
}

// addTo returns a request whose documents also have the spared definitions.
func (l *Launched) addTo(r *Request) *Request {
	if len(l.Spared) == 0 {
		return r
	}
	whole := *r
	whole.Documents = new(*r.Documents)
	whole.Documents.Definitions = slices.Concat(r.Documents.Definitions, l.Spared)
	return &whole
}

// resource returns the document of a resource, or nil.
func (d *Documents) resource(kind, name string) *Document {
	for _, doc := range d.Resources {
		if doc.Kind == kind && doc.Name == name {
			return doc
		}
	}
	return nil
}
