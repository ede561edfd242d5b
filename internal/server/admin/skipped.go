package admin

import "context"

// skippedMax bounds the revisions that the logs skip at once.
const skippedMax = 64

// skipped reports whether the logs went from an earlier revision directly to a later one.
func (d *Direct) skipped(ctx context.Context, revision uint64) (bool, error) {
	for back := uint64(1); back <= min(revision, skippedMax); back++ {
		next, err := d.conn.Definitions().Next(ctx, revision-back)
		if err != nil || next > revision {
			return err == nil, err
		}
	}
	return false, nil
}
