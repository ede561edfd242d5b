package actors

import (
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
)

// TestAddressScanAfterErasure: a scan that read a snapshot before its erasure must not bring the key back. An
// unreadable snapshot stays a candidate, and an unfinished index cannot be searched.
func TestAddressScanAfterErasure(t *testing.T) {
	t.Parallel()
	x := newAddressIndex(&[]string{"email"})
	x.remove("erased")
	x.addStored(&partition.SnapshotHead{Key: "erased"})
	x.addStored(&partition.SnapshotHead{Key: "unread"})
	if x.snapshot() != nil {
		t.Error("an unfinished index can be searched")
	}
	x.finish()
	hashes := x.snapshot()[0]
	if e, _ := hashes.Get("unread"); e != unreadEntry || hashes.Len() != 1 {
		t.Errorf("got the entry %d among %d, want only the unread one", e, hashes.Len())
	}
}
