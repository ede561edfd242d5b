package backup_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

func (s *site) id() string {
	s.t.Helper()
	id, _, err := s.conn.Identity(s.t.Context())
	testutil.Must(s.t, err)
	return id
}

// crashWhileRestoring begins a replacement, and loses its connection once the backup's id is on the server.
func (s *site) crashWhileRestoring(f *backup.File) {
	doomed := s.connect(nil)
	crash := func(p backup.Progress) {
		if p.Phase == backup.Restoring && p.Stream == subject.StreamStrays { // it follows the definitions
			doomed.NATS().Close()
		}
	}
	options := backup.ReplaceOptions{SavePath: s.save, Progress: crash}
	wantErrors(s.t, f.ReplaceWith(s.t.Context(), doomed, options), backup.ErrUnfinished)
}

func TestOnlyAMoveBringsTheBackupsID(t *testing.T) {
	t.Parallel()
	production := newSite(t, roomy)
	original := production.id()
	out, err := os.Create(filepath.Join(t.TempDir(), "backup.zip"))
	testutil.Must(t, err)
	_, err = backup.WriteStopped(t.Context(), production.conn, out, func(backup.Progress) {})
	testutil.Must(t, err)
	testutil.Must(t, out.Close())

	const newID, replaced, backups = "a new id", "the replaced id", "the backup's id"
	empty := func(s *site, _ *backup.File) { testutil.Must(s.t, s.conn.Uninstall(s.t.Context())) }
	for name, c := range map[string]struct {
		prepare func(*site, *backup.File)
		want    string
	}{
		"onto empty servers": {prepare: empty, want: newID},
		"a replacement":      {prepare: func(*site, *backup.File) {}, want: replaced},
		"after a killed one": {prepare: (*site).crashWhileRestoring, want: replaced},
		"a move":             {prepare: func(_ *site, f *backup.File) { f.Moved = true }, want: backups},
		"after a killed drill": {want: newID, prepare: func(s *site, f *backup.File) {
			empty(s, f)
			s.crashWhileRestoring(f)
		}},
		"without definitions": {want: newID, prepare: func(s *site, _ *backup.File) {
			testutil.Must(s.t, s.js.DeleteStream(s.t.Context(), "KV_"+subject.BucketDefinitions))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, f := newSite(t, roomy), open(t, out.Name())
			known := map[string]string{s.id(): replaced, original: backups}
			c.prepare(s, f)
			testutil.Must(t, f.Replace(t.Context(), s.conn, nil))
			got, isKnown := known[s.id()]
			if !isKnown {
				got = newID
			}
			if got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestAnotherNameGivesANewID(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy)
	_, err := s.conn.SetName(t.Context(), "production")
	testutil.Must(t, err)
	original := s.id()
	testutil.Must(t, s.conn.Rename(t.Context(), "production"))
	if got := s.id(); got != original {
		t.Errorf("under the same name: got the id %s, want %s", got, original)
	}
	testutil.Must(t, s.conn.Rename(t.Context(), "staging"))
	if got := s.id(); got == original {
		t.Errorf("under another name: got the id %s, want a new one", got)
	}
}
