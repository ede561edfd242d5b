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
	// shareAfter is how many times in a row there must be more to share with. Who
	// hands partitions over, or takes them, does so with all that there is.
	shareAfter = 10
	// memoryPart is what Go may take of the memory that there is. The rest is for what
	// it does not know of: the files that NATS writes, the buffers of connections.
	memoryPart = 0.8
	// roomPart is of how many parts of the memory limit one is room for the heap to grow
	// before it is collected, where as much is live and as much as allocsFull is allocated
	// each second: see [roomPercent].
	roomPart   = 8
	allocsFull = 256 << 20
	// roomPartMin is the least size of that part, unless it is more than half of the limit.
	// With less, a busy node spends a third of its time in the collector.
	roomPartMin = 256 << 20
	// allocsKept is what part of a rate of allocation counts still when it is looked the next
	// time: half of it after some 5 s.
	allocsKept = 0.986
	// The bounds of that room, in percent of what is live.
	roomLeast, roomMost = 10, 400
	// keptMost is how much more memory the heap may keep than it may grow to, as a part of
	// that, before it is given back at once.
	keptMost = 0.5
	// roomFirst is the room, in percent, until a node is ready.
	roomFirst = 200
)

// roomPercent is by how much the heap may grow before it is collected, in percent of
// what is live, under a limit in bytes, where so many bytes are allocated each second.
// Sessions live long and messages do not, so that any fixed part has a node of few users
// collect all the time, or one of many keep more memory than it needs. The sum of both
// costs is least where the room grows with the square root of what is live, and of what is
// allocated: Kirisame, Shenoy and Panchekha, "Optimal Heap Limits for Reducing Browser
// Memory Use" (2022).
func roomPercent(live uint64, limit int64, allocs float64) int {
	if live == 0 {
		return roomMost
	}
	// Under a small limit the full room is small too, so a lower allocation rate earns it.
	full := min(allocsFull, float64(limit)/(2*roomPart))
	part := max(float64(limit)/roomPart, min(roomPartMin, float64(limit)/2))
	room := math.Sqrt(part * float64(live) * min(allocs/full, 1))
	return min(max(int(100*room/float64(live)), roomLeast), roomMost)
}

// Tuner limits the process to its share of the machine or container. Go would use all
// cores in each node, and their idle threads would compete for the CPU. Partitions are
// spread evenly, so equal shares fit. A Tuner is not safe for concurrent use.
type Tuner struct {
	log     *slog.Logger
	name    string // empty: the system does not tell
	cores   int    // how many Go uses by itself, which a container may limit; 0: GOMAXPROCS says
	memory  uint64 // bytes that there are for this process alone; 0: unknown, or GOMEMLIMIT says
	members int    // that share it
	more    int    // how many times in a row there were more
	percent int    // by how much the heap may grow; 0: GOGC says

	allocated uint64  // bytes, when it was looked last
	allocs    float64 // each second, lately
	releasing sync.Mutex

	before struct {
		cores, percent int
		memory         int64
	}
}

// Start sets the memory limit and the collector's target. It leaves alone whatever
// GOMAXPROCS, GOMEMLIMIT and GOGC set. The caller must call [Tuner.Restore].
func Start(log *slog.Logger, getenv func(string) string) *Tuner {
	m := &Tuner{log: log, name: node.MachineName(), members: 1}
	m.before.cores, m.before.memory, m.before.percent = runtime.GOMAXPROCS(0), debug.SetMemoryLimit(-1), -1
	if getenv("GOMAXPROCS") == "" {
		m.cores = m.before.cores
	}
	if getenv("GOGC") == "" {
		m.percent = roomFirst
		m.before.percent = debug.SetGCPercent(m.percent)
	}
	if getenv("GOMEMLIMIT") == "" {
		m.memory = availableMemory()
		m.limitMemory()
	}
	return m
}

// availableMemory is what the container allows, or what the machine has if that is
// less, in bytes; 0 if the system does not tell.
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
func (m *Tuner) Share(peers []cluster.Peer) {
	members := 0
	for i := range peers {
		if peers[i].Machine == m.name && !peers[i].Leaving {
			members++
		}
	}
	if members > m.members {
		m.more++
	} else {
		m.more = 0
	}
	if m.name == "" || members == 0 || members == m.members || m.more > 0 && m.more < shareAfter {
		return
	}
	m.members, m.more = members, 0
	m.limitMemory()
	if m.cores == 0 {
		return
	}
	n := coreShare(m.cores, runtime.NumCPU(), members)
	if runtime.GOMAXPROCS(n) != n {
		m.log.Info("sharing CPU cores with other nodes on this machine", "nodes", members, "cores", n)
	}
}

// Tune sets the collector's target from the live heap and the allocation rate.
func (m *Tuner) Tune() {
	if m.percent == 0 {
		return
	}
	live, allocated := measured("/gc/heap/live:bytes"), measured("/gc/heap/allocs:bytes")
	m.allocs = max(float64(allocated-m.allocated)/Interval.Seconds(), m.allocs*allocsKept)
	m.allocated = allocated
	// Each change stops the program for a moment.
	if percent := roomPercent(live, debug.SetMemoryLimit(-1), m.allocs); percent < m.percent*9/10 || percent > m.percent*11/10 {
		m.percent = percent
		debug.SetGCPercent(percent)
	}
	m.release()
}

// release gives back what the heap keeps of a burst. Go does so by itself, so slowly that it
// takes minutes on a busy machine.
func (m *Tuner) release() {
	free, goal := measured("/memory/classes/heap/free:bytes"), measured("/gc/heap/goal:bytes")
	kept := measured("/memory/classes/heap/objects:bytes") + measured("/memory/classes/heap/unused:bytes") + free
	// What lies between objects cannot be given back, however much it is.
	if min(float64(free), float64(kept)-float64(goal)) < keptMost*float64(goal) || !m.releasing.TryLock() {
		return
	}
	go func() { // it collects first; Restore waits for it
		defer m.releasing.Unlock()
		debug.FreeOSMemory()
	}()
}

// measured is a number that the runtime tells of itself; 0 if it does not know it.
func measured(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	if metrics.Read(sample); sample[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return sample[0].Value.Uint64()
}

func (m *Tuner) limitMemory() {
	if m.memory > 0 {
		debug.SetMemoryLimit(memoryShare(m.memory, m.members))
	}
}

// Restore puts back the settings from before [Start].
func (m *Tuner) Restore() {
	m.releasing.Lock()
	defer m.releasing.Unlock()
	runtime.GOMAXPROCS(m.before.cores)
	debug.SetMemoryLimit(m.before.memory)
	if m.before.percent >= 0 {
		debug.SetGCPercent(m.before.percent)
	}
}

// coreShare is how many cores a node uses if it would use so many alone, and the
// Tuner's are shared by so many nodes.
func coreShare(alone, total, nodes int) int {
	return min(alone, (total+nodes-1)/nodes)
}

// memoryShare is the limit of a node's memory, in bytes, where so much is shared by so
// many nodes.
func memoryShare(available uint64, nodes int) int64 {
	return int64(float64(available) * memoryPart / float64(nodes))
}
