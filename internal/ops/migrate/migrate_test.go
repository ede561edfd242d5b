package migrate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// withServer runs a server on dir while use runs.
func withServer(t *testing.T, dir string, use func(*bus.Conn, store)) {
	t.Helper()
	server, err := embedded.Start(embedded.Config{Data: dir, Partitions: 1, PayloadMax: 4096})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, server.Shutdown()) }()
	conn, err := bus.Connect(t.Context(), bus.Config{InProcess: server.InProcess()})
	testutil.Must(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	use(conn, store{conn, js})
}

// oldDirectory stores the fixture's definitions and a snapshot for the key "ann".
func oldDirectory(t *testing.T, snapshot []byte) string {
	t.Helper()
	dir, ctx := t.TempDir(), t.Context()
	withServer(t, dir, func(conn *bus.Conn, s store) {
		inst, err := conn.Install(ctx, bus.Installation{Partitions: 1})
		testutil.Must(t, err)
		// Evaluation 1 keeps its snapshots in a bucket.
		testutil.Must(t, errors.Join(s.js.DeleteStream(ctx, inst.Snapshots().Stream(0)), s.js.DeleteStream(ctx, subject.StreamSyncState)))
		testutil.Eventually(t, func() error { // the server renames their directories, and removes them in the background
			left, err := filepath.Glob(filepath.Join(dir, storeDir, "*", "streams", ".*"))
			if len(left) > 0 {
				return errors.New("the deleted streams' files are still there")
			}
			return err
		})
		_, err = s.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: subject.BucketSnapshots})
		testutil.Must(t, err)
		inst.SnapshotShards = 0
		testutil.Must(t, s.putJSON(ctx, subject.BucketInstallation, "installation", inst))
		m := bus.Manifest{Revision: 1, Evaluation: sourceEvaluation}
		for _, doc := range readFixture(t).Definitions {
			var named struct{ Audience membership.AudienceKey }
			testutil.Must(t, json.Unmarshal(doc, &named))
			m.Audiences = append(m.Audiences, bus.ManifestEntry{Key: named.Audience, Version: 1, Digest: string(named.Audience)})
			testutil.Must(t, s.put(ctx, subject.BucketDefinitions, "doc."+string(named.Audience), doc, nil))
		}
		testutil.Must(t, s.putJSON(ctx, subject.BucketDefinitions, "rev.1", m))
		testutil.Must(t, s.putJSON(ctx, subject.BucketDefinitions, "head", object{"revision": 1}))
		testutil.Must(t, s.putSnapshot(ctx, "0.YW5u", snapshot, false))
		if err := conn.Definitions().CheckAge(ctx); !errors.Is(err, bus.ErrTooOld) {
			t.Errorf("CheckAge = %v, want ErrTooOld", err)
		}
	})
	return dir
}

func wantRefused(t *testing.T, dir string) {
	t.Helper()
	server, err := embedded.Start(embedded.Config{Data: dir})
	if err == nil {
		testutil.Must(t, server.Shutdown())
	}
	if !errors.Is(err, embedded.ErrStrange) {
		t.Errorf("starting a server on an unfinished target: %v, want ErrStrange", err)
	}
}

func TestRunAfterInterruption(t *testing.T) {
	t.Parallel()
	o := Options{From: oldDirectory(t, readFixture(t).Snapshot), To: t.TempDir()}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Run(ctx, o); !errors.Is(err, context.Canceled) {
		t.Fatalf("Run = %v, want Canceled", err)
	}
	testutil.Must(t, os.MkdirAll(filepath.Join(o.To, stagingDir, storeDir), 0o700)) // as a killed process leaves it
	wantRefused(t, o.To)

	report, err := Run(t.Context(), o)
	testutil.Must(t, err)
	if report.Users != 1 || report.Audiences != 6 {
		t.Errorf("report = %+v, want 1 user and 6 audiences", report)
	}
	if !slices.ContainsFunc(report.Findings, func(f Finding) bool { return f.Code == "distinct_hashes" && f.Users == 1 }) {
		t.Errorf("the unknown distinct values are not reported: %+v", report.Findings)
	}
	withServer(t, o.To, func(conn *bus.Conn, _ store) { testutil.Must(t, conn.Definitions().CheckAge(t.Context())) })
	if _, err := Run(t.Context(), o); !errors.Is(err, ErrTarget) {
		t.Errorf("into a finished target: %v, want ErrTarget", err)
	}
	if _, err := Run(t.Context(), Options{From: o.To, To: t.TempDir()}); !errors.Is(err, ErrSource) {
		t.Errorf("from a migrated directory: %v, want ErrSource", err)
	}
}

func TestRunUnreadableSnapshot(t *testing.T) {
	t.Parallel()
	o := Options{From: oldDirectory(t, readFixture(t).Snapshot[:50]), To: t.TempDir()}
	if _, err := Run(t.Context(), o); !errors.Is(err, ErrSnapshot) {
		t.Fatalf("Run = %v, want ErrSnapshot", err)
	}
	wantRefused(t, o.To)
	o.SkipUnreadable = true
	report, err := Run(t.Context(), o)
	testutil.Must(t, err)
	if f := report.Findings[len(report.Findings)-1]; f.Code != "unreadable" || !slices.Contains(f.Examples, "ann") {
		t.Errorf("last finding = %+v, want the unreadable snapshot of ann", f)
	}
}

func TestRunRefusesDirectories(t *testing.T) {
	t.Parallel()
	source, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if _, err := Run(t.Context(), Options{From: source, To: t.TempDir()}); !errors.Is(err, ErrSource) {
		t.Errorf("from an empty directory: %v, want ErrSource", err)
	}
	testutil.Must(t, os.Mkdir(filepath.Join(source, storeDir), 0o700))
	testutil.Must(t, os.Symlink(filepath.Join(source, storeDir), link))
	for _, to := range []string{source, filepath.Join(source, "a", "b"), link, filepath.Join(link, "new")} {
		if _, err := Run(t.Context(), Options{From: source, To: to}); !errors.Is(err, ErrTarget) {
			t.Errorf("into %s: %v, want ErrTarget", to, err)
		}
	}
	if _, err := Run(t.Context(), Options{From: source, To: t.TempDir()}); !errors.Is(err, ErrSource) {
		t.Errorf("without an installation: %v, want ErrSource", err)
	}
}

func TestSnapshotParts(t *testing.T) {
	t.Parallel()
	withServer(t, t.TempDir(), func(_ *bus.Conn, s store) {
		_, err := s.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: subject.BucketSnapshots})
		testutil.Must(t, err)
		for _, size := range []int{1000, 700, 1} {
			want, got := bytes.Repeat([]byte("0123456789"), size), []byte(nil)
			testutil.Must(t, s.putSnapshot(t.Context(), "0.YW5u", want, true))
			testutil.Must(t, s.conn.Scan(t.Context(), bucketStream(subject.BucketSnapshots), bus.Range{Filters: []string{bucketSubject(subject.BucketSnapshots, "0.*")}}, func(m *jetstream.RawStreamMsg) error {
				got, err = s.wholeSnapshot(t.Context(), "0.YW5u", m)
				return err
			}))
			if !bytes.Equal(got, want) {
				t.Errorf("read %d bytes, want %d", len(got), len(want))
			}
		}
	})
}
