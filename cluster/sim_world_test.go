package cluster

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// The parameters of the simulated cluster.
const (
	simLease      = time.Second
	simPartitions = 16
	simTick       = simLease / ticksPerLease
)

// message is one message of a simulated bucket.
type message struct {
	seq       uint64
	key       string
	at        time.Duration
	peer      *Peer     // in the members' bucket, nil for a deletion
	ownership Ownership // in the partitions' bucket
}

// simBucket is a bucket that keeps its whole history.
type simBucket struct {
	log  []message
	last map[string]message
}

// store stores a message if its key is at the expected revision.
func (b *simBucket) store(m message, expected uint64) (uint64, bool) {
	if b.last[m.key].seq != expected {
		return 0, false
	}
	m.seq = uint64(len(b.log) + 1)
	b.log = append(b.log, m)
	b.last[m.key] = m
	return m.seq, true
}

// at is the last message of each key at or below a revision, in order.
func (b *simBucket) at(seq uint64) []message {
	var out []message
	seen := make(map[string]bool)
	for _, m := range slices.Backward(b.log[:seq]) {
		if !seen[m.key] {
			seen[m.key] = true
			out = append(out, m)
		}
	}
	slices.Reverse(out)
	return out
}

// event is a scheduled action.
type event struct {
	at    time.Duration
	order int
	do    func()
}

type agenda []event

func (a agenda) Len() int { return len(a) }
func (a agenda) Less(i, j int) bool {
	return a[i].at < a[j].at || (a[i].at == a[j].at && a[i].order < a[j].order)
}
func (a agenda) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *agenda) Push(x any)   { *a = append(*a, x.(event)) }
func (a *agenda) Pop() any {
	last := (*a)[len(*a)-1]
	*a = (*a)[:len(*a)-1]
	return last
}

// world is a simulated cluster with its servers, on one thread and in virtual time.
type world struct {
	rng        *rand.Rand
	now        time.Duration
	agenda     agenda
	order      int
	members    simBucket
	partitions simBucket
	nodes      []*simNode
	joined     int
	calm       bool // no more faults
	outage     bool // nothing is stored
	faults     []string
	moved      int // changes of owner
	evictions  int
	forced     int
}

func newWorld(seed uint64) *world {
	return &world{
		rng:        rand.New(rand.NewPCG(seed, 0)),
		members:    simBucket{last: map[string]message{}},
		partitions: simBucket{last: map[string]message{}},
	}
}

func (w *world) after(d time.Duration, do func()) {
	w.order++
	heap.Push(&w.agenda, event{w.now + d, w.order, do})
}

// run lets time pass.
func (w *world) run(until time.Duration) {
	for len(w.agenda) > 0 && w.agenda[0].at <= until {
		e := heap.Pop(&w.agenda).(event)
		w.now = e.at
		e.do()
	}
	w.now = until
}

func (w *world) between(least, most time.Duration) time.Duration {
	return least + time.Duration(w.rng.Int64N(int64(most-least)+1))
}

// chance is true with the given probability per 1,000, and never once faults have stopped.
func (w *world) chance(permille int) bool { return !w.calm && w.rng.IntN(1000) < permille }

func (w *world) blame(format string, args ...any) {
	w.faults = append(w.faults, fmt.Sprintf("%v: ", w.now)+fmt.Sprintf(format, args...))
}

// simNode is a simulated node.
type simNode struct {
	w       *world
	name    string
	id      string
	d       *coordinator
	ended   bool // dead, fenced or left
	paused  bool
	wasCut  bool
	queue   []input
	held    map[int]bool
	handing map[int]bool
	watches [2]simWatch
	unheard []bool // which of the next answers are lost
}

// simWatch is a node's watch of a bucket.
type simWatch struct {
	bucket *simBucket
	life   int           // the number of restarts
	last   time.Duration // when the last message so far is delivered
}

// join adds a node once its name is free, or the name's holder has been silent for long enough.
func (w *world) join(name string) {
	w.joined++
	n := &simNode{w: w, name: name, id: fmt.Sprintf("%s-%d", name, w.joined), held: map[int]bool{}, handing: map[int]bool{}}
	self := Peer{Name: name, ID: n.id, Beat: 1}
	old := w.members.last[name]
	if old.peer != nil && w.now-old.at < silenceMax(simLease) {
		w.after(simLease, func() { w.join(name) })
		return
	}
	revision, _ := w.append(&w.members, message{key: name, peer: &self}, old.seq)
	n.d = newCoordinator(Peer{Name: name, ID: n.id}, simLease, simPartitions)
	n.d.membership.sent = w.now
	n.d.membership.onBeatStored(heartbeat{peer: self, sent: w.now}, revision)
	n.d.attachHolder()
	n.watches[0].bucket, n.watches[1].bucket = &w.members, &w.partitions
	w.nodes = append(w.nodes, n)
	n.rewatch(0)
	n.rewatch(1)
	n.tick()
}

// live returns the nodes that are not dead, fenced or gone.
func (w *world) live() []*simNode {
	var out []*simNode
	for _, n := range w.nodes {
		if !n.ended {
			out = append(out, n)
		}
	}
	return out
}

// append stores a message and delivers it to all watches.
func (w *world) append(b *simBucket, m message, expected uint64) (uint64, bool) {
	m.at = w.now
	seq, ok := b.store(m, expected)
	if !ok {
		return 0, false
	}
	if b == &w.partitions {
		w.moved++
		if m.ownership.Cause == Forced {
			w.forced++
		}
	} else if m.peer != nil {
		w.after(recordTTL(simLease), func() { w.expire(m.key, seq) })
	}
	m.seq = seq
	for _, n := range w.live() {
		for i := range n.watches {
			if n.watches[i].bucket == b {
				n.deliver(i, m)
			}
		}
	}
	return seq, true
}

// expire deletes a node record that was not renewed. Like every write, that needs a leader.
func (w *world) expire(key string, seq uint64) {
	switch {
	case w.members.last[key].seq != seq:
	case w.outage:
		w.after(simTick, func() { w.expire(key, seq) })
	default:
		w.append(&w.members, message{key: key}, seq)
	}
}

// deliver delivers a message in order.
func (n *simNode) deliver(i int, m message) {
	wa := &n.watches[i]
	delay := n.w.between(0, 5*time.Millisecond)
	if n.w.chance(20) {
		delay = n.w.between(0, simLease)
	}
	wa.last = max(wa.last, n.w.now+delay)
	life := wa.life
	n.w.after(wa.last-n.w.now, func() {
		if wa.life != life {
			return
		}
		n.tell(func(d *coordinator, now time.Duration) {
			if i == 0 {
				d.membership.onPeerChanged(now, peerEntry{m.key, m.peer, m.seq})
			} else {
				d.onOwnerChanged(now, m.record())
			}
		})
	})
}

func (m message) record() ownerRecord {
	p, _ := strconv.Atoi(m.key)
	return ownerRecord{p, m.ownership, m.seq}
}

// rewatch restarts a watch, at a replica that may lag.
func (n *simNode) rewatch(i int) {
	wa := &n.watches[i]
	wa.life++
	b := wa.bucket
	last := uint64(len(b.log))
	seq := last
	for n.w.chance(300) && seq > 0 {
		seq--
	}
	list := b.at(seq)
	wa.last = n.w.now + n.w.between(0, 20*time.Millisecond)
	life := wa.life
	n.w.after(wa.last-n.w.now, func() {
		if wa.life != life {
			return
		}
		n.tell(func(d *coordinator, now time.Duration) { listTo(d, now, i, list, last) })
	})
	for _, m := range b.log[seq:] {
		n.deliver(i, m)
	}
}

func listTo(d *coordinator, now time.Duration, i int, list []message, last uint64) {
	if i == 0 {
		var entries []peerEntry
		for _, m := range list {
			entries = append(entries, peerEntry{m.key, m.peer, m.seq})
		}
		d.membership.onPeersListed(now, entries, last)
		return
	}
	var records []ownerRecord
	for _, m := range list {
		records = append(records, m.record())
	}
	d.onOwnersListed(now, records, last)
}
