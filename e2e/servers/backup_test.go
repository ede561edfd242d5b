package servers_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
)

// TestBackupAsShipped backs up a cluster as the operator, and restores it as the nodes' user on another
// cluster and on a single server. Every message must keep its sequence and time, and a durable consumer its
// position.
func TestBackupAsShipped(t *testing.T) {
	t.Parallel()
	s := newScene(t, servers.Config{Servers: 3, Partitions: 2})
	if _, err := s.js.Publish(t.Context(), "transitions.vip.k2", []byte(`{"key": "k2"}`)); err != nil {
		t.Fatal(err)
	}
	for i := range 30 { // as nodes store them; each would cost 3 s if the backup waited for a message after it
		if _, err := s.js.Publish(t.Context(), fmt.Sprintf("usher.snapshots.0.%d.=scan", i), nil); err != nil {
			t.Fatal(err)
		}
	}
	theirs, err := s.js.Consumer(t.Context(), subject.StreamTransitions, "theirs")
	if err != nil {
		t.Fatal(err)
	}
	first, err := theirs.Next()
	if err != nil || first.DoubleAck(t.Context()) != nil {
		t.Fatalf("the first transition: %v", err)
	}
	path := filepath.Join(t.TempDir(), "backup.zip")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	m, err := backup.Write(t.Context(), connectAs(t, s, "operator"), file, func(backup.Progress) {})
	if err != nil || file.Close() != nil {
		t.Fatalf("back up as operator: %v", err)
	}
	if m.Messages() == 0 {
		t.Fatal("the backup is empty")
	}
	for _, count := range []int{3, 1} {
		t.Run(fmt.Sprintf("%d servers", count), func(t *testing.T) {
			other := servers.Start(t, servers.Config{Servers: count, Partitions: 2})
			f, err := backup.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			conn, err := bus.Connect(t.Context(), bus.Config{URL: other.URL(), User: "usher", Password: "usher"})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if err := f.Restore(t.Context(), conn, func(backup.Progress) {}); err != nil {
				t.Fatalf("restore as a node: %v", err)
			}
			js, err := jetstream.New(other.Connect(t, "usher"))
			if err != nil {
				t.Fatal(err)
			}
			for _, stream := range bus.Streams(2) {
				wantRestored(t, stream, contents(t, s.js, stream), contents(t, js, stream), count)
			}
			again, err := js.Consumer(t.Context(), subject.StreamTransitions, "theirs")
			if err != nil {
				t.Fatal(err)
			}
			if next, err := again.Next(); err != nil || next.Subject() == first.Subject() {
				t.Errorf("the consumer goes on with %v, %v, after %s", next, err, first.Subject())
			}
		})
	}
}

// wantRestored compares the contents of a stream before and after a restore on a number of servers.
func wantRestored(t *testing.T, stream string, was, is []string, count int) {
	t.Helper()
	if stream == "KV_"+subject.BucketDefinitions { // it ends with the new id, and so at another sequence
		if last := is[len(is)-2]; !strings.Contains(last, "settings.id") {
			t.Errorf("the last definition record is %q, want the id", last)
		}
		was, is = was[:len(was)-1], is[:len(is)-2]
	}
	// The installation's record says on how many servers it is stored.
	if !slices.Equal(is, was) && (count == 3 || stream != "KV_usher_installation") {
		t.Errorf("%s holds\n%q, and held\n%q", stream, is, was)
	}
}

func connectAs(t *testing.T, s *scene, user string) *bus.Conn {
	t.Helper()
	conn, err := bus.Connect(t.Context(), bus.Config{URL: s.js.Conn().ConnectedUrl(), User: user, Password: user})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

// contents returns every message of a stream as text.
func contents(t *testing.T, js jetstream.JetStream, stream string) []string {
	t.Helper()
	s, err := js.Stream(t.Context(), stream)
	if err != nil {
		t.Fatalf("%s: %v", stream, err)
	}
	state := s.CachedInfo().State
	var all []string
	for seq := state.FirstSeq; seq <= state.LastSeq; seq++ {
		m, err := s.GetMsg(t.Context(), seq)
		if err != nil {
			continue // it was removed
		}
		all = append(all, fmt.Sprint(m.Sequence, m.Time.UnixNano(), m.Subject, m.Header, string(m.Data)))
	}
	return append(all, fmt.Sprintf("ends at %d", state.LastSeq))
}
