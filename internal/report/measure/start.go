package measure

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/audience"
)

// unsavedStart returns the revision that started a measurement, if older snapshots may still be
// stored, and otherwise 0. Those can hold a discarded measurement with the same identity: that of
// an audience that was deleted and recreated, or edited and changed back.
func unsavedStart(ctx context.Context, conn *bus.Conn, d *audience.Definition) (uint64, error) {
	newest, err := conn.Definitions().Newest(ctx)
	if err != nil {
		return 0, err
	}
	saved, err := savedRevision(ctx, conn, newest)
	if err != nil {
		return 0, err
	}
	identity := d.Measurement()
	for revision := newest; revision > max(saved, 1); revision-- {
		_, before, err := conn.Definitions().Revision(ctx, revision-1)
		if err != nil {
			return 0, err
		}
		if !slices.ContainsFunc(before, func(old *audience.Definition) bool { return old.Measurement() == identity }) {
			return revision, nil
		}
	}
	return 0, nil
}

// savedRevision returns the revision, at most newest, that all stored snapshots have reached.
func savedRevision(ctx context.Context, conn *bus.Conn, newest uint64) (uint64, error) {
	partitions, err := conn.Partitions(ctx)
	if err != nil {
		return 0, err
	}
	for p := range partitions {
		checkpoint, err := conn.Checkpoint(ctx, p)
		if err != nil {
			return 0, fmt.Errorf("read the checkpoint of partition %d: %w", p, err)
		}
		if checkpoint == nil {
			return 0, nil
		}
		newest = min(newest, checkpoint.Revision)
	}
	return newest, nil
}
