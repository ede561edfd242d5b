package servers_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
)

// TestReplaceRollsBack disturbs a replacement after it has deleted the installation,
// expects the previous log back, and then lets the replacement succeed.
func TestReplaceRollsBack(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		servers int
		disturb func(*servers.Cluster, context.CancelFunc)
	}{
		"interrupt on a cluster": {3, func(_ *servers.Cluster, cancel context.CancelFunc) { cancel() }},
		"server crash":           {1, func(c *servers.Cluster, _ context.CancelFunc) { c.Server(0).Kill(); c.Server(0).Start() }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := servers.Start(t, servers.Config{Servers: tt.servers, Partitions: 1})
			conn, js := installOnePartition(t, c)
			log := subject.LogStream(0)
			publish := func() []string {
				if _, err := js.Publish(t.Context(), "events.ann", []byte("{}")); err != nil {
					t.Fatal(err)
				}
				return contents(t, js, log)
			}
			backedUp := publish()
			file := backUp(t, conn)
			latest := publish()

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			err := file.Replace(ctx, conn, func(p backup.Progress) {
				if p.Phase == backup.Restoring && p.Stream == log {
					tt.disturb(c, cancel)
				}
			})
			if !errors.Is(err, backup.ErrRolledBack) {
				t.Fatalf("error = %v, want %v", err, backup.ErrRolledBack)
			}
			if got := contents(t, js, log); !slices.Equal(got, latest) {
				t.Errorf("after the rollback the log has %q, want %q", got, latest)
			}
			if err := file.Replace(t.Context(), conn, nil); err != nil {
				t.Fatal(err)
			}
			if got := contents(t, js, log); !slices.Equal(got, backedUp) {
				t.Errorf("after the restore the log has %q, want %q", got, backedUp)
			}
			publish()
		})
	}
}

func installOnePartition(t *testing.T, c *servers.Cluster) (*bus.Conn, jetstream.JetStream) {
	t.Helper()
	conn, err := bus.Connect(t.Context(), bus.Config{URL: c.URL(), User: "usher", Password: "usher"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	if _, err := conn.Install(t.Context(), bus.Installation{Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	js, err := jetstream.New(conn.NATS())
	if err != nil {
		t.Fatal(err)
	}
	return conn, js
}

func backUp(t *testing.T, conn *bus.Conn) *backup.File {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "backup.zip"))
	if err != nil {
		t.Fatal(err)
	}
	_, err = backup.Write(t.Context(), conn, out, func(backup.Progress) {})
	if err := errors.Join(err, out.Close()); err != nil {
		t.Fatal(err)
	}
	file, err := backup.Open(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() }) // read only
	return file
}
