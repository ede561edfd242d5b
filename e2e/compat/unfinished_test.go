//go:build compat

package compat

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// shards is the layout of the snapshots of two partitions.
const shards = subject.SnapshotLayout(2)

// A test of unfinished work must not race the release. It makes the server refuse the one message that the work
// needs next, so the release stays at that step however long it runs. A starting node resets the streams' settings,
// which removes the obstacle. Before that, the test reads from the stopped node's files that the work is unfinished.

// refuseInLogs makes both logs refuse one kind of message until the next start of a node.
func refuseInLogs(t *testing.T, conn *bus.Conn, refused subject.Kind) {
	t.Helper()
	for p := range 2 {
		config := openStream(t, conn, subject.LogStream(p)).CachedInfo().Config
		config.Subjects = nil
		for _, kind := range []subject.Kind{subject.KindEvents, subject.KindTraits, subject.KindTick, subject.KindRules, subject.KindTransfers} {
			if kind != refused {
				config.Subjects = append(config.Subjects, subject.Log(p, kind))
			}
		}
		updateStream(t, conn, config)
	}
}

// limitTransitions makes TRANSITIONS accept only so many more messages until the next start of a node. It returns
// the total.
func limitTransitions(t *testing.T, conn *bus.Conn, more int) int {
	t.Helper()
	info := openStream(t, conn, subject.StreamTransitions).CachedInfo()
	limit := int(info.State.Msgs) + more
	config := info.Config
	config.Discard = jetstream.DiscardNew
	config.MaxMsgs = int64(limit)
	updateStream(t, conn, config)
	return limit
}

func openStream(t *testing.T, conn *bus.Conn, name string) jetstream.Stream {
	t.Helper()
	js, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	stream, err := js.Stream(t.Context(), name)
	testutil.Must(t, err)
	return stream
}

func updateStream(t *testing.T, conn *bus.Conn, config jetstream.StreamConfig) {
	t.Helper()
	js, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	_, err = js.UpdateStream(t.Context(), config)
	testutil.Must(t, err)
}

// connectBus connects to an embedded server.
func connectBus(t *testing.T, url string) *bus.Conn {
	t.Helper()
	conn, err := bus.Connect(t.Context(), bus.Config{URL: url})
	testutil.Must(t, err)
	t.Cleanup(conn.Close)
	return conn
}

func copyData(t *testing.T, data string) string {
	t.Helper()
	dir := t.TempDir()
	testutil.Must(t, os.CopyFS(dir, os.DirFS(data)))
	return dir
}

// openCopy serves a copy of a data directory without a node, so that nothing continues the stored work.
func openCopy(t *testing.T, data string) *bus.Conn {
	t.Helper()
	server, err := embedded.Start(embedded.Config{Data: copyData(t, data), Listen: "127.0.0.1:0", Partitions: 2})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, server.Shutdown()) })
	return connectBus(t, server.ClientURL())
}

// backUp has a running node's own build write a backup, and returns its path.
func (n *node) backUp(t *testing.T) string {
	t.Helper()
	backup := filepath.Join(t.TempDir(), "release.zip")
	n.run(t, "backup", backup)
	return backup
}

// continueFrom calls verify with a release's data directory, and then with one into which this build has restored
// the release's backup. The subtests take turns, so they can share a receiver.
func continueFrom(t *testing.T, data, backup string, verify func(t *testing.T, data string, restored bool)) {
	t.Helper()
	t.Run("data directory", func(t *testing.T) { verify(t, data, false) })
	t.Run("backup", func(t *testing.T) {
		restored := t.TempDir()
		run(t, current, "restore", backup, "--data", restored)
		verify(t, restored, true)
	})
}

// messages returns what a stream has on some subjects, in order.
func messages(t *testing.T, conn *bus.Conn, name, filter string) (all []*jetstream.RawStreamMsg) {
	t.Helper()
	stream := openStream(t, conn, name)
	for next := uint64(1); ; {
		m, err := stream.GetMsg(t.Context(), next, jetstream.WithGetMsgSubject(filter))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return all
		}
		testutil.Must(t, err)
		all = append(all, m)
		next = m.Sequence + 1
	}
}

// storedTransition is a transition, and the time at which the server stored it.
type storedTransition struct {
	transition usher.Transition
	stored     time.Time
}

// transitionsOf returns a key's transitions in all audiences, in order.
func transitionsOf(t *testing.T, conn *bus.Conn, key string) (all []storedTransition) {
	t.Helper()
	for _, m := range messages(t, conn, subject.StreamTransitions, subject.UserTransitions(subject.Token(key))) {
		s := storedTransition{stored: m.Time}
		testutil.Must(t, json.Unmarshal(m.Data, &s.transition))
		all = append(all, s)
	}
	return all
}

// snapshotHeads returns the head of each stored snapshot.
func snapshotHeads(t *testing.T, conn *bus.Conn) map[string]partition.SnapshotHead {
	t.Helper()
	heads := make(map[string]partition.SnapshotHead)
	_, ends, err := conn.CountSnapshots(t.Context())
	testutil.Must(t, err)
	testutil.Must(t, conn.EachSnapshot(t.Context(), ends, func(key usher.UserKey, data []byte) (err error) {
		heads[string(key)], err = partition.DecodeSnapshotHead(data)
		return err
	}))
	return heads
}
