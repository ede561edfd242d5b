package cluster

import (
	"encoding/json"
	"testing"
)

// TestRecordFormats pins the record formats. Builds of every evaluation version read them to detect each
// other's version.
func TestRecordFormats(t *testing.T) {
	t.Parallel()
	for _, f := range []struct {
		stored string
		as     any
	}{
		{`{"name":"a","id":"i","address":"127.0.0.1:1","started":"2026-01-02T03:04:05Z","leaving":true,"evaluation":7,"version":"v","machine":"m","beat":2,"server":"s","client":3}`, &Peer{}},
		{`{"owner":"a","id":"i","epoch":4,"since":"2026-01-02T03:04:05Z","from":"b","cause":"join"}`, &Ownership{}},
	} {
		if err := json.Unmarshal([]byte(f.stored), f.as); err != nil {
			t.Errorf("%T: %v", f.as, err)
		}
		if again, err := json.Marshal(f.as); err != nil || string(again) != f.stored {
			t.Errorf("%T is written as %s, %v, want %s", f.as, again, err, f.stored)
		}
	}
}
