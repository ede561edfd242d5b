package actors

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
)

// changes counts an observer's calls, by partition.
type changes struct {
	mu         sync.Mutex
	took, gave map[int]int
	least      time.Duration
}

func (c *changes) TookOver(p int, took time.Duration) { c.count(c.took, p, took) }
func (c *changes) HandedOver(p int, took, stood time.Duration) {
	c.count(c.gave, p, min(took-stood, stood))
}

func (c *changes) count(told map[int]int, p int, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	told[p]++
	c.least = min(c.least, took)
}

// TestRebalancesAreObserved takes two partitions over and hands them over again.
func TestRebalancesAreObserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := &changes{took: map[int]int{}, gave: map[int]int{}}
		c := config(newTestBus(t, 2, toggle), 2)
		c.Observer = seen
		n := begin(t, c)
		for p := range 2 {
			if seen.took[p] != 1 || seen.gave[p] != 0 {
				t.Errorf("partition %d: told of %d takeovers and %d hand-overs, want 1 and none yet", p, seen.took[p], seen.gave[p])
			}
		}
		drain(t, n)
		for p := range 2 {
			if seen.took[p] != 1 || seen.gave[p] != 1 || seen.least < 0 {
				t.Errorf("partition %d: told of %d takeovers and %d hand-overs, the shortest %v, want one each", p, seen.took[p], seen.gave[p], seen.least)
			}
		}
	})
}

func TestPresence(t *testing.T) {
	var p presence
	p.move(0, 100) // a
	p.move(0, 100) // b
	p.move(100, 103)
	p.move(0, 104) // c
	for minute, want := range map[int64]int{99: 0, 100: 1, 104: 3, 105: 2, 107: 2, 108: 1, 109: 0} {
		if got := p.count(minute * presenceMinute); got != want {
			t.Errorf("in the minutes up to %d: %d, want %d", minute, got, want)
		}
	}
	p.move(100, 106) // a's old minute no longer counts, and its slot is reused
	if got := p.count(106 * presenceMinute); got != 3 {
		t.Errorf("after a came back: %d, want 3", got)
	}
}

func TestStall(t *testing.T) {
	t.Parallel()
	const none = partition.Outcome(99)
	var s stallDetector
	for _, step := range []struct {
		second  int64
		outcome partition.Outcome
		want    bool
	}{
		{0, none, false},
		{1, partition.Doubt, false},
		{4, none, false}, // one failure is no stall
		{10, partition.Doubt, false},
		{11, partition.Doubt, false},
		{12, partition.Doubt, true},
		{13, partition.Stored, false},
		{14, partition.Doubt, false},
		{16, partition.Doubt, true},
		{22, none, false}, // no tick is due any more
	} {
		now := time.Unix(step.second, 0)
		if step.outcome != none {
			s.observe(partition.TickAppended{Outcome: step.outcome}, now)
		}
		if got := s.active(now); got != step.want {
			t.Errorf("second %d: stalled = %v, want %v", step.second, got, step.want)
		}
	}
}

// TestStatusOfInterimRevision follows a stop, revisions 3 and 4, that passes the edit of revision 2. That edit
// must not appear active, or applied, before revision 4 is.
func TestStatusOfInterimRevision(t *testing.T) {
	t.Parallel()
	type revisions struct {
		active, applying, stopped uint64
		stopping                  bool
	}
	for want, machine := range map[revisions]partition.Status{
		{1, 0, 4, true}:  {Revision: 3, Pending: 2, Applying: 2, Applied: 1},
		{1, 0, 4, false}: {Revision: 3, Pending: 2, Applied: 1},
		{4, 2, 0, false}: {Revision: 4, Applying: 4, Applied: 1},
		{4, 0, 0, false}: {Revision: 4, Applied: 4},
	} {
		var g partitionStats
		g.setMachineStatus(machine, 0)
		s := g.status(0, "a")
		if got := (revisions{s.Revision, s.Applying, s.Stopped, s.Stopping}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// queueingReader is a log reader with undelivered messages.
type queueingReader struct {
	partition.Reader
	end    uint64
	queued int
}

func (r queueingReader) End() uint64 { return r.end }
func (r queueingReader) Queued() int { return r.queued }

// TestBacklog: the backlog has a serving partition's work at every stage, and none of a takeover's.
func TestBacklog(t *testing.T) {
	t.Parallel()
	n := &Node{stats: make([]partitionStats, 3)}
	for p, state := range []State{serving, serving, starting} {
		n.stats[p].set(state)
		n.stats[p].setMachineStatus(partition.Status{Seq: 50, Held: 1, Unacknowledged: 10}, 0)
	}
	n.stats[0].setReader(queueingReader{end: 150, queued: 1000})
	n.stats[1].setReader(queueingReader{}) // it has delivered nothing yet
	if got, want := n.Backlog(), 1111+11; got != want {
		t.Errorf("backlog %d, want %d", got, want)
	}
}

func TestEachStageOfChangeIsTimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g partitionStats
		for _, step := range []struct {
			machine partition.Status
			want    ChangeStatus
		}{
			{partition.Status{Replay: partition.ReplayStatus{Revision: 2}}, ChangeStatus{2, StageBackfill, 0, 1000}},
			{partition.Status{Replay: partition.ReplayStatus{Revision: 2, Done: 0.5}}, ChangeStatus{2, StageBackfill, 0.5, 2000}},
			{partition.Status{Revision: 2, Sweeps: 1, Swept: 0.25}, ChangeStatus{2, StageSweep, 0.25, 1000}},
		} {
			g.setMachineStatus(step.machine, 0)
			pass(time.Second)
			if got := g.status(0, "").Change; got == nil || *got != step.want {
				t.Errorf("got %+v, want %+v", got, step.want)
			}
		}
	})
}
