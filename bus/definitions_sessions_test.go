package bus_test

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestRulesMessageReachesSessionsOfOtherPartitions(t *testing.T) {
	t.Parallel()
	s, now := newSite(t, 2), time.Now()
	c := partition.Checkpoint{Seq: 1, Time: now.UnixNano(), LogTime: now.UnixMilli(), Evaluation: rules.EvaluationVersion}
	c.Sessions.Note("b", &rules.Extent{Final: now.UnixMilli(), Idles: 20, Merged: []membership.UserKey{"a"}}, 2)
	saved := make(chan partition.CheckpointSaved, 1)
	s.bus.SaveCheckpoint(1, partition.SaveCheckpoint{Checkpoint: c}, func(in partition.CheckpointSaved) { saved <- in })
	<-saved
	s.appendRules(s.define(definition(t, "a", "X")), 0)

	log, err := s.js.Stream(t.Context(), subject.LogStream(0))
	testutil.Must(t, err)
	m, err := log.GetMsg(t.Context(), 1)
	testutil.Must(t, err)
	got, begin := partition.DecodeReach(m.Data, 0), now.Add(-10*time.Hour).UnixMilli()
	if !got.Fixed || got.Sessions.Oldest >= begin || got.Sessions.Since <= begin {
		t.Errorf("got %+v, want a fixed reach that includes %d for some keys only", got, begin)
	}
	read := make(chan partition.RuleSetRead, 1)
	s.bus.ReadRuleSet(partition.ReadRuleSet{Revision: 1}, func(in partition.RuleSetRead) { read <- in })
	in := <-read
	if ahead := (rules.Reach{Until: in.Defined, Fixed: in.Fixed, Sessions: in.Sessions.In(0, 2)}); ahead != got {
		t.Errorf("reach for reading ahead: got %+v, want %+v", ahead, got)
	}
}

func TestRetentionCountsFromAnUnloggedRevision(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	produce := func() uint64 { return s.produce(0, partition.EventMessage, membership.JSON, []byte("{}")) }
	s.define(definition(t, "a", "X"))
	want := produce()
	s.checkpoint(produce())
	s.retain(0, time.Now().UnixNano())
	if got := s.firstSeq(subject.LogStream(0)); got != want {
		t.Errorf("first message after the purge: got %d, want %d", got, want)
	}
}
