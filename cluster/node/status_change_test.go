package node

import (
	"testing"

	"github.com/usher-audiences/usher/actors"
)

func TestChangeProgressCoversEarliestStage(t *testing.T) {
	t.Parallel()
	type status = actors.PartitionStatus
	backfill := func(revision uint64, done float64, elapsed int64) *actors.ChangeStatus {
		return &actors.ChangeStatus{Revision: revision, Stage: actors.StageBackfill, Done: done, Elapsed: elapsed}
	}
	sweep := func(done float64) *actors.ChangeStatus {
		return &actors.ChangeStatus{Revision: 2, Stage: actors.StageSweep, Done: done, Elapsed: 9000}
	}
	for name, c := range map[string]struct {
		a, b status
		want ChangeProgress
	}{
		"taking turns":     {status{Change: backfill(2, 0, 3000)}, status{Change: backfill(2, 0.5, 4000)}, ChangeProgress{*backfill(2, 0.25, 4000), 12_000, false}},
		"one is unowned":   {status{}, status{Change: sweep(0.5)}, ChangeProgress{*sweep(0.25), 27_000, false}},
		"one is finished":  {status{Revision: 2}, status{Change: sweep(0.5)}, ChangeProgress{*sweep(0.75), 3000, false}},
		"live":             {status{Revision: 2}, status{Revision: 2, Change: sweep(0.5)}, ChangeProgress{*sweep(0.75), 3000, true}},
		"a live stop":      {status{Stopped: 3, Change: sweep(0)}, status{Stopped: 3, Change: sweep(0)}, ChangeProgress{*sweep(0), 0, true}},
		"a later stage":    {status{Change: sweep(0)}, status{Change: backfill(2, 0, 3000)}, ChangeProgress{*backfill(2, 0.5, 3000), 3000, false}},
		"a later revision": {status{Change: backfill(3, 0, 1)}, status{Change: sweep(0)}, ChangeProgress{*sweep(0.5), 9000, false}},
		"just begun":       {status{}, status{Change: backfill(2, 0.5, 10)}, ChangeProgress{*backfill(2, 0.25, 10), 0, false}},
		"nothing done":     {status{}, status{Change: sweep(0)}, ChangeProgress{*sweep(0), 0, false}},
	} {
		got := changeProgress([]OwnedPartition{{PartitionStatus: c.a}, {PartitionStatus: c.b}})
		if got == nil || *got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
	if got := changeProgress(make([]OwnedPartition, 2)); got != nil {
		t.Errorf("without a change: got %+v, want nil", got)
	}
}
