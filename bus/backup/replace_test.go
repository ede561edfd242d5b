package backup_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	// reserved is the storage that every installation reserves.
	reserved = 1<<30 + 64<<20
	roomy    = 2 * reserved
)

// site is a server with an installation of one partition.
type site struct {
	t    *testing.T
	srv  *server.Server
	conn *bus.Conn
	js   jetstream.JetStream
	save string // path of the safety copy
}

// failOnLog fails the test when the connection logs a warning.
type failOnLog struct{ t *testing.T }

func (f failOnLog) Write(p []byte) (int, error) {
	f.t.Errorf("logged: %s", p)
	return len(p), nil
}

func newSite(t *testing.T, storeMax int64, events ...string) *site {
	t.Helper()
	srv, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, JetStream: true, StoreDir: t.TempDir(), JetStreamMaxStore: storeMax})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range subject.Mappings(1) {
		testutil.Must(t, srv.GlobalAccount().AddMapping(m.Source, m.Destination))
	}
	srv.Start()
	t.Cleanup(func() { srv.Shutdown(); srv.WaitForShutdown() })
	if !srv.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}
	s := &site{t: t, srv: srv, save: filepath.Join(t.TempDir(), "saved.zip")}
	s.conn = s.connect(slog.New(slog.NewTextHandler(failOnLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn})))
	s.js, err = jetstream.New(s.conn.NATS())
	testutil.Must(t, err)
	testutil.Must(t, s.start(bus.Installation{Partitions: 1}))
	for _, event := range events {
		testutil.Must(t, s.publish(event))
	}
	return s
}

func (s *site) connect(log *slog.Logger) *bus.Conn {
	s.t.Helper()
	conn, err := bus.Connect(s.t.Context(), bus.Config{URL: s.srv.ClientURL(), Logger: log})
	testutil.Must(s.t, err)
	s.t.Cleanup(conn.Close)
	return conn
}

// start does what a node does first.
func (s *site) start(want bus.Installation) error {
	_, err := s.conn.Install(s.t.Context(), want)
	return err
}

func (s *site) publish(event string) error {
	_, err := s.js.Publish(s.t.Context(), "events.ann", []byte(event), jetstream.WithRetryAttempts(0))
	return err
}

func (s *site) backup() *backup.File {
	s.t.Helper()
	out, err := os.Create(filepath.Join(s.t.TempDir(), "backup.zip"))
	testutil.Must(s.t, err)
	_, err = backup.Write(s.t.Context(), s.conn, out, func(backup.Progress) {})
	testutil.Must(s.t, errors.Join(err, out.Close()))
	return open(s.t, out.Name())
}

func open(t *testing.T, path string) *backup.File {
	t.Helper()
	f, err := backup.Open(path)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, f.Close()) })
	return f
}

func (s *site) replace(ctx context.Context, f *backup.File, tell func(backup.Progress)) error {
	return f.ReplaceWith(ctx, s.conn, backup.ReplaceOptions{SavePath: s.save, Progress: tell})
}

func (s *site) streams() []string {
	s.t.Helper()
	names, err := s.conn.Restoration().StreamNames(s.t.Context())
	testutil.Must(s.t, err)
	slices.Sort(names)
	return names
}

// wantUsable checks that the log has the events and accepts another, that no stream is
// missing or left over, and that a node would start.
func (s *site) wantUsable(events ...string) {
	s.t.Helper()
	testutil.Must(s.t, s.publish("next"))
	var got []string
	testutil.Must(s.t, s.conn.Copy(s.t.Context(), subject.LogStream(0), func(m bus.Stored) error {
		got = append(got, string(m.Data))
		return nil
	}))
	if want := append(slices.Clone(events), "next"); !slices.Equal(got, want) {
		s.t.Errorf("the log has %.20q, want %.20q", got, want)
	}
	want := append(bus.Streams(1), "KV_"+subject.BucketMembers, "KV_"+subject.BucketPartitions)
	if slices.Sort(want); !slices.Equal(s.streams(), want) {
		s.t.Errorf("streams = %v, want %v", s.streams(), want)
	}
	testutil.Must(s.t, s.start(bus.Installation{}))
}

func wantErrors(t *testing.T, err error, want ...error) {
	t.Helper()
	for _, target := range want {
		if !errors.Is(err, target) {
			t.Fatalf("error = %v, want %v", err, target)
		}
	}
}

// at returns a progress callback that calls do when a phase reaches the log.
func at(phase backup.Phase, do func()) func(backup.Progress) {
	done := false
	return func(p backup.Progress) {
		if !done && p.Phase == phase && p.Stream == subject.LogStream(0) {
			done = true
			do()
		}
	}
}

func TestReplace(t *testing.T) {
	t.Parallel()
	s := newSite(t, reserved+1<<20, "first") // no room for a second set of reservations
	f := s.backup()
	testutil.Must(t, s.publish("second"))
	before := len(s.streams())
	testutil.Must(t, s.replace(t.Context(), f, func(p backup.Progress) {
		if p.Phase == backup.Verifying && len(s.streams()) > before+1 {
			t.Errorf("the trial holds several streams at once: %v", s.streams())
		}
		if p.Phase != backup.Verifying && s.publish("lost") == nil {
			t.Errorf("an event was acknowledged while %s %s", p.Phase, p.Stream)
		}
	}))
	s.wantUsable("first")

	testutil.Must(t, open(t, s.save).Replace(t.Context(), s.conn, nil))
	s.wantUsable("first", "second")
}

func TestReplaceRefusesWhatDoesNotFit(t *testing.T) {
	t.Parallel()
	for name, grow := range map[string]func(*site){
		"messages": func(s *site) {
			for range 4 {
				testutil.Must(s.t, s.publish(strings.Repeat("x", 512<<10)))
			}
		},
		"reservations": func(s *site) { testutil.Must(s.t, s.start(bus.Installation{LogBytesMax: 2 << 20})) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target := newSite(t, roomy), newSite(t, reserved+1<<20, "old")
			grow(source)
			wantErrors(t, target.replace(t.Context(), source.backup(), nil), backup.ErrUnchanged, backup.ErrTrial)
			target.wantUsable("old")
		})
	}
}

// TestReplaceWaitsForPlacement refuses a stream once, as a cluster does whose servers have just started.
func TestReplaceWaitsForPlacement(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "old")
	f := s.backup()
	testutil.Must(t, s.publish("new"))
	request := "$JS.API.STREAM.RESTORE." + subject.LogStream(0)
	testutil.Must(t, s.srv.GlobalAccount().AddMapping(request, "refuse"))
	_, err := s.conn.NATS().Subscribe("refuse", func(m *nats.Msg) {
		s.srv.GlobalAccount().RemoveMapping(request)
		_ = m.Respond([]byte(`{"error": {"code": 400, "err_code": 10005, "description": "peer offline"}}`)) // else the restore fails
	})
	testutil.Must(t, err)
	testutil.Must(t, s.replace(t.Context(), f, func(backup.Progress) {}))
	s.wantUsable("old")
}

func TestReplaceNeedsASafetyCopy(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "old")
	testutil.Must(t, os.WriteFile(s.save, []byte("precious"), 0o600))
	wantErrors(t, s.replace(t.Context(), s.backup(), nil), backup.ErrUnchanged, backup.ErrSave)
	if data, err := os.ReadFile(s.save); string(data) != "precious" {
		t.Errorf("the existing file has %q, %v", data, err)
	}
	s.wantUsable("old")
}

func TestReplaceInterrupted(t *testing.T) {
	t.Parallel()
	for phase, want := range map[backup.Phase]error{backup.Verifying: backup.ErrUnchanged, backup.Saving: backup.ErrUnchanged, backup.Restoring: backup.ErrRolledBack} {
		t.Run(string(phase), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, roomy, "first")
			f := s.backup()
			testutil.Must(t, s.publish("second"))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			wantErrors(t, s.replace(ctx, f, at(phase, cancel)), want, context.Canceled)
			s.wantUsable("first", "second")
		})
	}
}

func TestReplaceRollsBack(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "first")
	f := s.backup()
	testutil.Must(t, s.publish("second"))
	block := at(backup.Restoring, func() { // takes the subjects of a stream that comes later
		_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "OTHER", Subjects: []string{subject.RejectedAll}})
		testutil.Must(t, err)
	})
	unblock := at(backup.RollingBack, func() { testutil.Must(t, s.js.DeleteStream(t.Context(), "OTHER")) })
	wantErrors(t, s.replace(t.Context(), f, func(p backup.Progress) { block(p); unblock(p) }), backup.ErrRolledBack)
	s.wantUsable("first", "second")
}

// TestReplaceCrashes loses the connection for good, as a killed process does.
func TestReplaceCrashes(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "first")
	f := s.backup()
	testutil.Must(t, s.publish("second"))
	doomed := s.connect(nil)
	crash := func(p backup.Progress) {
		if p.Phase == backup.Restoring {
			doomed.NATS().Close()
		}
	}
	wantErrors(t, f.ReplaceWith(t.Context(), doomed, backup.ReplaceOptions{SavePath: s.save, Progress: crash}), backup.ErrUnfinished)
	for _, want := range []bus.Installation{{}, {Recreate: true}} {
		err := s.start(want)
		if wantErrors(t, err, bus.ErrRestoreIncomplete); !strings.Contains(err.Error(), s.save) {
			t.Errorf("the error does not name the safety copy: %v", err)
		}
	}
	testutil.Must(t, open(t, s.save).Replace(t.Context(), s.conn, nil))
	s.wantUsable("first", "second")
}

// TestNodeResumesPausedLogs covers a replacement that was killed while it saved.
func TestNodeResumesPausedLogs(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "old")
	testutil.Must(t, s.conn.Restoration().PauseLogs(t.Context()))
	testutil.Must(t, s.start(bus.Installation{}))
	s.wantUsable("old")
}

func TestReplaceStopsForANodeThatStarted(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "old")
	errRunning := errors.New("a node is running")
	var running error
	err := s.backup().ReplaceWith(t.Context(), s.conn, backup.ReplaceOptions{
		SavePath:  s.save,
		Progress:  at(backup.Saving, func() { running = errRunning }),
		CheckIdle: func(context.Context) error { return running },
	})
	wantErrors(t, err, backup.ErrUnchanged, errRunning)
	s.wantUsable("old")
}

func TestReplaceIncompleteInstallation(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{subject.StreamTransitions, "KV_" + subject.BucketInstallation} {
		t.Run(lost, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, roomy, "first")
			f := s.backup()
			testutil.Must(t, s.js.DeleteStream(t.Context(), lost))
			before := s.streams()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			wantErrors(t, s.replace(ctx, f, at(backup.Restoring, cancel)), backup.ErrRolledBack)
			if !slices.Equal(s.streams(), before) || !open(t, s.save).Manifest.Partial {
				t.Errorf("streams = %v, want %v and a partial safety copy", s.streams(), before)
			}
			testutil.Must(t, f.Replace(t.Context(), s.conn, nil))
			s.wantUsable("first")
		})
	}
}

func TestTrialDeliversNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy)
	for i := range 3 {
		_, err := s.js.Publish(t.Context(), fmt.Sprintf("transitions.vip.k%d", i), []byte("{}"))
		testutil.Must(t, err)
	}
	_, err := s.js.CreatePushConsumer(t.Context(), subject.StreamTransitions, jetstream.ConsumerConfig{Durable: "push", DeliverSubject: "deliver"})
	testutil.Must(t, err)
	f := s.backup()
	sub, err := s.conn.NATS().SubscribeSync("deliver")
	testutil.Must(t, err)
	testutil.Must(t, s.replace(t.Context(), f, nil))
	for range 6 { // three from the old stream and three from the restored one
		m, err := sub.NextMsg(time.Minute)
		testutil.Must(t, err)
		if meta, err := m.Metadata(); err != nil || meta.Stream != subject.StreamTransitions {
			t.Fatalf("delivered from %+v, %v", meta, err)
		}
	}
}

// TestReplaceAfterOlderReleaseStarted gives the transitions the subjects that 0.2.0 sets at each start.
func TestReplaceAfterOlderReleaseStarted(t *testing.T) {
	t.Parallel()
	s := newSite(t, roomy, "kept")
	f := s.backup()
	stream, err := s.js.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(t, err)
	config := stream.CachedInfo().Config
	config.Subjects = []string{subject.TransitionsAll, subject.ShadowAll}
	_, err = s.js.UpdateStream(t.Context(), config)
	testutil.Must(t, err)
	testutil.Must(t, s.replace(t.Context(), f, nil))
	s.wantUsable("kept")
	if open(t, s.save).Manifest.Partial {
		t.Error("safety copy: got a partial one, want all streams")
	}
}

// TestStoppedBackupExceedsServersWindow has more transitions than the server sends without a response.
func TestStoppedBackupExceedsServersWindow(t *testing.T) {
	t.Parallel()
	const messages = 24
	s, data := newSite(t, roomy), make([]byte, 512<<10)
	for range messages {
		rand.Read(data)
		_, err := s.js.Publish(t.Context(), subject.Transition("vip", "ann"), data)
		testutil.Must(t, err)
	}
	out, err := os.Create(filepath.Join(t.TempDir(), "backup.zip"))
	testutil.Must(t, err)
	_, err = backup.WriteStopped(t.Context(), s.conn, out, func(backup.Progress) {})
	testutil.Must(t, errors.Join(err, out.Close()))
	testutil.Must(t, s.replace(t.Context(), open(t, out.Name()), nil))
	if got, err := s.conn.StreamState(t.Context(), subject.StreamTransitions); err != nil || got.Messages != messages {
		t.Errorf("transitions: got %d, %v, want %d", got.Messages, err, messages)
	}
}
