package node

import (
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors"
)

// ChangeProgress is the progress of the oldest unfinished definition change, over all partitions.
type ChangeProgress struct {
	actors.ChangeStatus
	// Remaining estimates the milliseconds until the stage ends. It is absent until there is a basis for that.
	Remaining int64 `json:"remaining,omitempty"`
	// Live reports that every log has the change, so that it applies to each visitor who sends an event.
	Live bool `json:"live,omitempty"`
}

// estimateAfter is how long a stage must have run before its rate is extrapolated.
const estimateAfter = 2 * time.Second

// changeProgress returns the progress of the earliest stage that any partition is in, or nil. Partitions share
// the processors and may take turns, so the estimate uses their mean and not the slowest.
func changeProgress(partitions []OwnedPartition) *ChangeProgress {
	var all *ChangeProgress
	for i := range partitions {
		if c := partitions[i].Change; c != nil && (all == nil || precedes(c, &all.ChangeStatus)) {
			all = &ChangeProgress{ChangeStatus: *c}
		}
	}
	if all == nil {
		return nil
	}
	done := 0.0
	for i := range partitions {
		switch p := &partitions[i]; {
		case p.Change != nil && !precedes(&all.ChangeStatus, p.Change):
			done += p.Change.Done
			all.Elapsed = max(all.Elapsed, p.Change.Elapsed)
		case p.Change != nil || p.Revision >= all.Revision:
			done++
		}
	}
	lacks := func(p OwnedPartition) bool { return max(p.Revision, p.Stopped) < all.Revision }
	all.Live = all.Stage == actors.StageSweep && !slices.ContainsFunc(partitions, lacks)
	all.Done = done / float64(len(partitions))
	if all.Done > 0 && all.Elapsed >= estimateAfter.Milliseconds() {
		all.Remaining = int64(float64(all.Elapsed) * (1 - all.Done) / all.Done)
	}
	return all
}

func precedes(a, b *actors.ChangeStatus) bool {
	if a.Revision != b.Revision {
		return a.Revision < b.Revision
	}
	return a.Stage == actors.StageBackfill && b.Stage == actors.StageSweep
}

// liveRevision returns the newest revision that every partition has activated.
func liveRevision(partitions []OwnedPartition) (revision uint64) {
	for i := range partitions {
		if i == 0 || partitions[i].Revision < revision {
			revision = partitions[i].Revision
		}
	}
	return revision
}
