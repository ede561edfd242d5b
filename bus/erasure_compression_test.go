package bus_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil/disksearch"
	"github.com/usher-audiences/usher/rules/membership"
)

// awaitOnDisk waits until the occurrences of a text in the server's files satisfy done.
func (s *site) awaitOnDisk(text string, done func(all, compressed int) bool) {
	s.t.Helper()
	tick, limit := time.NewTicker(100*time.Millisecond), time.After(time.Minute)
	defer tick.Stop()
	for {
		all, compressed, err := disksearch.Count(s.data, text)
		if err != nil {
			s.t.Fatal(err)
		}
		if done(all, compressed) {
			return
		}
		select {
		case <-tick.C:
		case <-limit:
			s.t.Fatalf("%q is on disk %d times, %d of them compressed", text, all, compressed)
		}
	}
}

// The erased user's snapshot shares its file with a part of another's, which is most of the
// file once that is compressed.
func TestErasureReachesCompressedFiles(t *testing.T) {
	t.Parallel()
	const payload, secret = 512 << 10, "ann@example.com"
	s := newSiteOn(t, embedded.Config{Partitions: 1, PayloadMax: payload})
	shard, err := s.js.Stream(t.Context(), "SNAPSHOTS_0")
	if err != nil {
		t.Fatal(err)
	}
	cfg := shard.CachedInfo().Config
	cfg.Compression = jetstream.S2Compression // as release 0.2.0 created it
	if err = s.js.DeleteStream(t.Context(), cfg.Name); err == nil {
		_, err = s.js.CreateStream(t.Context(), cfg)
	}
	if err != nil {
		t.Fatal(err)
	}
	large := make([]byte, payload+payload*9/10)
	_, _ = rand.Read(large[payload:]) // it never fails
	states := map[membership.UserKey][]byte{"ann": []byte(secret), bot: large}
	for key, state := range states {
		saved, published := make(chan partition.SnapshotSaved, 1), make(chan partition.Published, 1)
		states[key] = partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: 1, AppliedSeq: 1, State: state})
		s.bus.SaveSnapshot(0, partition.SaveSnapshot{Key: key, Data: states[key]}, func(in partition.SnapshotSaved) { saved <- in })
		s.bus.Publish(partition.Publish{
			Register: partition.RegisterKey{Audience: "vip", Key: key}, N: 1,
			Transition: &membership.Transition{Kind: membership.Entered, Audience: "vip", Key: key, UserID: string(key) + "@example.com", ExpiresAt: membership.Never},
		}, func(in partition.Published) { published <- in })
		if (<-saved).Outcome != partition.Stored || (<-published).Outcome != partition.Stored {
			t.Fatalf("%s was not stored", key)
		}
	}
	for range 10 { // a file is compressed when it is full
		for _, subj := range []string{"transitions.filler.x", "usher.snapshots.0.=fill"} {
			s.publish(&nats.Msg{Subject: subj, Data: make([]byte, payload-1024)})
		}
	}
	s.awaitOnDisk(secret, func(_, compressed int) bool { return compressed == 2 })

	ctx, cancel := context.WithCancel(t.Context())
	var retaining sync.WaitGroup
	defer retaining.Wait()
	defer cancel()
	retaining.Go(func() { _ = s.bus.Retain(ctx, bus.Retention{}) })
	erased := make(chan partition.Erased, 1)
	s.bus.Erase(0, partition.Erase{Key: "ann", Before: membership.Position{At: membership.Never, Seq: math.MaxInt64}}, func(in partition.Erased) { erased <- in })
	<-erased
	s.awaitOnDisk(secret, func(all, _ int) bool { return all == 0 })

	snapshot, record := make(chan partition.SnapshotRead, 1), make(chan partition.RegisterRead, 1)
	s.bus.ReadSnapshot(0, partition.ReadSnapshot{Key: bot}, func(in partition.SnapshotRead) { snapshot <- in })
	s.bus.ReadRegister(partition.ReadRegister{Register: partition.RegisterKey{Audience: "vip", Key: bot}}, func(in partition.RegisterRead) { record <- in })
	if !bytes.Equal((<-snapshot).Data, states[bot]) || (<-record).Last.Kind != membership.Entered {
		t.Error("the other user's snapshot or membership did not survive the erasure")
	}
}
