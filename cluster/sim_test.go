package cluster

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

var (
	simSeed  = flag.Uint64("cluster.seed", 0, "run the simulation with this seed only")
	simSeeds = flag.Uint64("cluster.seeds", 10, "with how many seeds to run the simulation")
)

// TestSimulation crashes, pauses, stops and restarts nodes, delays watches or restarts them at a lagging
// replica, and loses, delays or refuses requests. Afterwards each partition must be run by its assigned node
// and no other.
func TestSimulation(t *testing.T) {
	t.Parallel()
	first, last := uint64(1), *simSeeds
	if *simSeed != 0 {
		first, last = *simSeed, *simSeed
	}
	evictions, forced, moved := 0, 0, 0
	for seed := first; seed <= last; seed++ {
		w := newWorld(seed)
		w.simulate()
		for _, f := range w.faults {
			t.Errorf("seed %d: %s", seed, f)
		}
		evictions, forced, moved = evictions+w.evictions, forced+w.forced, moved+w.moved
	}
	t.Logf("%d changes of owner, %d of them by force, %d evictions", moved, forced, evictions)
	if *simSeed == 0 && (evictions == 0 || forced == 0) {
		t.Errorf("nobody was evicted, or nothing taken by force: this tries nothing")
	}
}

const (
	simTurmoil = 60 * time.Second
	// simRest is long enough for two forced takeovers, followed by all handovers.
	simRest = 60 * time.Second
)

func (w *world) simulate() {
	for i := range 2 + w.rng.IntN(4) {
		w.after(w.between(0, 3*simLease), func() { w.join(fmt.Sprintf("n%d", i)) })
	}
	w.after(simLease, w.fault)
	w.run(simTurmoil)
	w.calm, w.outage = true, false
	for _, n := range w.live() {
		n.resume()
	}
	w.run(simTurmoil + simRest)
	before := w.moved
	w.run(w.now + 5*simLease)
	if w.moved != before {
		w.blame("partitions go on changing hands at rest")
	}
	w.check()
}

// TestElectionFencesNobody: no heartbeat is stored while the servers have no leader. An election takes up to
// 9 s and is repeated after a split vote, but must end no membership.
func TestElectionFencesNobody(t *testing.T) {
	t.Parallel()
	w := newWorld(1)
	w.calm = true
	for i := range 3 {
		w.join(fmt.Sprintf("n%d", i))
	}
	w.run(5 * time.Second)
	w.outage = true
	w.run(w.now + 3*9*time.Second)
	w.outage = false
	w.run(w.now + 5*time.Second)
	for _, n := range w.nodes {
		if cause := n.d.membership.fenced; cause != nil || !n.d.membership.leased(w.now) {
			t.Errorf("%s: leased %v, fenced for %v", n.id, n.d.membership.leased(w.now), cause)
		}
	}
}

// TestLostAnswersFenceNobody: a heartbeat's response is lost while the watch stalls, so the next heartbeat
// conflicts. The response to the following read is lost too.
func TestLostAnswersFenceNobody(t *testing.T) {
	t.Parallel()
	w := newWorld(1)
	w.calm = true
	for i := range 3 {
		w.join(fmt.Sprintf("n%d", i))
	}
	w.run(20 * time.Second)
	n := w.nodes[0]
	n.watches[0].last = w.now + 2*simLease
	n.unheard = []bool{true, false, true}
	w.run(w.now + 5*time.Second)
	if len(n.unheard) > 0 || n.d.membership.fenced != nil {
		t.Errorf("answers left to lose: %v; fenced for %v", n.unheard, n.d.membership.fenced)
	}
}

func (n *simNode) resume() {
	if n.paused {
		n.paused = false
		n.turn()
	}
}

// fault injects faults repeatedly.
func (w *world) fault() {
	if w.calm {
		return
	}
	w.after(w.between(0, 3*simLease), w.fault)
	live := w.live()
	if len(live) == 0 {
		return
	}
	n := live[w.rng.IntN(len(live))]
	switch w.rng.IntN(8) {
	case 0:
		n.die()
	case 1:
		n.paused = true
		w.after(w.between(0, 4*simLease), n.resume)
	case 2:
		n.tell(func(d *coordinator, now time.Duration) { d.leave(now) })
	case 3:
		n.rewatch(w.rng.IntN(2))
	case 4:
		w.outage = true
		w.after(w.between(0, 5*simLease), func() { w.outage = false })
	case 5:
		n.reportCut() // and it is back at once
	case 6:
		w.join(fmt.Sprintf("x%d", w.joined))
	case 7:
		wa := &n.watches[w.rng.IntN(2)]
		wa.last = max(wa.last, w.now+w.between(0, 4*simLease)) // the other watch goes on
	}
}

// die crashes a node, with or without a disconnect event.
func (n *simNode) die() {
	n.ended = true
	if n.w.chance(500) {
		n.reportCut()
	}
	n.w.after(n.w.between(0, 5*simLease), func() { n.w.join(n.name) })
}

func (n *simNode) reportCut() {
	n.wasCut = true
	for _, other := range n.w.live() {
		n.w.after(n.w.between(0, 20*time.Millisecond), func() {
			other.tell(func(d *coordinator, now time.Duration) {
				if s, ok := d.membership.peers[n.name]; ok && s.peer.ID == n.id {
					s.disconnectedAt, s.disconnected = now, true
				}
			})
		})
	}
}

// check compares the running partitions with the placement on the live nodes.
func (w *world) check() {
	names := []string{}
	holders := make([][]string, simPartitions)
	for _, n := range w.live() {
		names = append(names, n.name)
		for p := range n.held {
			holders[p] = append(holders[p], n.name)
		}
	}
	if len(names) == 0 {
		w.blame("nobody is alive at the end")
	}
	owners := make([]string, simPartitions)
	for p, got := range holders {
		if len(got) != 1 {
			w.blame("partition %d is held by %v; recorded %+v", p, got, w.partitions.last[fmt.Sprint(p)].ownership)
			continue
		}
		owners[p] = got[0]
	}
	if !atRest(owners, names) {
		w.blame("the partitions are with %v, which is not how %v share them", owners, names)
	}
}
