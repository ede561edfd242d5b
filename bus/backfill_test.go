package bus_test

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func (s *site) saveBackfill(revision uint64, name string, data []byte) {
	done := make(chan struct{})
	save := partition.SaveBackfill{Revision: revision, Records: []partition.BackfillRecord{{Name: name, Data: data}}}
	s.bus.SaveBackfill(0, save, func(partition.BackfillResponse) { close(done) })
	<-done
}

func (s *site) backfillIs(revision uint64, name string, want []byte) error {
	done := make(chan []byte, 1)
	s.bus.ReadBackfill(0, partition.ReadBackfill{Revision: revision, Name: name}, func(in partition.BackfillResponse) { done <- in.Data })
	if got := <-done; !bytes.Equal(got, want) {
		return fmt.Errorf("record %s of revision %d: got %d bytes %.40q, want %d bytes %.40q", name, revision, len(got), got, len(want), want)
	}
	return nil
}

// backfillPage encodes a page from keys and states in turn.
func backfillPage(seq uint64, states ...string) []byte {
	w := rules.NewSnapshotWriter(nil)
	w.Uint(seq)
	for i := 0; i < len(states); i += 2 {
		w.Binary([]byte(states[i]))
		w.Bool(false)
		w.Binary([]byte(states[i+1]))
	}
	return w.Bytes()
}

func TestBackfillHeadOnlyAdvancesUntilTheCheckpointDeletesIt(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	for _, step := range [][2]string{
		{`{"seq":5}`, `{"seq":5}`},
		{`{"seq":4}`, `{"seq":5}`},
		{`{"seq":4,"damaged":true}`, `{"seq":5}`},
		{`{"seq":5,"damaged":true}`, `{"seq":5,"damaged":true}`},
		{`{"seq":1}`, `{"seq":1}`},
	} {
		s.saveBackfill(1, "h", []byte(step[0]))
		testutil.Must(t, s.backfillIs(1, "h", []byte(step[1])))
	}
	s.saveBackfill(2, "p", backfillPage(1))
	if got := scanDeadlines(s.bus); len(got) > 0 {
		t.Errorf("got snapshots of %v, want none", got)
	}
	s.bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: partition.Checkpoint{Seq: 9, Revision: 1}}, func(partition.CheckpointSaved) {})
	testutil.Eventually(t, func() error { return s.backfillIs(1, "h", nil) })
	testutil.Must(t, s.backfillIs(2, "p", backfillPage(1)))
}

func TestErasureReachesStoredBackfills(t *testing.T) {
	t.Parallel()
	const payload, secret = 512 << 10, "her street"
	s := newSiteOn(t, embedded.Config{Partitions: 1, PayloadMax: payload})
	large := string(make([]byte, 2*payload))
	s.saveBackfill(1, "p1", backfillPage(4, "ann", secret, "bob", "his street"))
	s.saveBackfill(1, "p2", backfillPage(5, "bot", large, "ann", secret))
	s.saveBackfill(1, "p3", backfillPage(6, "ann", "a later visit"))
	s.awaitOnDisk(secret, func(all, _ int) bool { return all == 2 })

	ctx, cancel := context.WithCancel(t.Context())
	var retaining sync.WaitGroup
	defer retaining.Wait()
	defer cancel()
	retaining.Go(func() { _ = s.bus.Retain(ctx, bus.Retention{}) })
	erased := make(chan struct{})
	s.bus.Erase(0, partition.Erase{Key: "ann", Before: membership.Position{At: 5, Seq: 5}}, func(partition.Erased) { close(erased) })
	<-erased
	s.saveBackfill(1, "p1", backfillPage(4, "ann", secret, "bob", "his street")) // by a former owner
	testutil.Must(t, s.backfillIs(1, "p1", backfillPage(4, "bob", "his street")))
	s.awaitOnDisk(secret, func(all, _ int) bool { return all == 0 })
	testutil.Must(t, s.backfillIs(1, "p2", backfillPage(5, "bot", large)))
	testutil.Must(t, s.backfillIs(1, "p3", backfillPage(6, "ann", "a later visit")))
}

func TestBackfillLeavesRoomForSnapshots(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	shard, err := s.js.Stream(t.Context(), "SNAPSHOTS_0")
	testutil.Must(t, err)
	cfg := shard.CachedInfo().Config
	cfg.MaxBytes = 100_000
	_, err = s.js.UpdateStream(t.Context(), cfg)
	testutil.Must(t, err)
	saveSnapshot(t, s.bus, "ann", 1, make([]byte, 91_000))
	done := make(chan struct{})
	save := partition.SaveBackfill{Revision: 1, Records: []partition.BackfillRecord{{Name: "p", Data: make([]byte, 6000)}}}
	s.bus.SaveBackfill(0, save, func(partition.BackfillResponse) { close(done) })
	saveSnapshot(t, s.bus, "bob", 2, make([]byte, 6000))
	s.bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: partition.Checkpoint{Seq: 9, Revision: 2}}, func(partition.CheckpointSaved) {})
	select {
	case <-done:
	case <-time.After(testutil.Timeout):
		t.Fatal("got no response for a backfill that was rolled back, want one")
	}
	testutil.Must(t, s.backfillIs(1, "p", nil))
}
