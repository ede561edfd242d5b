package admin

import (
	"slices"

	"github.com/usher-audiences/usher/internal/control"
)

// Campaign is one that was launched beside the files of a pruning change.
type Campaign struct {
	Name string `json:"name" example:"destination/reminder"`
	By   string `json:"by,omitempty" doc:"Who changed it last."`
	Kept bool   `json:"kept,omitempty" doc:"The change does not delete it."`
}

// describeLaunched sets the parts of a plan that concern launched campaigns.
func (p *Plan) describeLaunched(launched *control.Launched) {
	for i := range launched.Campaigns {
		c := &launched.Campaigns[i]
		ref := control.Ref{Kind: c.Kind, Name: c.Name}
		p.Launched = append(p.Launched, Campaign{Name: ref.String(), By: c.By, Kept: !p.Has(ref, control.Removed)})
	}
	p.Spared = Text(launched.Spared)
}

func (p *Plan) launched(item control.Item) bool {
	return slices.ContainsFunc(p.Launched, func(c Campaign) bool { return c.Name == item.Ref().String() })
}
