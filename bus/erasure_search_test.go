package bus_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/logfilter"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// fillLog appends whole ranges to log 0. Ann has one event in the middle, if she is named.
func (s *site) fillLog(ranges int, ann membership.UserKey) {
	count := ranges * logfilter.RangeSize
	for i := range count {
		key := membership.UserKey(fmt.Sprint("u", i))
		if i == count/2 && ann != "" {
			key = ann
		}
		_, err := s.js.PublishAsync(subject.Log(0, subject.KindEvents), fmt.Appendf(nil, `{"userId":%q,"event":"E"}`, key), jetstream.WithStallWait(testutil.Timeout))
		testutil.Must(s.t, err)
	}
	<-s.js.PublishAsyncComplete()
}

func (s *site) eachLogged(visit func(bus.Stored)) {
	testutil.Must(s.t, s.conn.Copy(s.t.Context(), subject.LogStream(0), func(m bus.Stored) error {
		visit(m)
		return nil
	}))
}

// rangesOfLog returns what an owner collects from log 0.
func (s *site) rangesOfLog() (ranges []*logfilter.Range) {
	var c logfilter.Collector
	s.eachLogged(func(m bus.Stored) {
		key, err := rules.KeyOf(m.Data, membership.JSON)
		testutil.Must(s.t, err)
		if r := c.Add(m.Seq, m.Time, logfilter.TermOf(string(key))); r != nil {
			ranges = append(ranges, r)
		}
	})
	return ranges
}

func (s *site) storeFilters(ranges []*logfilter.Range) {
	for _, r := range ranges {
		s.bus.StoreFilter(0, partition.StoreFilter{Range: r})
	}
	testutil.Eventually(s.t, func() error {
		if got := s.filterCount(); got != len(ranges) {
			return fmt.Errorf("stored filters: got %d, want %d", got, len(ranges))
		}
		return nil
	})
}

func (s *site) filterCount() int {
	stream, err := s.js.Stream(s.t.Context(), "KV_"+subject.BucketDefinitions)
	testutil.Must(s.t, err)
	info, err := stream.Info(s.t.Context(), jetstream.WithSubjectFilter("$KV.*.filter.0.>"))
	testutil.Must(s.t, err)
	return len(info.State.Subjects)
}

// eraseFromLog checks an erasure by a full search, and returns how many messages the erasure received.
func (s *site) eraseFromLog(key membership.UserKey) (received uint64) {
	s.t.Helper()
	before := s.conn.NATS().Stats().InMsgs
	erased := call(func(done func(partition.Erased)) {
		s.bus.Erase(0, partition.Erase{Key: key, Before: membership.Position{At: 1, Seq: 1 << 20}}, done)
	})
	received = s.conn.NATS().Stats().InMsgs - before
	if !erased.Found {
		s.t.Errorf("%s was not found", key)
	}
	s.eachLogged(func(m bus.Stored) {
		if strings.Contains(string(m.Data), string(key)) {
			s.t.Errorf("message %d: got %s, want it erased", m.Seq, m.Data)
		}
	})
	return received
}

func TestErasureReadsOnlyMatchingRanges(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.fillLog(12, "ann")
	s.storeFilters(s.rangesOfLog())
	if got, want := s.eraseFromLog("ann"), uint64(3*logfilter.RangeSize); got > want { // with room for a false match
		t.Errorf("got %d messages, want at most %d", got, want)
	}
}

// The filters outlive the log's tail, as after a power cut or a restore, and other messages get its sequences.
func TestErasureIgnoresFiltersOfALostTail(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.fillLog(2, "ann")
	rollBack := s.mark()
	s.fillLog(3, "")
	ranges := s.rangesOfLog()
	rollBack()
	s.storeFilters(ranges)
	s.fillLog(2, "ann")
	s.eraseFromLog("ann")
}

func TestFiltersArePurgedWithTheLog(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.fillLog(2, "")
	ranges := s.rangesOfLog()
	ranges[0].End -= int64(3 * time.Hour)
	s.storeFilters(ranges)
	call(func(done func(partition.CheckpointSaved)) {
		s.bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: partition.Checkpoint{Seq: 2 * logfilter.RangeSize}}, done)
	})
	for _, c := range []struct {
		after time.Duration
		want  int
	}{{-4 * time.Hour, 2}, {-time.Hour, 1}, {time.Hour, 0}} {
		s.retain(0, time.Now().Add(c.after).UnixNano())
		if got := s.filterCount(); got != c.want {
			t.Errorf("after a purge up to %v from now: got %d filters, want %d", c.after, got, c.want)
		}
	}
}
