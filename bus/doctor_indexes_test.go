package bus

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/replay/sizing"
)

func TestIndexesGetASeparateNote(t *testing.T) {
	t.Parallel()
	const gb = 1 << 30
	for name, tt := range map[string]struct {
		transitions, subjects uint64
		budget, limit         int64
		other                 *memberResponse
		says                  string
	}{
		"a small stream":    {transitions: 1e4, limit: 4 * gb},
		"all kept":          {transitions: 5e6, budget: gb, limit: 4 * gb, says: "all fit"},
		"not set":           {transitions: 5e6, limit: 4 * gb, says: "--index-memory 1024MB"},
		"turned off":        {transitions: 5e6, budget: -1, limit: 4 * gb, says: "none are kept"},
		"little room":       {transitions: 5e6, subjects: 2e6, limit: 4 * gb, says: "--index-memory 701MB"},
		"beyond the limit":  {transitions: 5e7, budget: gb, limit: 4 * gb, says: "take turns; to keep more, first give"},
		"beside 0.9.0":      {transitions: 5e6, budget: gb, other: &memberResponse{Name: "b", Answers: true, MaxLevel: 23}, says: "node b"},
		"a silent node":     {transitions: 5e6, budget: gb, other: &memberResponse{Name: "b", MaxLevel: 24}, says: "node b"},
		"an unknown server": {transitions: 5e6, says: "GOMEMLIMIT"},
	} {
		e := &examination{inst: Installation{Partitions: 2, SnapshotShards: 2}}
		e.noteIndexBudget(memberResponse{Name: "a", Answers: true, MaxLevel: 24, IndexMemory: tt.budget})
		if tt.other != nil {
			e.noteIndexBudget(*tt.other)
		}
		streams := placedStreams(tt.subjects, "abc", "abc", "abc")
		streams[2].State.Msgs = tt.transitions
		limits := map[string]int64{"a": 16 * gb, "b": tt.limit, "c": 16 * gb}
		e.memoryFinding(&visitorOutlook{Projection: new(sizing.Projection)}, &serverMemory{streams: streams, limits: limits})
		if e.findings[0].Severity != Fine || (len(e.findings) == 1) != (tt.says == "") {
			t.Errorf("%s: got %+v, want subjects that are fine, and a note only with %q", name, e.findings, tt.says)
		}
		for _, got := range e.findings[1:] {
			if got.Severity != Note || !strings.Contains(got.Found+"; "+got.Remedy, tt.says) {
				t.Errorf("%s: got %+v, want a note with %q", name, got, tt.says)
			}
		}
	}
}
