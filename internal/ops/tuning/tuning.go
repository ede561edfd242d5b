// Package tuning adapts the Go runtime to a node: the memory limit, the garbage
// collector's target, and the share of CPU cores when several nodes run on one machine.
package tuning

import (
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/node"
)

const (
	// Interval is how often the caller must call [Tuner.Share] and [Tuner.Tune].
	Interval = 100 * time.Millisecond
	// shareAfter is how many consecutive calls of Share must see more nodes before this node's share shrinks.
	// So a rebalance still has all the cores.
	shareAfter = 10
	// coresMin is the least share. On one core, live events queue behind the collector and background work for
	// seconds. Go's default in a container has the same floor.
	coresMin = 2
	// memoryPart is the fraction of the available memory that Go may use. The rest is for memory that it does
	// not see: the files that NATS writes, and socket buffers.
	memoryPart = 0.8
	// When the live heap is 1/roomPart of the memory limit, and allocsFull bytes are allocated per second,
	// the heap may double before a collection. See [roomPercent].
	roomPart   = 8
	allocsFull = 256 << 20
	// roomPartMin is a lower bound for that part of the limit, but at most half of the limit. With less, a
	// busy node spends a third of its time in the collector.
	roomPartMin = 256 << 20
	// allocsDecay is the factor by which the allocation rate decays per call of Tune: a half-life of about 5
	// s.
	allocsDecay = 0.986
	// The bounds of the heap's headroom, in percent of the live heap.
	roomMin, roomMax = 10, 400
	// roomBytesMax bounds the headroom, unless half of the live heap is more. Beyond it, a bulk load or a
	// restart would fault in more new pages than it saves in collections.
	roomBytesMax = 384 << 20
	// idleHeapMax is how much free memory the heap may keep beyond its goal, as a fraction of the goal,
	// before it is returned to the system at once.
	idleHeapMax = 0.25
	// reserve is how far the runtime's goal lies beyond the headroom, in percent of the live heap. By itself Go
	// starts to collect just before its goal. One large allocation, such as NATS's index of a stream, then
	// exceeds it, and every goroutine that allocates waits until the whole heap is marked.
	reserve = 50
	// reserveBytes suffices for that in a large heap. A running NATS server writes no index of over a million subjects.
	reserveBytes = 384 << 20
	// roomFirst is the headroom, in percent, until a node is ready.
	roomFirst = 200
)

// roomPercent returns the headroom for a live heap and a memory limit in bytes, and an allocation rate in
// bytes per second. User state is long-lived and messages are not, so any fixed value makes a node with few
// users collect constantly, or one with many waste memory. The sum of both costs is least if the headroom
// grows with the square root of the live heap and of the allocation rate: Kirisame, Shenoy and Panchekha,
// "Optimal Heap Limits for Reducing Browser Memory Use" (2022).
func roomPercent(live uint64, limit int64, allocs float64) int {
	if live == 0 {
		return roomMax
	}
	// Under a small limit the full room is small too, so a lower allocation rate earns it.
	full := min(allocsFull, float64(limit)/(2*roomPart))
	part := max(float64(limit)/roomPart, min(roomPartMin, float64(limit)/2))
	room := math.Sqrt(part * float64(live) * min(allocs/full, 1))
	room = min(room, max(roomBytesMax, float64(live)/2))
	return min(max(int(100*room/float64(live)), roomMin), roomMax)
}

// reservePercent returns the reserve for a live heap in bytes and its headroom. Go may start its own collection 70% of
// the way to its goal. The headroom must end before that, or the forced collection would directly follow Go's.
func reservePercent(live uint64, room int) int {
	return int(min(reserve, max(100*reserveBytes/max(live, 1), uint64(room)*2/3)))
}

// Tuner limits the process to its share of the machine or container. Go would use all
// cores in each node, and their idle threads would compete for the CPU. Partitions are
// spread evenly, so equal shares fit. A Tuner is not safe for concurrent use.
type Tuner struct {
	log     *slog.Logger
	machine string // of the machine; empty if unknown
	cores   int    // Go's default, which a container may limit; 0 if GOMAXPROCS is set
	cpus    int    // the machine's cores
	memory  uint64 // available bytes; 0 if unknown, or if GOMEMLIMIT is set
	nodes   int    // nodes on this machine
	more    int    // consecutive calls of Share that saw more nodes
	percent int    // the current GOGC value; 0 if the environment sets GOGC

	allocated  uint64  // total bytes at the last call of Tune
	allocs     float64 // recent peak of bytes per second
	cycles     uint64  // completed collections at the last call of Tune
	grown      uint64  // bytes allocated since the last of them
	collecting sync.Mutex

	before struct {
		cores, percent int
		memory         int64
	}
}

// Start sets the memory limit and the collector's target. It leaves alone whatever
// GOMAXPROCS, GOMEMLIMIT and GOGC set. The caller must call [Tuner.Restore].
func Start(log *slog.Logger, getenv func(string) string) *Tuner {
	t := &Tuner{log: log, machine: node.MachineName(), cpus: runtime.NumCPU(), nodes: 1}
	t.before.cores = runtime.GOMAXPROCS(0)
	t.before.memory = debug.SetMemoryLimit(-1)
	t.before.percent = -1
	if getenv("GOMAXPROCS") == "" {
		t.cores = t.before.cores
	}
	if getenv("GOGC") == "" {
		t.percent = roomFirst
		t.before.percent = debug.SetGCPercent(t.percent)
	}
	if getenv("GOMEMLIMIT") == "" {
		t.memory = availableMemory()
		t.limitMemory()
	}
	return t
}

// availableMemory returns the lesser of the container's and the machine's memory in bytes, or 0 if both are
// unknown.
func availableMemory() uint64 {
	least := uint64(math.MaxUint64)
	for _, ask := range []memlimit.Provider{memlimit.FromCgroup, memlimit.FromSystem} {
		if n, err := ask(); err == nil && n > 0 {
			least = min(least, n)
		}
	}
	if least == math.MaxUint64 {
		return 0
	}
	return least
}

// Share divides cores and memory among the peers that run on this machine.
func (t *Tuner) Share(peers []cluster.Peer) {
	nodes := 0
	for i := range peers {
		if peers[i].Machine == t.machine && !peers[i].Leaving {
			nodes++
		}
	}
	if nodes > t.nodes {
		t.more++
	} else {
		t.more = 0
	}
	tooSoonToShrink := t.more > 0 && t.more < shareAfter
	if t.machine == "" || nodes == 0 || nodes == t.nodes || tooSoonToShrink {
		return
	}
	t.nodes, t.more = nodes, 0
	t.limitMemory()
	if t.cores == 0 {
		return
	}
	n := coreShare(t.cores, t.cpus, nodes)
	if runtime.GOMAXPROCS(n) != n {
		t.log.Info("sharing CPU cores with other nodes on this machine", "nodes", nodes, "cores", n)
	}
}

// Tune derives the heap's headroom from the live heap and the allocation rate, and collects when it is used up.
func (t *Tuner) Tune() {
	if t.percent == 0 {
		return
	}
	live, allocated := runtimeMetric("/gc/heap/live:bytes"), runtimeMetric("/gc/heap/allocs:bytes")
	t.allocs = max(float64(allocated-t.allocated)/Interval.Seconds(), t.allocs*allocsDecay)
	t.grown += allocated - t.allocated
	t.allocated = allocated
	if cycles := runtimeMetric("/gc/cycles/total:gc-cycles"); cycles != t.cycles {
		t.cycles, t.grown = cycles, 0
	}
	room := roomPercent(live, debug.SetMemoryLimit(-1), t.allocs)
	// Each change briefly stops the world, so skip small ones.
	if percent := room + reservePercent(live, room); percent < t.percent*9/10 || percent > t.percent*11/10 {
		t.percent = percent
		debug.SetGCPercent(percent)
	}
	switch {
	case keepsIdleMemory():
		t.inBackground(debug.FreeOSMemory)
	case room <= 2*reserve && t.grown > live/100*uint64(room): // with more room, the heap is small and quickly marked
		t.inBackground(runtime.GC)
	}
}

// keepsIdleMemory reports whether a burst has left free memory in the heap. Go's own scavenger takes minutes to
// return it on a busy machine.
func keepsIdleMemory() bool {
	free, goal := runtimeMetric("/memory/classes/heap/free:bytes"), runtimeMetric("/gc/heap/goal:bytes")
	kept := runtimeMetric("/memory/classes/heap/objects:bytes") + runtimeMetric("/memory/classes/heap/unused:bytes") + free
	// Fragmented memory between objects cannot be returned.
	return min(float64(free), float64(kept)-float64(goal)) >= idleHeapMax*float64(goal)
}

// inBackground starts a collection, unless the previous one is still running. Restore waits for it.
func (t *Tuner) inBackground(collect func()) {
	if !t.collecting.TryLock() {
		return
	}
	go func() {
		defer t.collecting.Unlock()
		collect()
	}()
}

// runtimeMetric returns a metric of the runtime, or 0 if it has none of that name.
func runtimeMetric(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return sample[0].Value.Uint64()
}

func (t *Tuner) limitMemory() {
	if t.memory > 0 {
		debug.SetMemoryLimit(memoryShare(t.memory, t.nodes))
	}
}

// Restore puts back the settings from before [Start].
func (t *Tuner) Restore() {
	t.collecting.Lock()
	defer t.collecting.Unlock()
	runtime.GOMAXPROCS(t.before.cores)
	debug.SetMemoryLimit(t.before.memory)
	if t.before.percent >= 0 {
		debug.SetGCPercent(t.before.percent)
	}
}

// coreShare returns a node's cores: an equal share of at least coresMin, but no more than it would use alone.
func coreShare(alone, total, nodes int) int {
	return min(alone, max(coresMin, (total+nodes-1)/nodes))
}

// memoryShare returns one node's memory limit, in bytes.
func memoryShare(available uint64, nodes int) int64 {
	return int64(float64(available) * memoryPart / float64(nodes))
}

// batchGCPercent saves a quarter of a simulation's time. Nearly everything that it allocates
// is either kept to the end or garbage at once.
const batchGCPercent = 400

// ForBatch trades memory for speed until restore is called, unless GOGC is set.
func ForBatch(getenv func(string) string) (restore func()) {
	if getenv("GOGC") != "" {
		return func() {}
	}
	before := debug.SetGCPercent(batchGCPercent)
	return func() { debug.SetGCPercent(before) }
}

// heapFloor is added to the live heap. It is never written, so it is not resident itself.
const heapFloor = 32 << 20

// ForProducer makes collections rarer until restore is called, unless GOGC or GOMEMLIMIT is set.
// A producer keeps almost nothing, so it would otherwise collect every few thousand events.
// Unlike a higher GOGC, a floor does not multiply the memory of large requests.
func ForProducer(getenv func(string) string) (restore func()) {
	if getenv("GOGC") != "" || getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	floor := make([]byte, heapFloor)
	return func() { runtime.KeepAlive(floor) }
}
