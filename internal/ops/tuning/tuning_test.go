package tuning

import (
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/usher-audiences/usher/cluster"
)

func TestCoreShare(t *testing.T) {
	for _, c := range []struct{ alone, machine, nodes, want int }{
		{2, 2, 1, 2}, {2, 2, 2, 2}, {4, 4, 2, 2}, {4, 4, 5, 2}, {1, 4, 2, 1},
		{16, 16, 3, 6}, // none is left idle
		{4, 16, 3, 4},  // a container's limit is less than the share
		{8, 16, 3, 6},
	} {
		if got := coreShare(c.alone, c.machine, c.nodes); got != c.want {
			t.Errorf("%d cores of %d, %d nodes: got %d, want %d", c.alone, c.machine, c.nodes, got, c.want)
		}
	}
}

// TestMachineIsShared: cores and memory, among the members that run on it.
func TestMachineIsShared(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	t.Setenv("GOMEMLIMIT", "")
	const alone = 8
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(alone))
	m := Start(slog.New(slog.DiscardHandler), os.Getenv)
	defer m.Restore()
	m.machine, m.cpus, m.memory = "here", alone, 1<<30 // not every system tells
	m.limitMemory()
	here, elsewhere := cluster.Peer{Machine: "here"}, cluster.Peer{Machine: "elsewhere"}
	for _, c := range []struct {
		peers []cluster.Peer
		nodes int
	}{
		{[]cluster.Peer{here, elsewhere}, 1},
		{[]cluster.Peer{here, elsewhere, here}, 2},
		{nil, 2}, // between two memberships
		{[]cluster.Peer{here}, 1},
		{[]cluster.Peer{here, here}, 2},
		{[]cluster.Peer{here, {Machine: "here", Leaving: true}}, 1},
		{[]cluster.Peer{here, here}, 2},
	} {
		for range shareAfter {
			m.Share(c.peers)
		}
		if got, want := runtime.GOMAXPROCS(0), alone/c.nodes; got != want {
			t.Errorf("with %d members: GOMAXPROCS is %d, want %d", len(c.peers), got, want)
		}
		if got, want := debug.SetMemoryLimit(-1), memoryShare(1<<30, c.nodes); got != want {
			t.Errorf("with %d members: the limit of memory is %d, want %d", len(c.peers), got, want)
		}
	}
	m.Share([]cluster.Peer{here})
	if m.Share([]cluster.Peer{here, here}); runtime.GOMAXPROCS(0) != alone {
		t.Error("shares with a member that has just come")
	}
	if m.Restore(); runtime.GOMAXPROCS(0) != alone {
		t.Errorf("at the end GOMAXPROCS is %d, want %d", runtime.GOMAXPROCS(0), alone)
	}
}

// TestMachineAsTold: settings from the environment are left unchanged.
func TestMachineAsTold(t *testing.T) {
	for name, value := range map[string]string{"GOMAXPROCS": "8", "GOMEMLIMIT": "1GiB", "GOGC": "50"} {
		t.Setenv(name, value)
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	cores, limit, percent := runtime.GOMAXPROCS(0), debug.SetMemoryLimit(-1), gcPercent()
	m := Start(slog.New(slog.DiscardHandler), os.Getenv)
	defer m.Restore()
	m.machine, m.cpus = "here", cores
	for range shareAfter {
		m.Share([]cluster.Peer{{Machine: "here"}, {Machine: "here"}})
	}
	if got := runtime.GOMAXPROCS(0); got != cores {
		t.Errorf("GOMAXPROCS is given, and %d instead of %d", got, cores)
	}
	if got := debug.SetMemoryLimit(-1); got != limit {
		t.Errorf("GOMEMLIMIT is given, and %d instead of %d", got, limit)
	}
	if got := gcPercent(); got != percent {
		t.Errorf("GOGC is given, and %d instead of %d", got, percent)
	}
}

// TestHeapGrowsByWhatIsLive: the relative headroom falls with a larger live heap and with a lower allocation
// rate, down to a tenth of the live heap.
func TestHeapGrowsByWhatIsLive(t *testing.T) {
	for _, c := range []struct {
		live   uint64
		allocs float64
		want   int
	}{
		{0, 0, 400}, {1 << 20, 1 << 30, 400}, {1 << 27, 1 << 28, 282}, {1 << 28, 1 << 28, 150}, {1 << 30, 1 << 28, 50}, {1 << 32, 1 << 28, 50}, {1 << 40, 1 << 28, 10},
		{1 << 20, 1 << 16, 50}, {1 << 28, 1 << 20, 12}, {1 << 30, 1 << 26, 50}, {1 << 30, 0, 10},
	} {
		if got := roomPercent(c.live, 8<<30, c.allocs); got != c.want {
			t.Errorf("%d bytes live, %g a second: got %d %%, want %d", c.live, c.allocs, got, c.want)
		}
	}
	if got := roomPercent(256<<20, 512<<20, 1<<28); got != 100 {
		t.Errorf("under a small limit: got %d %%, want 100", got)
	}
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "")
	m := Start(slog.New(slog.DiscardHandler), os.Getenv)
	defer m.Restore()
	debug.SetMemoryLimit(2 << 30)
	held := make([]byte, 1<<28)
	runtime.GC()
	m.Tune()
	if got := gcPercent() - reserve; got > 100 || got < 70 { // less than the test's own heap may be live beside it
		t.Errorf("with %d bytes held the heap grows by %d %%", len(held), got)
	}
	runtime.KeepAlive(held)
}

func TestCollectionStartsWellBeforeTheGoal(t *testing.T) {
	const live, forced = 1 << 30, "/gc/cycles/forced:gc-cycles"
	t.Cleanup(debug.FreeOSMemory)
	for _, c := range []struct{ garbage, want uint64 }{{live / 20, 0}, {live * 6 / 10, 1}} {
		m := Start(slog.New(slog.DiscardHandler), func(string) string { return "" })
		debug.SetMemoryLimit(8 << 30)
		held := make([]byte, live)
		debug.FreeOSMemory()
		before := runtimeMetric(forced)
		m.Tune()
		if goal := runtimeMetric("/gc/heap/goal:bytes"); goal < live*18/10 || goal > live*19/10 {
			t.Errorf("got a goal of %d bytes, want 1.8 to 1.9 times the live %d", goal, live)
		}
		runtime.KeepAlive(make([]byte, c.garbage))
		m.Tune()
		m.Restore() // waits for the collection
		if got := runtimeMetric(forced) - before; got != c.want {
			t.Errorf("after %d bytes of garbage: got %d collections, want %d", c.garbage, got, c.want)
		}
		runtime.KeepAlive(held)
	}
}

func TestLargeHeapIsNotCollectedTwice(t *testing.T) {
	const earliestTrigger, staleGoal = 0.7, 1.1
	for live := uint64(1 << 30); live <= 32<<30; live += 1 << 28 {
		for _, allocs := range []float64{0, 1 << 24, 1 << 30} {
			room := roomPercent(live, 64<<30, allocs)
			if own := float64(room+reservePercent(live, room)) / staleGoal * earliestTrigger; own <= float64(room) {
				t.Fatalf("%d bytes live, %g a second: Go may collect after %.0f%% of growth, want more than %d%%", live, allocs, own, room)
			}
		}
	}
}

// TestBurstIsGivenBack to the system, and not kept for the next one.
func TestBurstIsGivenBack(t *testing.T) {
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "")
	m := Start(slog.New(slog.DiscardHandler), os.Getenv)
	defer m.Restore()
	debug.SetMemoryLimit(1 << 30)
	burst := make([]byte, 1<<28)
	runtime.GC() // ends the collection that the burst started, which could free it too early
	runtime.KeepAlive(burst)
	runtime.GC()
	const free = "/memory/classes/heap/free:bytes"
	before := runtimeMetric(free)
	m.Tune()
	m.Restore() // waits for it
	if after := runtimeMetric(free); before < 1<<27 || after > 1<<26 {
		t.Errorf("the heap keeps %d bytes that nobody uses, and kept %d", after, before)
	}
}

func gcPercent() int {
	percent := debug.SetGCPercent(100)
	debug.SetGCPercent(percent)
	return percent
}
