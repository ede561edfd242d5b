package backup_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// refuseOnce makes the first restore of a log fail as on Windows: the stream is created, and stays empty.
func (s *site) refuseOnce(description string) *atomic.Int32 {
	s.t.Helper()
	const diverted = "test.restore"
	log := subject.LogStream(0)
	request := "$JS.API.STREAM.RESTORE." + log
	account := s.srv.GlobalAccount()
	testutil.Must(s.t, account.AddMapping(request, diverted))
	refusals := new(atomic.Int32)
	_, err := s.conn.NATS().Subscribe(diverted, func(m *nats.Msg) {
		refusals.Add(1)
		account.RemoveMapping(request)
		if _, err := s.js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: log}); err != nil {
			s.t.Error(err)
		}
		if err := m.Respond(fmt.Appendf(nil, `{"error": {"code": 500, "err_code": 10062, "description": %q}}`, description)); err != nil {
			s.t.Error(err)
		}
	})
	testutil.Must(s.t, err)
	return refusals
}

func TestRestoreRepeatsAStreamWhoseFolderWasBusy(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "first")
	f := s.backup()
	testutil.Must(t, s.conn.Restoration().Clear(t.Context()))
	refusals := s.refuseOnce(`restore failed: error purging stream: rename C:\data\msgs C:\data\__msgs__: Sharing violation.`)
	testutil.Must(t, f.Restore(t.Context(), s.conn, func(backup.Progress) {}))
	if got := refusals.Load(); got != 1 {
		t.Errorf("got %d refusals, want 1", got)
	}
	s.wantUsable("first")
}

func TestRestoreReportsAnyOtherRefusal(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "first")
	f := s.backup()
	testutil.Must(t, s.conn.Restoration().Clear(t.Context()))
	const refusal = "restore failed: no space left on device"
	s.refuseOnce(refusal)
	if err := f.Restore(t.Context(), s.conn, nil); err == nil || !strings.Contains(err.Error(), refusal) {
		t.Errorf("got %v, want %q", err, refusal)
	}
}
