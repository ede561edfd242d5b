package backtest

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/modelcolumns"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// ModelFile is a table that has a model's rows for a whole offline run.
type ModelFile struct{ Name, Path string }

// WithModelFiles returns the rule set of some documents with the rows of files, which it reads as their syncs would. The
// set must not be configured yet. The warnings are about columns, and warn gets those about rows.
//
// A model that is read needs a file: as an empty table, it would give wrong members without a sign.
func WithModelFiles(
	ctx context.Context, set *rules.RuleSet, documents *control.Documents, files []ModelFile, warn func(ModelFile, string),
) (*rules.RuleSet, audience.Diagnostics, error) {
	if err := checkModelFiles(set, files); err != nil {
		return nil, nil, err
	}
	var found audience.Diagnostics
	tables, listed := make(model.Tables), make(map[string][]string)
	for _, file := range files {
		declared, sync := findModel(set, file.Name), syncOf(documents, file.Name)
		table, source, err := traitsync.ReadModelFile(ctx, file.Path, declared, sync, func(text string) { warn(file, text) })
		if err != nil {
			return nil, nil, fmt.Errorf("--model %s: %w", file.Name, err)
		}
		if table.Len() == 0 {
			return nil, nil, fmt.Errorf("--model %s: %s has no rows", file.Name, file.Path)
		}
		tables[file.Name], listed[file.Name] = table, source.Columns
		found = append(found, modelcolumns.Check(set, file.Name, source)...)
	}
	return set.WithColumns(listed).WithRows(tables), found, nil
}

// checkModelFiles checks that each file has a model, and each model that is read a file.
func checkModelFiles(set *rules.RuleSet, files []ModelFile) error {
	for _, file := range files {
		if findModel(set, file.Name) == nil {
			return fmt.Errorf("--model %s: the definitions declare no such model; add a document that starts with model: %[1]s", file.Name)
		}
	}
	for _, declared := range set.Models() {
		given := slices.ContainsFunc(files, func(f ModelFile) bool { return f.Name == declared.Name })
		if at, read := firstRead(set, declared); read && !given {
			return fmt.Errorf("%s: this reads model %s, which has no rows here: pass --model %[2]s=FILE", at, declared.Name)
		}
	}
	return nil
}

// firstRead returns a place at which a rule set reads a model.
func firstRead(set *rules.RuleSet, declared *audience.Model) (at audience.Place, found bool) {
	for _, read := range set.AllModelReads() {
		if read.Model == declared.Name {
			return read.Place, true
		}
	}
	for _, d := range set.Declarations() {
		if e := d.Entity; e != nil && declared.Covers(e.ID) && !slices.Contains(declared.IDs, e.ID) {
			return d.Place, true
		}
	}
	return at, false
}

func findModel(set *rules.RuleSet, name string) *audience.Model {
	for _, declared := range set.Models() {
		if declared.Name == name {
			return declared
		}
	}
	return nil
}

// syncOf returns the canonical document of a model's sync, or nil.
func syncOf(documents *control.Documents, name string) []byte {
	for _, doc := range documents.Resources {
		if doc.Kind == syncs.Kind && slices.Contains(doc.Spec.Needs, audience.ModelKey(name)) {
			return doc.Spec.JSON
		}
	}
	return nil
}
