package control

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// loadedModel returns the model that a sync's document loads, or "".
func (doc *Document) loadedModel() string { return modelAmong(doc.Spec.Needs) }

// loadsModel reports whether a plan adds or removes a resource that loads a model.
func (p *Plan) loadsModel(item Item) bool {
	return slices.ContainsFunc(p.writes, func(w resourceWrite) bool {
		needs := w.next.Needs
		if w.item.Change == Removed {
			needs = w.before.Needs
		}
		return w.item == item && modelAmong(needs) != ""
	})
}

func modelAmong(needs []membership.AudienceKey) string {
	for _, key := range needs {
		if kind, name := audience.SplitKey(key); kind == audience.KindModel {
			return name
		}
	}
	return ""
}

// checkOneSyncPerModel refuses a plan after which two syncs load one model.
func (s *Service) checkOneSyncPerModel(ctx context.Context, d *Documents, plan *Plan) error {
	if !slices.ContainsFunc(d.Resources, func(doc *Document) bool { return doc.loadedModel() != "" }) {
		return nil
	}
	stored, err := s.unplanned(ctx, plan, func(r *Resource) (audience.Place, bool) { return audience.Place{}, len(r.Needs) > 0 })
	if err != nil {
		return err
	}
	return d.checkSecondSyncs(stored)
}

// checkSecondSyncs refuses the syncs whose model a stored or an earlier one loads. Each would remove the other's rows.
func (d *Documents) checkSecondSyncs(stored []*Document) error {
	loaders := make(map[string]string)
	for _, doc := range stored {
		loaders[doc.loadedModel()] = doc.Name
	}
	var wrong audience.Diagnostics
	for _, doc := range d.Resources {
		model := doc.loadedModel()
		first, taken := loaders[model]
		if model == "" || !taken {
			loaders[model] = doc.Name
			continue
		}
		wrong = append(wrong, audience.Diagnostic{
			Place:   doc.Place,
			Message: fmt.Sprintf("sync %s: sync %s already loads model %s, and a model has only one", doc.Name, first, model),
			Remedy:  fmt.Sprintf("edit sync %s; a query can join several tables", first),
		})
	}
	if len(wrong) > 0 {
		return d.Sorted(wrong)
	}
	return nil
}
