package node

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/placement"
)

// TestMayOwn checks that each partition has a copy on the node that takes it over, and that more nodes copy less.
func TestMayOwn(t *testing.T) {
	t.Parallel()
	const partitions = 64
	names := []string{"a", "b", "c", "d"}
	var peers []cluster.Peer
	for _, name := range names {
		peers = append(peers, cluster.Peer{Name: name})
	}
	owners := placement.Assign(make([]string, partitions), names)
	for i, failed := range names {
		for p, heir := range placement.Assign(owners, slices.Delete(slices.Clone(names), i, i+1)) {
			if !slices.Contains(mayOwn(heir, owners, peers), p) {
				t.Errorf("%s takes partition %d after %s has failed, without a copy", heir, p, failed)
			}
		}
		if n := len(mayOwn(failed, owners, peers)); n > partitions*2/3 {
			t.Errorf("%s copies %d of %d partitions", failed, n, partitions)
		}
	}
}
