package stored

import (
	"context"
	"fmt"
	"maps"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

// ReadRevisions sets Revisions, Levels and Models to those that are stored. No cleaning may have deleted a version of a
// model.
func (in *Installation) ReadRevisions(ctx context.Context, stored *bus.Definitions) error {
	newest, err := stored.Newest(ctx)
	if err != nil {
		return err
	}
	in.Revisions = make(map[uint64][]audience.Versioned)
	in.Levels = make(map[uint64]level.Level)
	in.Models = make(map[uint64]audit.Models)
	for revision := range newest + 1 {
		if err := in.readRevision(ctx, stored, revision); err != nil {
			return fmt.Errorf("revision %d: %w", revision, err)
		}
	}
	return nil
}

func (in *Installation) readRevision(ctx context.Context, stored *bus.Definitions, revision uint64) error {
	manifest, definitions, err := stored.Revision(ctx, revision)
	if err != nil {
		return err
	}
	in.Levels[revision] = manifest.Level()
	for i, d := range definitions {
		in.Revisions[revision] = append(in.Revisions[revision], audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version})
	}
	tables := make(map[string]audit.Table)
	for _, m := range manifest.Models {
		rows, err := stored.Rows(ctx, &manifest, m.Name)
		if err != nil {
			return err
		}
		tables[m.Name] = audit.Table{Columns: m.Columns, Rows: maps.Collect(rows.All())}
	}
	in.Models[revision] = audit.Models{Tables: tables, Load: manifest.LastEdit() != revision, News: manifest.IsNews()}
	return nil
}
