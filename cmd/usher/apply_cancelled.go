package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
)

// editsOf returns the definitions that a plan adds or changes, and that a later change could cancel.
func editsOf(plan *admin.Plan) []control.Item {
	return slices.DeleteFunc(plan.Changes(), func(item control.Item) bool {
		_, isDefinition := item.Ref().Key()
		return plan.Ahead || !isDefinition || item.Change == control.Removed
	})
}

// checkNotCancelled fails if some edits of a revision never became active. A revision is also skipped when another
// audience is paused during its backfill, but its edits then keep their versions in a later one.
func checkNotCancelled(ctx context.Context, in admin.Installation, revision uint64, edits []control.Item) error {
	if len(edits) == 0 {
		return nil
	}
	now, err := in.List(ctx, &admin.Query{Skipped: revision})
	if err != nil {
		return fmt.Errorf("revision %d is stored, but a later change may have cancelled it: %w", revision, err)
	}
	versions := make(map[string]uint64, len(now.Documents))
	for _, doc := range now.Documents {
		versions[doc.Key] = doc.Version
	}
	lost := slices.DeleteFunc(slices.Clone(edits), func(item control.Item) bool { return versions[item.Ref().String()] == item.Version })
	if !now.Skipped || len(lost) == 0 {
		return nil
	}
	err = fmt.Errorf("a later change cancelled the edit of %s before it became active", listedItems(lost))
	return &remedyError{err, "`usher audit` shows who made it, and `usher get` lists the current versions"}
}
