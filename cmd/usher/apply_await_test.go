package main

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

// slowBackfill is an installation whose backfill takes a minute, unless it is stuck.
type slowBackfill struct {
	admin.Installation
	began time.Time
	stuck bool
}

func (b *slowBackfill) Status(context.Context) (*node.ClusterStatus, error) {
	c := &node.ChangeProgress{ChangeStatus: actors.ChangeStatus{Revision: 2, Stage: actors.StageBackfill}}
	if !b.stuck {
		c.Done = time.Since(b.began).Minutes()
	}
	return &node.ClusterStatus{Ready: true, Change: c}, nil
}

func (b *slowBackfill) AwaitChange(ctx context.Context, _ *bus.Change) (*node.ClusterStatus, error) {
	if !b.stuck && time.Since(b.began) >= time.Minute {
		return b.Status(ctx)
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestDefaultWaitLastsWhileBackfillProgresses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ renewed, stuck, timesOut bool }{{true, false, false}, {true, true, true}, {false, false, true}} {
		synctest.Test(t, func(t *testing.T) {
			in := &slowBackfill{began: time.Now(), stuck: c.stuck}
			err := awaitRevision(t.Context(), &terminal{err: io.Discard}, in, &bus.Change{Revision: 2}, waitLimit{Duration: 10 * time.Second, renewed: c.renewed})
			if (err != nil) != c.timesOut {
				t.Errorf("got error %v, want %+v", err, c)
			}
		})
	}
}

// slowSweep is an installation whose members have exited after three seconds, and whose sweep takes a minute.
type slowSweep struct{ slowBackfill }

func (s *slowSweep) Status(context.Context) (*node.ClusterStatus, error) {
	elapsed := time.Since(s.began)
	p := node.OwnedPartition{PartitionStatus: actors.PartitionStatus{Revision: 2, Applying: 2, Emptied: elapsed >= 3*time.Second}}
	c := &node.ChangeProgress{ChangeStatus: actors.ChangeStatus{Revision: 2, Stage: actors.StageSweep, Elapsed: elapsed.Milliseconds()}}
	return &node.ClusterStatus{Ready: true, Change: c, Partitions: []node.OwnedPartition{p}}, nil
}

func TestStopWaitsOnlyForExits(t *testing.T) {
	t.Parallel()
	for referred, want := range map[bool]time.Duration{false: 3 * time.Second, true: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			in := &slowSweep{slowBackfill{began: time.Now()}}
			limit := waitLimit{Duration: time.Hour}.of(&admin.Plan{Stops: []membership.AudienceKey{"sale"}, Referred: referred})
			err := awaitRevision(t.Context(), &terminal{err: io.Discard}, in, &bus.Change{Revision: 2}, limit)
			if got := time.Since(in.began); err != nil || got != want {
				t.Errorf("referred %v: got %v, %v; want %v", referred, got, err, want)
			}
		})
	}
}

// lateSweep is an installation whose change is live after two seconds, and complete after a given time.
type lateSweep struct {
	admin.Installation
	began    time.Time
	complete time.Duration
}

func (s *lateSweep) Status(context.Context) (*node.ClusterStatus, error) {
	p := actors.PartitionStatus{Revision: 1}
	switch elapsed := time.Since(s.began); {
	case elapsed >= s.complete:
		p.Revision = 2
	case elapsed >= 2*time.Second:
		p.Revision, p.Applying = 2, 2
	}
	return &node.ClusterStatus{Ready: true, Partitions: []node.OwnedPartition{{PartitionStatus: p}}}, nil
}

func (s *lateSweep) AwaitChange(ctx context.Context, _ *bus.Change) (*node.ClusterStatus, error) {
	select {
	case <-time.After(s.complete - time.Since(s.began)):
		return s.Status(ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestApplySaysWhenALongChangeIsLiveAndComplete(t *testing.T) {
	t.Parallel()
	for complete, want := range map[time.Duration]string{
		2500 * time.Millisecond: "revision 2 active on 1 partition after 2500 ms\n",
		4 * time.Second: "revision 2 is live for visitors after 2000 ms; updating stored users\n" +
			"revision 2 active on 1 partition after 4000 ms, and complete\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var said strings.Builder
			in := &lateSweep{began: time.Now(), complete: complete}
			err := awaitRevision(t.Context(), &terminal{err: &said}, in, &bus.Change{Revision: 2}, waitLimit{Duration: time.Hour})
			if err != nil || said.String() != want {
				t.Errorf("complete after %v: got %q, %v; want %q", complete, said.String(), err, want)
			}
		})
	}
}

func TestFormatWait(t *testing.T) {
	t.Parallel()
	reading := &actors.ChangeStatus{Revision: 2, Stage: actors.StageBackfill, Done: 0.5}
	for _, c := range []struct {
		status actors.PartitionStatus
		change bus.Change
		want   string
	}{
		{actors.PartitionStatus{Revision: 1, Change: reading}, bus.Change{Revision: 2}, "revision 2: backfilling, 50 %, about 1m30s left"},
		{actors.PartitionStatus{Revision: 1, Change: reading}, bus.Change{Revision: 3}, "waiting for revision 2: backfilling, 50 %"},
		{actors.PartitionStatus{Revision: 2, Applying: 2, State: "serving"}, bus.Change{Revision: 3}, "waiting for the transitions of revision 2"},
		{actors.PartitionStatus{State: "unowned"}, bus.Change{Revision: 3}, "waiting for partition 0, which is unowned"},
		{actors.PartitionStatus{Revision: 3, Applying: 2}, bus.Change{Revision: 3}, "revision 3 is active; storing its transitions and those of earlier"},
		{actors.PartitionStatus{Revision: 1, Stopped: 4, Stopping: true}, bus.Change{Revision: 4, Ahead: true}, "the audiences are stopped"},
		{actors.PartitionStatus{Revision: 1, Stopped: 4, Change: &actors.ChangeStatus{Revision: 4, Stage: actors.StageBackfill}}, bus.Change{Revision: 2}, "revision 4: backfilling"},
	} {
		s := &node.ClusterStatus{Partitions: []node.OwnedPartition{{PartitionStatus: c.status}}}
		if c.status.Change != nil {
			s.Ready = true
			s.Change = &node.ChangeProgress{ChangeStatus: *c.status.Change, Remaining: 90_200}
		}
		if _, applied := s.Reached(&c.change); applied || !strings.HasPrefix(formatWait(s, &c.change), c.want) {
			t.Errorf("revision %d: applied %t, %q; want %q", c.change.Revision, applied, formatWait(s, &c.change), c.want)
		}
	}
}
