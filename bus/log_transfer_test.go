package bus_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// appendBatch sends transfers of the given sizes, numbered from 0. The channel is closed once they are stored.
func (s *site) appendBatch(to int, sizes ...int) <-chan struct{} {
	var all []partition.Transfer
	for i, size := range sizes {
		all = append(all, partition.Transfer{Position: membership.Position{At: 1000, Seq: 7, Order: i}, Payload: bytes.Repeat([]byte("x"), size)})
	}
	stored := make(chan struct{})
	s.bus.AppendTransfer(partition.AppendTransfer{To: to, Transfer: all[0], Following: all[1:]}, func(partition.TransferStored) { close(stored) })
	return stored
}

// transferOrder returns the numbers of the transfers in a log, without consecutive duplicates.
func (s *site) transferOrder(p int) (order []int) {
	s.t.Helper()
	if err := s.conn.Transfers(s.t.Context(), p, func(_ uint64, t *partition.Transfer) { order = append(order, t.Position.Order) }); err != nil {
		s.t.Fatal(err)
	}
	return slices.Compact(order)
}

func (s *site) configureLog(p int, change func(*jetstream.StreamConfig)) {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), subject.LogStream(p))
	if err == nil {
		cfg := stream.CachedInfo().Config
		change(&cfg)
		_, err = s.js.UpdateStream(s.t.Context(), cfg)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// watchTransfers returns a function that waits for the next transfer that is published to a log.
func (s *site) watchTransfers(p int) (next func() *nats.Msg) {
	s.t.Helper()
	sub, err := s.conn.NATS().SubscribeSync(subject.Log(p, subject.KindTransfers))
	if err != nil {
		s.t.Fatal(err)
	}
	return func() *nats.Msg {
		m, err := sub.NextMsg(time.Minute)
		if err != nil {
			s.t.Fatal(err)
		}
		return m
	}
}

func inBatch(m *nats.Msg) bool { return strings.HasSuffix(m.Reply, ".$FI") }

// TestBatchStopsAtRefusal fills a log so that only the large transfer of a batch is refused. The small one
// after it must wait, or rule 14 would drop the large one. Other logs are served meanwhile.
func TestBatchStopsAtRefusal(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	s.configureLog(1, func(cfg *jetstream.StreamConfig) { cfg.MaxBytes = 2000 })
	next := s.watchTransfers(1)
	stored := s.appendBatch(1, 10, 5000, 10)
	testutil.Eventually(t, func() error {
		if m := next(); inBatch(m) || len(m.Data) < 5000 {
			return errors.New("the large transfer was not retried by itself")
		}
		return nil
	})
	<-s.appendBatch(0, 10, 10)
	if got := s.transferOrder(1); !slices.Equal(got, []int{0}) {
		t.Errorf("the full log has the transfers %v, want only 0", got)
	}
	s.configureLog(1, func(cfg *jetstream.StreamConfig) { cfg.MaxBytes = -1 })
	<-stored
	if got := s.transferOrder(1); !slices.Equal(got, []int{0, 1, 2}) {
		t.Errorf("the log has the transfers %v, want 0 to 2", got)
	}
}

// TestLogOfEarlierRelease checks that a log that does not allow batches gets its transfers singly, and that
// installing again enables batches.
func TestLogOfEarlierRelease(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	for p := range 2 {
		s.configureLog(p, func(cfg *jetstream.StreamConfig) { cfg.AllowBatchPublish = false })
	}
	<-s.appendBatch(0, 10, 10, 10)
	if got := s.transferOrder(0); !slices.Equal(got, []int{0, 1, 2}) {
		t.Errorf("the log has the transfers %v, want 0 to 2", got)
	}
	if _, err := s.conn.Install(t.Context(), bus.Installation{Partitions: 2}); err != nil {
		t.Fatal(err)
	}
	next := s.watchTransfers(1)
	<-s.appendBatch(1, 10, 10, 10)
	<-s.appendBatch(1, 10, 10)
	for i := range 5 {
		if !inBatch(next()) {
			t.Fatalf("message %d was sent singly", i)
		}
	}
}
