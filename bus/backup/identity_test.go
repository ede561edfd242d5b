package backup_test

import (
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestRestoreKeepsTheIdentityUnlessItRenames(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1<<34)
	id := func() string {
		id, _, err := s.conn.Identity(t.Context())
		testutil.Must(t, err)
		return id
	}
	docs, err := audience.Parse("buyers.yaml", []byte(`{audience: buyers, when: {event: Paid}}`))
	testutil.Must(t, err)
	_, err = s.conn.Definitions().Apply(t.Context(), docs, bus.ApplyOptions{})
	testutil.Must(t, err)
	_, err = s.conn.SetName(t.Context(), "production")
	testutil.Must(t, err)
	withoutID := s.backup() // as release 0.6.0 writes it
	original := id()

	testutil.Must(t, s.replace(t.Context(), withoutID, func(backup.Progress) {}))
	testutil.Must(t, s.conn.Rename(t.Context(), "production"))
	if got := id(); got != original {
		t.Errorf("after a restore under the same name: got the id %s, want %s", got, original)
	}
	testutil.Must(t, s.conn.Rename(t.Context(), "staging"))
	if got := id(); got == original {
		t.Errorf("under another name: got the id %s, want a new one", got)
	}
}
