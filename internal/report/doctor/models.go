package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/report/models"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const checkModels = "models"

const (
	// Some events name a product that is newer than the last load, or gone. A path is reported once more than
	// unmatchedPercentMax of its events find no row, and at least unmatchedMin of them.
	unmatchedPercentMax = 20
	unmatchedMin        = 10
)

// IDMatches says how well the ids of the latest events match a model's rows.
func (s *Site) IDMatches(ctx context.Context, name string) ([]models.IDMatch, error) {
	r, err := s.report(ctx, new(sample))
	if err != nil {
		return nil, err
	}
	return append([]models.IDMatch{}, r.matches[name]...), nil
}

// examineModels adds the findings about the models to the report, and their matches. It downloads a model's rows only
// if the sample has ids for it.
func (r *siteReport) examineModels(ctx context.Context, stored *bus.Definitions, manifest *bus.Manifest, ids *models.Sample) error {
	all := models.Statuses(manifest, r.definitions, r.resources)
	if len(all) == 0 {
		return nil
	}
	_, set, err := stored.RuleSet(ctx, manifest.Revision)
	if err != nil {
		return err
	}
	r.matches = make(map[string][]models.IDMatch)
	var found []finding
	for i := range all {
		m := &all[i]
		if ids.Has(m.IDs) {
			rows, err := stored.Rows(ctx, manifest, m.Name)
			if err != nil {
				return err
			}
			r.matches[m.Name] = ids.Match(m.IDs, rows)
		}
		found = append(found, modelFindings(m, readersOf(m.Name, r.definitions, set), r.matches[m.Name])...)
	}
	if len(found) == 0 {
		found = []finding{fine(checkModels, "each model in use has a sync and rows, and no id path of the latest events often misses them")}
	}
	r.findings = append(r.findings, found...)
	return nil
}

// modelReader is a definition's use of a model.
type modelReader struct {
	by control.Ref
	model.Read
}

// readersOf returns the uses of a model by the definitions that are not paused. Those of one definition are adjacent.
func readersOf(name string, definitions []*audience.Definition, set *rules.RuleSet) (readers []modelReader) {
	for _, d := range definitions {
		if d.Status == audience.Paused {
			continue
		}
		for _, read := range set.ModelReads(d.Audience) {
			if read.Model == name {
				readers = append(readers, modelReader{by: control.RefOf(d.Audience), Read: read})
			}
		}
	}
	return readers
}

// modelFindings reports what keeps the readers of a model from its rows. A model that nothing reads harms nobody.
func modelFindings(m *models.Status, readers []modelReader, matches []models.IDMatch) (found []finding) {
	warn := func(text, remedy string, chosen func(*modelReader) bool) {
		var affects []control.Ref
		for i := range readers {
			if chosen(&readers[i]) {
				affects = append(affects, readers[i].by)
			}
		}
		if len(affects) > 0 {
			f := eventsWarning(string(audience.ModelKey(m.Name)), text, remedy, slices.Compact(affects))
			f.Check = checkModels
			found = append(found, f)
		}
	}
	every := func(*modelReader) bool { return true }
	addSync := fmt.Sprintf("apply a sync with `model: %s`", m.Name)
	switch {
	case m.Sync == "" && m.Loaded():
		warn(fmt.Sprintf("no sync loads the model %s, so its rows no longer change", m.Name), addSync, every)
	case m.Sync == "":
		warn(fmt.Sprintf("no sync loads the model %s, so it has no rows", m.Name), addSync, every)
	case !m.Loaded():
		warn(fmt.Sprintf("the sync %s has not loaded the model %s yet, so it has no rows", m.Sync, m.Name),
			fmt.Sprintf("`usher schedules list` shows its last run, and `usher schedules run %s` starts one", m.Sync), every)
	}
	if !m.Loaded() {
		return found
	}
	for _, match := range matches {
		if match.Unmatched < unmatchedMin || 100*match.Unmatched <= unmatchedPercentMax*match.Events {
			continue
		}
		warn(describeUnmatched(m.Name, &match),
			"ids match by their exact text: send the id as the table has it, change the sync's key, or add the missing rows",
			func(r *modelReader) bool { return r.ID == match.Path || readsIDsOfEvents(r) })
	}
	return found
}

// readsIDsOfEvents reports whether a use takes the ids of current rows from events, rather than from a trait.
func readsIDsOfEvents(r *modelReader) bool {
	if r.Current == nil {
		return false
	}
	_, fromEvents := r.Current.ID.Of.(*audience.Aggregate)
	return fromEvents
}

func describeUnmatched(name string, m *models.IDMatch) string {
	text := fmt.Sprintf("%d of the latest %d events with %s find no row of the model %s: an event has %q",
		m.Unmatched, m.Events, m.Path, name, m.Example)
	if m.RowExample == "" {
		return text + ", and the model is empty"
	}
	return text + fmt.Sprintf(", and a row has %q", m.RowExample)
}
