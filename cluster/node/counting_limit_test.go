package node

import (
	"testing"

	"github.com/usher-audiences/usher/cluster/recorded"
)

// TestFinishedPreviewsMakeRoom runs more previews in a row than a node holds at a time.
func TestFinishedPreviewsMakeRoom(t *testing.T) {
	t.Parallel()
	n := startForTest(t, nil)
	nc := connect(t, n)
	for i := range 2*countingsMax + 1 {
		if err := Preview(t.Context(), nc, Draft{Definitions: carts}, func(*recorded.Forecast) {}); err != nil {
			t.Fatalf("preview %d: %v", i+1, err)
		}
	}
	n.services.stopping.Lock()
	defer n.services.stopping.Unlock()
	if got := len(n.services.countings); got > countingsMax {
		t.Errorf("the node holds %d previews, want at most %d", got, countingsMax)
	}
}
