package cluster

import (
	"slices"
	"testing"
	"time"
)

// TestChangesOfOwnerAreReported stores three changes, two of them in one step, and expects each to be
// reported once.
func TestChangesOfOwnerAreTold(t *testing.T) {
	t.Parallel()
	var told []HandOver
	m, err := New(Config{Name: "a", Partitions: 2, Recorded: func(h HandOver) { told = append(told, h) }})
	if err != nil {
		t.Fatal(err)
	}
	d := newDecision(Peer{Name: "a", ID: "1"}, time.Second, 2)
	change := func(p int, cause Cause, revision uint64) {
		d.claimed(0, claim{partition: p, record: Ownership{Owner: "a", ID: "1", Epoch: revision, Cause: cause}}, revision)
	}
	change(0, First, 1)
	change(1, Evicted, 2)
	m.show(d)
	m.show(d)
	change(0, Forced, 3)
	m.show(d)
	var got []Cause
	for _, h := range told {
		if h.To != "a" {
			t.Errorf("partition %d went to %q, want a", h.Partition, h.To)
		}
		got = append(got, h.Cause)
	}
	if want := []Cause{First, Evicted, Forced}; !slices.Equal(got, want) {
		t.Errorf("told of changes by %v, want %v", got, want)
	}
}
