package control

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules/audience"
)

// campaignsOf returns the campaigns among some resources, by name, with the hours of the channels among them.
func campaignsOf(resources []*Document) (campaigns []schedule.Campaign) {
	hours := make(map[string]*audience.TimeOfDay)
	for _, doc := range resources {
		if doc.Kind == KindChannel {
			hours[doc.Name] = doc.Spec.Hours
		}
	}
	for _, doc := range resources {
		if doc.Spec.Campaign != nil {
			c := *doc.Spec.Campaign
			c.Place, c.Hours = doc.Place, hours[c.Channel]
			campaigns = append(campaigns, c)
		}
	}
	slices.SortFunc(campaigns, func(a, b schedule.Campaign) int { return cmp.Compare(a.Name, b.Name) })
	return campaigns
}

// reviewCampaigns checks the max_age of the campaigns that the plan concerns, and compares them with the others on
// their channels.
func (t *timingReview) reviewCampaigns() {
	concerned := make(map[string]bool) // by the campaign's name
	channels := make(map[string]bool)
	for _, r := range t.resources {
		if r.channel == nil {
			continue
		}
		given := t.plan.Documents.resource(r.Kind, r.Name) != nil
		if given || r.edited() || t.affected[r.audience()] {
			concerned[r.Name] = true
			channels[r.Channel] = true
		}
	}
	all := slices.DeleteFunc(t.campaignsOn(channels), func(c schedule.Campaign) bool {
		d := t.after[c.Audience]
		return d == nil || schedule.Of(d, t.after, t.now).Is(schedule.Ended)
	})
	var own, others []schedule.Campaign
	for _, c := range all {
		if concerned[c.Name] {
			own = append(own, c)
		} else {
			others = append(others, c)
		}
	}
	reported := schedule.SeriesWarnings(campaignsOf(t.plan.Documents.Resources), t.given)
	unrelated := schedule.SeriesWarnings(others, t.after)
	series := schedule.Without(schedule.SeriesWarnings(all, t.after), slices.Concat(reported, unrelated))
	t.warnings = slices.Concat(t.warnings, schedule.MaxAgeWarnings(own, t.after, t.now), series)
}

// campaignsOn returns the campaigns that some channels have after the plan.
func (t *timingReview) campaignsOn(channels map[string]bool) []schedule.Campaign {
	var docs []*Document
	for _, r := range t.resources {
		wanted := channels[r.Channel] || (r.Kind == KindChannel && channels[r.Name])
		if !wanted {
			continue
		}
		if doc := t.plan.Documents.resource(r.Kind, r.Name); doc != nil {
			docs = append(docs, doc)
		} else if spec, err := t.kinds.parseStored(r.Resource); err == nil { // the status of an invalid one says so
			docs = append(docs, &Document{Kind: r.Kind, Name: r.Name, Spec: spec})
		}
	}
	return campaignsOf(docs)
}

// parseStored parses a stored resource. A campaign's canonical form always has a max_age, so only its text shows
// whether its author chose that. Without a text, the default value counts as not chosen.
func (ks Kinds) parseStored(r *Resource) (Spec, error) {
	kind, err := ks.Find(r.Kind)
	if err != nil {
		return Spec{}, err
	}
	spec, err := kind.Parse(Ref{r.Kind, r.Name}.String(), r.Spec)
	if err == nil && spec.Campaign != nil {
		spec.Campaign.StatesMaxAge = StatesMaxAge([]byte(r.Text))
	}
	return spec, err
}

// StatesMaxAge reports whether a resource's YAML or JSON has max_age.
func StatesMaxAge(document []byte) bool {
	var fields map[string]any
	return yaml.Unmarshal(document, &fields) == nil && fields["max_age"] != nil
}
