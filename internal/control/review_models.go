package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control/modelcolumns"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// modelWarnings reviews how the definitions read models after a plan that has documents.
func (s *Service) modelWarnings(ctx context.Context, plan *Plan, all Definitions) (audience.Diagnostics, error) {
	if !all.hasModel() {
		return nil, nil
	}
	set, err := all.compile()
	if err != nil {
		return nil, err
	}
	resources, err := s.documentsAfter(ctx, plan)
	if err != nil {
		return nil, err
	}
	manifest, err := s.conn.Definitions().ManifestAt(ctx, plan.Definitions.Revision)
	if err != nil {
		return nil, err
	}
	after := &modelUse{set: set, resources: resources}
	found := slices.Concat(after.unloadedWarnings(plan.Documents), after.columnWarnings(plan, &manifest))
	if len(plan.Definitions.Added)+len(plan.Definitions.Changed) == 0 {
		return found, nil
	}
	_, before, err := s.conn.Definitions().RuleSet(ctx, plan.Definitions.Revision)
	if err != nil {
		return found, err
	}
	// A disclosure may be meant, and its author has no way to say so. It is therefore reported once.
	known := disclosures(before)
	for _, d := range disclosures(after.set) {
		if !slices.ContainsFunc(known, d.isWithin) {
			found = append(found, d.finding(plan.Documents))
		}
	}
	return found, nil
}

// columnWarnings names the columns that the plan's documents read although no load has brought them, and the text
// that formulas calculate with.
func (u *modelUse) columnWarnings(plan *Plan, stored *bus.Manifest) (found audience.Diagnostics) {
	for _, declared := range u.set.Models() {
		loaded, _ := stored.Model(declared.Name) // a new model has no columns
		source := modelcolumns.Source{Columns: loaded.Columns}
		var editedAt audience.Place // of its sync, if the plan adds or changes that
		if loader := u.loader(declared.Name); loader != nil {
			source.IsText = loader.Spec.Loads.IsText
			if slices.ContainsFunc(plan.Changes(), func(item Item) bool { return item.Ref() == loader.ref() }) {
				editedAt = loader.Place
				source.Columns = nil // its next run may bring more, and names those that it lacks
			}
		}
		for _, w := range modelcolumns.Check(u.set, declared.Name, source) {
			if _, isGiven := plan.Documents.Sources[w.File]; !isGiven {
				w.Place = editedAt
			}
			w.Lenient = true
			if w.Place != (audience.Place{}) && !slices.Contains(found, w) {
				found = append(found, w)
			}
		}
	}
	return found
}

// storedColumnWarnings names the columns that some stored definitions read although no load has brought them.
func (s *Service) storedColumnWarnings(ctx context.Context, all Definitions) (found audience.Diagnostics, err error) {
	if !all.hasModel() {
		return nil, nil
	}
	set, err := all.compile()
	if err != nil {
		return nil, err
	}
	manifest, err := s.conn.Definitions().Manifest(ctx)
	for i := range manifest.Models {
		loaded := &manifest.Models[i]
		found = append(found, modelcolumns.Check(set, loaded.Name, modelcolumns.Source{Columns: loaded.Columns})...)
	}
	return found, err
}

// unloadedWarnings names the models that some documents read, and that no sync loads.
func (u *modelUse) unloadedWarnings(d *Documents) (found audience.Diagnostics) {
	var reported []string
	for _, def := range d.Definitions {
		for _, name := range modelsRead(u.set, def.Audience) {
			if u.loader(name) != nil || slices.Contains(reported, name) {
				continue
			}
			reported = append(reported, name)
			found = append(found, audience.Diagnostic{
				Place: def.Place, Lenient: true,
				Message: fmt.Sprintf("%s reads model %s, which no sync loads", def.Audience, name),
				Remedy:  fmt.Sprintf("apply a sync with model: %s; triggers that depend on the model wait for its first load", name),
			})
		}
	}
	return found
}

// disclosure is what a public definition tells a visitor about each row of a model. A page can send an event with any
// id, and then read the result.
type disclosure struct {
	by      Ref
	model   string
	columns []string // sorted
	// shown says that the visitor gets the columns' values. Otherwise they learn whether a comparison holds.
	shown bool
}

// disclosures returns those of all public definitions.
func disclosures(set *rules.RuleSet) (all []disclosure) {
	models := make(map[string]*audience.Model)
	for _, m := range set.Models() {
		models[m.Name] = m
	}
	for _, d := range slices.Concat(set.Definitions(), set.Attributes()) {
		if !d.Public() || d.Status == audience.Shadow {
			continue
		}
		shown, tested := make(map[string][]string), make(map[string][]string) // columns, by model
		for _, read := range set.ModelReads(d.Audience) {
			if !read.Decides || (read.Current != nil && read.Current.IgnoresPages(models[read.Model])) {
				continue
			}
			for _, column := range read.Columns {
				if !d.IsAudience() && yieldsColumn(&read, column) {
					shown[read.Model] = append(shown[read.Model], column)
				} else {
					tested[read.Model] = append(tested[read.Model], column)
				}
			}
		}
		all = slices.Concat(all, disclosuresOf(d.Definition, shown, true), disclosuresOf(d.Definition, tested, false))
	}
	return all
}

// yieldsColumn reports whether a column that an attribute reads may be part of its value.
func yieldsColumn(read *model.Read, column string) bool {
	return read.Current == nil || slices.Contains(read.Current.Columns, column)
}

func disclosuresOf(d *audience.Definition, columns map[string][]string, shown bool) (all []disclosure) {
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		sorted := slices.Compact(slices.Sorted(slices.Values(columns[name])))
		all = append(all, disclosure{by: RefOf(d.Audience), model: name, columns: sorted, shown: shown})
	}
	return all
}

// isWithin reports whether another disclosure of the same definition includes this one.
func (d *disclosure) isWithin(other disclosure) bool {
	lacks := func(column string) bool { return !slices.Contains(other.columns, column) }
	return d.by == other.by && d.model == other.model && d.shown == other.shown && !slices.ContainsFunc(d.columns, lacks)
}

func (d *disclosure) finding(documents *Documents) audience.Diagnostic {
	found := audience.Diagnostic{Place: documents.placeOf(d.by, Ref{KindModel, d.model})}
	columns, who := strings.Join(d.columns, ", "), fmt.Sprintf("%s %s", d.by.Kind, d.by.Name)
	if d.shown {
		found.Lenient = true
		found.Message = fmt.Sprintf("%s is public, and a page can name any row of model %s: visitors can read %s of every row", who, d.model, columns)
	} else {
		found.Note = true
		found.Message = fmt.Sprintf("%s is public, and a page can name any row of model %s: visitors can learn whether its %s meets the rule", who, d.model, columns)
	}
	found.Remedy = "if that is confidential, write public: false, which hides it from pages"
	return found
}
