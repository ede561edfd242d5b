package bus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// newLargeSite has too many snapshots for a compaction after each erasure.
func newLargeSite(t *testing.T) *cleaningSite {
	s := newCleaningSite(t, 2, true)
	var all []*nats.Msg
	for i := range promptSnapshotsMax {
		all = append(all, &nats.Msg{Subject: s.bus.snapshotSubject(1, membership.UserKey(fmt.Sprint("other", i))), Data: []byte("x")})
	}
	check(t, s.conn.storeAll(t.Context(), s.conn.client.Snapshots, all))
	return s
}

// eraseUser erases a user of partition 0, and returns a text of their snapshot.
func (s *cleaningSite) eraseUser() string {
	keys := slices.Sorted(maps.Keys(s.users))
	key := keys[slices.IndexFunc(keys, func(key membership.UserKey) bool { return key != "bot" && s.partition(key) == 0 })]
	erasure := partition.Erase{Key: key, Before: membership.Position{At: membership.Never, Seq: 1}}
	check(s.tb, s.bus.erase(s.tb.Context(), 0, []*pendingErasure{{Erase: erasure}}))
	text := strings.TrimSpace(string(s.users[key]))
	delete(s.users, key)
	return text
}

// compactIfDue is the first look of a node that has just started, and returns what is pending afterwards.
func (s *cleaningSite) compactIfDue() Compaction {
	c := cleaner{bus: s.open(), finished: finishedErasures{time.Now(), s.conn.nc.Stats().Reconnects}}
	check(s.tb, c.compactIfDue(s.tb.Context()))
	pending, err := s.conn.PendingCompaction(s.tb.Context())
	check(s.tb, err)
	return pending
}

func TestLargeInstallationCompactsWithinADay(t *testing.T) {
	t.Parallel()
	s := newLargeSite(t)
	first := s.eraseUser()
	pending := s.compactIfDue()
	if wait := pending.Due.Sub(pending.Since); wait != compactionDelay || pending.Overdue {
		t.Fatalf("after an erasure: got %+v, want one due in %v", pending, compactionDelay)
	}
	second := s.eraseUser()
	s.conn.SetAhead(compactionDelay - time.Hour)
	if got := s.compactIfDue(); !got.Due.Equal(pending.Due) {
		t.Errorf("due after another erasure: got %v, want still %v", got.Due, pending.Due)
	}
	s.conn.SetAhead(compactionWithin + time.Minute)
	if got, err := s.conn.PendingCompaction(t.Context()); err != nil || !got.Overdue {
		t.Errorf("after a day without a node: got %+v, %v; want it overdue", got, err)
	}
	if got := s.compactIfDue(); got != (Compaction{}) {
		t.Errorf("after a day: got %+v, want nothing pending", got)
	}
	s.awaitOffDisk(first)
	s.awaitOffDisk(second)
}

func TestCompactionOnRequest(t *testing.T) {
	t.Parallel()
	s := newLargeSite(t)
	text := s.eraseUser()
	ctx, cancel := context.WithCancel(t.Context())
	var retaining errgroup.Group
	retaining.Go(func() error { return s.bus.Retain(ctx, Retention{}) })
	waiting, stop := context.WithTimeout(ctx, testutil.Timeout)
	defer stop()
	err := s.conn.Compact(waiting)
	cancel()
	check(t, errors.Join(err, retaining.Wait()))
	if got, err := s.conn.PendingCompaction(t.Context()); err != nil || got != (Compaction{}) {
		t.Errorf("after the request: got %+v, %v; want nothing pending", got, err)
	}
	s.awaitOffDisk(text)
	s.eraseUser()
	if got := s.compactIfDue(); got.Due.IsZero() {
		t.Error("the next erasure: got a compaction at once, want it to wait")
	}
}

// An erasure during a compaction stays pending, and waits from that compaction's beginning.
func TestCompactionReportsLaterErasure(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	var log strings.Builder
	s.conn.log = slog.New(slog.NewTextHandler(&log, nil))
	check(t, s.bus.markErased(t.Context(), 0))
	begun := time.Now().Add(time.Hour)
	for _, erasedMeanwhile := range []bool{true, false} {
		marks, err := s.bus.erasureMarks(t.Context())
		check(t, err)
		var want time.Time
		if erasedMeanwhile {
			check(t, s.bus.markErased(t.Context(), 0))
			want = begun
		}
		check(t, s.bus.finishCompaction(t.Context(), marks, false, begun))
		if got, err := s.conn.PendingCompaction(t.Context()); err != nil || !got.Since.Equal(want) {
			t.Errorf("another erasure: %t; got one pending since %v, %v; want %v", erasedMeanwhile, got.Since, err, want)
		}
		if strings.Contains(log.String(), "were removed") == erasedMeanwhile {
			t.Errorf("another erasure: %t, but the log says %s", erasedMeanwhile, &log)
		}
	}
}
