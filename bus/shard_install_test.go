package bus

import (
	"errors"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
)

// TestStartWhileMigrationEnds: a starting node has read the unsharded installation, and lists the
// streams after another node has deleted the bucket.
func TestStartWhileMigrationEnds(t *testing.T) {
	t.Parallel()
	s := newOldSite(t, 2, 1)
	stale, err := s.conn.Installation(t.Context())
	check(t, err)
	check(t, s.migrate(nil))
	check(t, s.conn.checkLostStreams(t.Context(), &stale, false))

	check(t, s.conn.js.DeleteStream(t.Context(), subject.SnapshotLayout(2).Stream(1)))
	if err := s.conn.checkLostStreams(t.Context(), &stale, false); !errors.Is(err, ErrIncomplete) {
		t.Errorf("without a shard: got %v, want %v", err, ErrIncomplete)
	}
	s.dropLayout()
	if err := s.conn.checkLostStreams(t.Context(), &stale, false); !errors.Is(err, ErrIncomplete) {
		t.Errorf("unsharded and without the bucket: got %v, want %v", err, ErrIncomplete)
	}
}
