package actors

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
)

// TestPace checks that background work gets its share of the processors, a smaller one while batches start
// late, and the original one afterwards.
func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pacer
		pause := func() time.Duration { // after a batch of a millisecond
			wait := p.charge(time.Millisecond)
			p.next = time.Time{}
			return (wait * time.Duration(runtime.GOMAXPROCS(0))).Round(time.Microsecond)
		}
		if got := pause(); got != time.Duration(paceShare*float64(time.Millisecond)) {
			t.Errorf("on time: %v", got)
		}
		for range 100 {
			p.recordDelay(time.Second)
		}
		if got := pause(); got < (lateShare-1)*time.Millisecond || got > lateShare*time.Millisecond {
			t.Errorf("late: %v", got)
		}
		for range 100 {
			p.recordDelay(time.Millisecond) // an idle timer's resolution
		}
		if got := pause(); got > 2*time.Millisecond {
			t.Errorf("on time again: %v", got)
		}
	})
}

func TestTurnPassesWhenItEndsOrTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int32
		expect := func(when string, want int32) {
			synctest.Wait()
			if got := begun.Load(); got != want {
				t.Errorf("%s: got %d turns, want %d", when, got, want)
			}
		}
		sweeps, begin := make(turns, 1), func() { begun.Add(1) }
		endFirst := sweeps.await(begin)
		expect("alone", 1)
		defer sweeps.await(begin)()
		defer sweeps.await(begin)()
		expect("during the first", 1)
		endFirst()
		expect("after the first", 2)
		<-time.After(turnMax)
		expect("after a stalled one", 3)
	})
}

func TestBackgroundWorkWaitsForEveryTakeover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var p pacer
		began := make(chan time.Time, 1)
		for _, cost := range []time.Duration{0, time.Millisecond} {
			for _, slowest := range []time.Duration{holdMax / 2, time.Hour} {
				start := time.Now()
				time.AfterFunc(holdMax/4, p.hold())
				time.AfterFunc(slowest, p.hold())
				p.after(cost, func() { began <- time.Now() })
				if got, want := (<-began).Sub(start), min(slowest, holdMax); got != want {
					t.Errorf("a batch of %v beside a takeover of %v: began after %v, want %v", cost, slowest, got, want)
				}
			}
		}
	})
}

var _ deferredScanner = (*bus.Bus)(nil)

// slowTakeoverBus reads the checkpoint of partition 1 late, and counts the scans that may start.
type slowTakeoverBus struct {
	*testBus
	started atomic.Int32
}

func (b *slowTakeoverBus) ReadCheckpoint(p int, done func(partition.CheckpointRead)) {
	time.AfterFunc(time.Millisecond+time.Duration(p)*holdMax/2, func() { b.testBus.ReadCheckpoint(p, done) })
}

func (b *slowTakeoverBus) ScanSnapshotsAfter(start <-chan struct{}, p int, s partition.ScanSnapshots, each func(partition.SnapshotsScanned)) {
	go func() {
		<-start
		b.started.Add(1)
		b.ScanSnapshots(p, s, each)
	}()
}

func TestScansStartAfterTheLastTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &slowTakeoverBus{testBus: newTestBus(t, 2, "")}
		n, err := Start(t.Context(), config(b, 2))
		if err != nil {
			t.Fatal(err)
		}
		defer drain(t, n)
		pass(holdMax / 4)
		if b.started.Load() != 0 {
			t.Errorf("during the second takeover: got %d scans, want 0", b.started.Load())
		}
		pass(holdMax / 2)
		if b.started.Load() != 2 {
			t.Errorf("after it: got %d scans, want 2", b.started.Load())
		}
	})
}

func TestInterruptedBatchCausesNoLongPause(t *testing.T) {
	p := pacer{late: delayMax}
	if got, want := p.charge(batchCostOf(time.Minute, 0)), 4*time.Second; got > want {
		t.Errorf("pause after a batch that stood still for a minute: got %v, want at most %v", got, want)
	}
}
