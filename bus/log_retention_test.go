package bus_test

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

func (s *site) checkpoint(seq uint64) {
	s.t.Helper()
	ch := make(chan partition.Outcome, 1)
	c := partition.Checkpoint{Seq: seq, LogTime: int64(seq)}
	s.bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: c}, func(r partition.CheckpointSaved) { ch <- r.Outcome })
	if got := <-ch; got != partition.Stored {
		s.t.Fatalf("the checkpoint ended with outcome %d", got)
	}
}

func (s *site) firstSeq(stream string) uint64 {
	s.t.Helper()
	st, err := s.js.Stream(s.t.Context(), stream)
	if err != nil {
		s.t.Fatal(err)
	}
	return st.CachedInfo().State.FirstSeq
}

func TestPurgeLog(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	var times []time.Time
	for n := range 6 {
		seq := s.produce(0, partition.EventMessage, membership.JSON, fmt.Appendf(nil, "%d", n))
		stream, err := s.js.Stream(t.Context(), subject.LogStream(0))
		if err != nil {
			t.Fatal(err)
		}
		m, err := stream.GetMsg(t.Context(), seq)
		if err != nil {
			t.Fatal(err)
		}
		times = append(times, m.Time)
	}
	for _, step := range []struct {
		checkpoint  uint64
		before      time.Time
		first, gone uint64
	}{
		{0, times[5].Add(time.Hour), 1, 0}, // no checkpoint
		{4, times[0], 1, 0},                // none is older
		{4, times[1], 2, 1},
		{4, times[5].Add(time.Hour), 4, 2}, // the checkpoint's own message stays
		{4, times[5].Add(time.Hour), 4, 0},
		{6, times[4], 5, 1},
	} {
		if step.checkpoint > 0 {
			s.checkpoint(step.checkpoint)
		}
		gone, err := s.bus.PurgeLog(t.Context(), 0, step.before)
		if first := s.firstSeq(subject.LogStream(0)); err != nil || first != step.first || gone != step.gone {
			t.Errorf("checkpoint %d: the log begins at %d after %d are gone, %v; want %d after %d", step.checkpoint, first, gone, err, step.first, step.gone)
		}
	}
}

func TestForgetExits(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	publish := func(key membership.UserKey, expected, n uint64) uint64 {
		kind := membership.Entered
		if n%2 == 0 {
			kind = membership.Exited
		}
		ch := make(chan partition.Published, 1)
		s.bus.Publish(partition.Publish{
			Register: partition.RegisterKey{Audience: "vip", Key: key}, Expected: expected, N: n,
			Transition: &membership.Transition{Kind: kind, Audience: "vip", Key: key, ExpiresAt: membership.Never},
		}, func(p partition.Published) { ch <- p })
		return (<-ch).Seq
	}
	left := publish("gone", 0, 1)
	publish("gone", left, 2)
	entered := publish("member", 0, 1)
	again := publish("back", publish("back", publish("back", 0, 1), 2), 3)
	if n, err := s.bus.ForgetExits(t.Context(), time.Now().Add(-time.Hour)); n != 0 || err != nil {
		t.Errorf("forgot %d exits of the last hour, %v", n, err)
	}
	if n, err := s.bus.ForgetExits(t.Context(), time.Now().Add(time.Hour)); n != 1 || err != nil {
		t.Errorf("forgot %d exits, %v; want 1", n, err)
	}
	for key, want := range map[membership.UserKey]uint64{"gone": 0, "member": entered, "back": again} {
		ch := make(chan partition.RegisterRead, 1)
		s.bus.ReadRegister(partition.ReadRegister{Register: partition.RegisterKey{Audience: "vip", Key: key}}, func(r partition.RegisterRead) { ch <- r })
		if got := (<-ch).Last.Sequence; got != want {
			t.Errorf("the register of %q ends at %d, want %d", key, got, want)
		}
	}
}

// TestForgetKeysLeavesTheSaved saves snapshots while their old versions are being purged. Each save must be
// refused or survive.
func TestForgetKeysLeavesTheSaved(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	const many = 500
	save := func(i int, silent int64, revision uint64) partition.SnapshotSaved {
		ch := make(chan partition.SnapshotSaved, 1)
		data := partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: silent, Next: membership.Never, Silent: silent})
		s.bus.SaveSnapshot(0, partition.SaveSnapshot{Key: membership.UserKey(strconv.Itoa(i)), Data: data, Revision: revision}, func(r partition.SnapshotSaved) { ch <- r })
		return <-ch
	}
	var revisions [many]uint64
	for i := range many {
		revisions[i] = save(i, 1, 0).Revision
	}
	s.checkpoint(1000)
	stored := make(chan int)
	go func() {
		n := 0
		for i := many - 1; i >= 0; i-- { // towards those that are removed first
			if save(i, 1000, revisions[i]).Outcome == partition.Stored {
				n++
			}
		}
		stored <- n
	}()
	_, err := s.bus.ForgetKeys(t.Context(), 0, 500)
	want := <-stored
	stream, streamErr := s.js.Stream(t.Context(), "SNAPSHOTS_0")
	if err != nil || streamErr != nil {
		t.Fatal(err, streamErr)
	}
	info, err := stream.Info(t.Context(), jetstream.WithSubjectFilter(">"))
	if err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(info.State.Subjects, func(name string, _ uint64) bool { return strings.Contains(name, ".=") }) // the markers
	if got := len(info.State.Subjects); got != want {
		t.Errorf("%d snapshots are left, want the %d that were saved meanwhile", got, want)
	}
}

func TestRetentionIsChecked(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	for what, r := range map[string]bus.Retention{
		"exits": {Keep: 100 * time.Hour, ForgetExits: 101 * time.Hour},
		"keys":  {Keep: 364 * 24 * time.Hour, ForgetExits: 1000 * 24 * time.Hour},
	} {
		if err := s.bus.Retain(t.Context(), r); err == nil {
			t.Errorf("%s may be forgotten while a replay can still meet them", what)
		}
	}
}
