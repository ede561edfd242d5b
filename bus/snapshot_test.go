package bus_test

import (
	"bytes"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/rules/membership"
)

const bot membership.UserKey = "bot"

// parts counts the messages that hold the parts of the bot's snapshot.
func (s *site) parts() int {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), "SNAPSHOTS_0")
	if err != nil {
		s.t.Fatal(err)
	}
	info, err := stream.Info(s.t.Context(), jetstream.WithSubjectFilter("usher.snapshots.0.0.Ym90.>"))
	if err != nil {
		s.t.Fatal(err)
	}
	return len(info.State.Subjects)
}

// TestSnapshotLargerThanAMessage: one busy user does not keep the partition
// from making a checkpoint. Messages are small here, so that the race detector
// does not have to watch hundreds of megabytes.
func TestSnapshotLargerThanAMessage(t *testing.T) {
	t.Parallel()
	s := newSiteOn(t, embedded.Config{Partitions: 1, PayloadMax: 64 << 10})
	payload := int(s.conn.NATS().MaxPayload())
	snapshot := func(seq uint64, size int) []byte {
		return partition.EncodeSnapshot(&partition.Snapshot{
			AppliedAt: 1, AppliedSeq: seq, Next: int64(seq), Revision: 1, State: bytes.Repeat([]byte{byte(seq)}, size),
		})
	}
	revision := uint64(0)
	for i, size := range []int{payload, 2*payload + payload/2, 10, payload} {
		data := snapshot(uint64(i+1), size)
		saved := make(chan partition.SnapshotSaved, 1)
		s.bus.SaveSnapshot(0, partition.SaveSnapshot{Key: bot, Data: data, Revision: revision}, func(in partition.SnapshotSaved) { saved <- in })
		in := <-saved
		if in.Outcome != partition.Stored {
			t.Fatalf("a snapshot of %d bytes: outcome %d, want stored", len(data), in.Outcome)
		}
		revision = in.Revision
		read := make(chan partition.SnapshotRead, 1)
		s.bus.ReadSnapshot(0, partition.ReadSnapshot{Key: bot}, func(in partition.SnapshotRead) { read <- in })
		if got := <-read; !bytes.Equal(got.Data, data) || got.Revision != revision {
			t.Errorf("read %d bytes at revision %d, want the %d that were saved at %d", len(got.Data), got.Revision, len(data), revision)
		}
		heads := make(chan partition.SnapshotsScanned, 1)
		s.bus.ScanSnapshots(0, partition.ScanSnapshots{Scan: 1}, func(in partition.SnapshotsScanned) { heads <- in })
		if got := <-heads; len(got.Heads) != 1 || !reflect.DeepEqual(got.Heads[0], partition.SnapshotHead{Key: bot, Next: int64(i + 1), Revision: 1, Applied: membership.Position{At: 1, Seq: uint64(i + 1)}}) {
			t.Errorf("a scan tells %+v", got.Heads)
		}
		for late := time.Now().Add(time.Minute); s.parts() != len(data)/payload; {
			if time.Now().After(late) {
				t.Fatalf("a snapshot of %d bytes leaves %d parts, want %d", len(data), s.parts(), len(data)/payload)
			}
		}
	}
	erased := make(chan partition.Erased, 1)
	s.bus.Erase(0, partition.Erase{Key: bot, Before: membership.Position{At: membership.Never, Seq: math.MaxInt64}}, func(in partition.Erased) { erased <- in })
	<-erased
	if got := s.parts(); got != 0 {
		t.Errorf("%d parts are left over when the key is erased", got)
	}
}

func TestForgottenSnapshotLeavesNoParts(t *testing.T) {
	t.Parallel()
	s := newSiteOn(t, embedded.Config{Partitions: 1, PayloadMax: 64 << 10})
	data := partition.EncodeSnapshot(&partition.Snapshot{
		AppliedAt: 1, AppliedSeq: 1, Next: membership.Never, Silent: 1, State: make([]byte, s.conn.NATS().MaxPayload()),
	})
	saved := make(chan partition.SnapshotSaved, 1)
	s.bus.SaveSnapshot(0, partition.SaveSnapshot{Key: bot, Data: data}, func(in partition.SnapshotSaved) { saved <- in })
	if in := <-saved; in.Outcome != partition.Stored || s.parts() != 1 {
		t.Fatalf("outcome %d and %d parts, want it stored with one", in.Outcome, s.parts())
	}
	kept := make(chan partition.CheckpointSaved, 1)
	s.bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: partition.Checkpoint{Seq: 1, LogTime: 2000}}, func(in partition.CheckpointSaved) { kept <- in })
	<-kept
	if n, err := s.bus.ForgetKeys(t.Context(), 0, 1000); n != 1 || err != nil {
		t.Fatalf("forgot %d keys, %v; want 1", n, err)
	}
	for late := time.Now().Add(time.Minute); s.parts() != 0; {
		if time.Now().After(late) {
			t.Fatalf("%d parts are left over", s.parts())
		}
	}
}

// readBot reads the bot's snapshot, and returns how many messages the bus's own connection has sent meanwhile.
func (s *site) readBot(want []byte) (sent uint64) {
	s.t.Helper()
	before := s.conn.NATS().Stats().OutMsgs
	read := make(chan partition.SnapshotRead, 1)
	s.bus.ReadSnapshot(0, partition.ReadSnapshot{Key: bot}, func(in partition.SnapshotRead) { read <- in })
	if in := <-read; !bytes.Equal(in.Data, want) {
		s.t.Errorf("got the snapshot %q, want %q", in.Data, want)
	}
	return s.conn.NATS().Stats().OutMsgs - before
}

func (s *site) saveBot() []byte {
	s.t.Helper()
	data := partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: 1, AppliedSeq: 1, Next: membership.Never, State: []byte("state")})
	saved := make(chan partition.SnapshotSaved, 1)
	s.bus.SaveSnapshot(0, partition.SaveSnapshot{Key: bot, Data: data}, func(in partition.SnapshotSaved) { saved <- in })
	if in := <-saved; in.Outcome != partition.Stored {
		s.t.Fatalf("got the outcome %d, want the snapshot stored", in.Outcome)
	}
	return data
}

// The server answers a direct get before it reads the connection's next message, which may be a live transition.
func TestSnapshotsAreReadOnAnotherConnection(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	data := s.saveBot()
	if sent := s.readBot(data); sent != 0 {
		t.Errorf("got %d messages on the bus's connection, want none", sent)
	}
	s.restart(func() error { return nil })
	s.readBot(data)
}

func TestSnapshotsAreReadIfTheServerRefusesAnotherConnection(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	data := s.saveBot()
	s.refusing.Store(true)
	if sent := s.readBot(data); sent == 0 {
		t.Error("got no message on the bus's connection, want the read")
	}
}
