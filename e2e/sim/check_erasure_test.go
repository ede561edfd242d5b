package sim

import (
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestResentMarker resends a marker of a key whose erasure was requested. As with any retry, the ledger must
// allow an edit to count it twice beyond the margin, and only there.
func TestResentMarker(t *testing.T) {
	const key = "ada"
	payload := []byte(`{"type":"track","userId":"ada","event":"mark-1","messageId":"mark-1"}`)
	margin := int64(rules.Margin(logRetention))
	for delay, want := range map[int64]bool{margin / 2: false, margin + 1: true} {
		w, p := newWorld(Config{SignIns: true, Seed: 1}), partitionOf(key)
		w.markers = []marker{{key: key, payload: string(payload), drawn: w.now, stored: true, first: w.now}}
		w.keyAt[logPlace{p, w.bus.Append(p, partition.EventMessage, membership.JSON, payload)}] = key
		w.requested = append(w.requested, key)
		w.now += delay * millisecond
		for len(w.keyAt) < 2 { // some calls lift the block instead
			w.afterErasure()
		}
		if m := w.markers[0]; m.again != want || m.stale {
			t.Errorf("after %d ms: late duplicate %t, stale %t, want %t and false", delay, m.again, m.stale, want)
		}
	}
}
