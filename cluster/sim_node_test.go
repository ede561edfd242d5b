package cluster

import (
	"strconv"
	"time"
)

// tell delivers an input to the node, later if it is paused.
func (n *simNode) tell(in input) {
	n.queue = append(n.queue, in)
	if !n.paused {
		n.turn()
	}
}

func (n *simNode) tick() {
	if n.ended {
		return
	}
	if !n.paused {
		n.turn()
	}
	n.w.after(simTick, n.tick)
}

func (n *simNode) turn() {
	if n.ended {
		return
	}
	inputs := n.queue
	n.queue = nil
	for _, in := range inputs {
		in(n.d, n.w.now)
	}
	for _, e := range n.d.advance(n.w.now) {
		if n.ended {
			n.w.blame("%s does %T after its end", n.id, e)
		}
		n.carryOut(e)
	}
}

func (n *simNode) carryOut(e effect) {
	switch e := e.(type) {
	case take:
		n.take(e.partition)
	case handOver:
		n.handOver(e)
	case drop:
		if !n.held[e.partition] {
			n.w.blame("%s drops %d, which it does not hold", n.id, e.partition)
		}
		delete(n.held, e.partition)
		delete(n.handing, e.partition)
	case fence, retired:
		n.end(e)
	case heartbeat:
		n.heartbeat(e)
	case evict:
		n.evict(e)
	case claim:
		n.claim(e)
	case readSelf:
		n.request(selfTimeout(simLease), func() func(*coordinator, time.Duration) {
			m := n.w.members.last[n.name]
			return func(d *coordinator, _ time.Duration) { d.membership.onSelfRead(m.peer, m.seq) }
		}, func(d *coordinator, _ time.Duration) { d.membership.onSelfReadFailed() })
	case readRecord:
		n.request(2*simLease, func() func(*coordinator, time.Duration) {
			m := n.w.partitions.last[strconv.Itoa(e.partition)]
			m.key = strconv.Itoa(e.partition)
			return func(d *coordinator, now time.Duration) { d.onOwnerRead(now, m.record()) }
		}, func(d *coordinator, now time.Duration) { d.onOwnerReadFailed(now, e.partition) })
	case rewatch:
		n.rewatch(0)
		n.rewatch(1)
	}
}

// take checks that a stored record has assigned the partition to the node.
func (n *simNode) take(p int) {
	if n.held[p] {
		n.w.blame("%s takes %d, which it holds", n.id, p)
	}
	given := false
	for _, m := range n.w.partitions.log {
		given = given || (m.key == strconv.Itoa(p) && m.ownership.ID == n.id)
	}
	if !given {
		n.w.blame("%s takes %d, which was never recorded for it", n.id, p)
	}
	n.held[p] = true
}

func (n *simNode) handOver(e handOver) {
	n.handing[e.partition] = true
	limit := handOversMax
	if n.d.retiring {
		limit = retiringMax
		if n.d.preferred[e.partition] == "" {
			limit = simPartitions
		}
	}
	if len(n.handing) > limit {
		n.w.blame("%s hands over %d partitions at once, want at most %d", n.id, len(n.handing), limit)
	}
	if n.w.chance(30) {
		return // the handover never finishes
	}
	n.w.after(n.w.between(0, 300*time.Millisecond), func() {
		n.tell(func(d *coordinator, _ time.Duration) {
			if d.partitions[e.partition].handOverID == e.id && d.partitions[e.partition].hold == handingOver {
				delete(n.held, e.partition)
				delete(n.handing, e.partition)
			}
			d.onReleased(e.partition, e.id)
		})
	})
}

// end stops a node. A fenced one rejoins, and a retired one deletes its record.
func (n *simNode) end(e effect) {
	if _, ok := e.(retired); ok {
		if len(n.held) > 0 {
			n.w.blame("%s has retired and holds %v", n.id, n.held)
		}
		n.w.append(&n.w.members, message{key: n.name}, n.d.membership.revision)
	}
	n.ended = true
	n.w.after(n.w.between(0, simLease), func() { n.w.join(n.name) })
}

func (n *simNode) heartbeat(e heartbeat) {
	n.request(selfTimeout(simLease), func() func(*coordinator, time.Duration) {
		peer := e.peer
		revision, ok := n.w.append(&n.w.members, message{key: n.name, peer: &peer}, e.expected)
		return func(d *coordinator, _ time.Duration) {
			if ok {
				d.membership.onBeatStored(e, revision)
			} else {
				d.membership.onBeatConflict()
			}
		}
	}, func(d *coordinator, _ time.Duration) { d.membership.onBeatFailed() })
}

// evict checks that the evicted node has no valid or renewed lease.
func (n *simNode) evict(e evict) {
	n.request(2*simLease, func() func(*coordinator, time.Duration) {
		before := n.w.members.last[e.name]
		revision, ok := n.w.append(&n.w.members, message{key: e.name}, e.revision)
		if !ok {
			return func(*coordinator, time.Duration) {}
		}
		n.w.evictions++
		for _, x := range n.w.nodes {
			if x.id != e.id || x.wasCut {
				continue
			}
			if !x.ended && x.d.membership.leased(n.w.now) {
				n.w.blame("%s evicts %s, which is leased", n.id, x.id)
			}
			if silent := n.w.now - before.at; silent < simLease {
				n.w.blame("%s evicts %s, last heard of %v ago", n.id, x.id, silent)
			}
		}
		return func(d *coordinator, now time.Duration) {
			d.membership.onPeerChanged(now, peerEntry{name: e.name, revision: revision})
		}
	}, func(*coordinator, time.Duration) {})
}

// claim checks that only a forced claim takes a partition from a node with a lease.
func (n *simNode) claim(e claim) {
	n.request(2*simLease, func() func(*coordinator, time.Duration) {
		m := message{key: strconv.Itoa(e.partition), ownership: e.record}
		before := n.w.partitions.last[m.key].ownership
		revision, ok := n.w.append(&n.w.partitions, m, e.expected)
		if ok && e.record.Epoch != before.Epoch+1 {
			n.w.blame("partition %d goes from epoch %d to %d", e.partition, before.Epoch, e.record.Epoch)
		}
		for _, x := range n.w.live() {
			if ok && e.record.Cause == Evicted && x.id == before.ID && !x.wasCut && x.d.membership.leased(n.w.now) {
				n.w.blame("%s takes partition %d from %s, which is leased", n.id, e.partition, x.id)
			}
		}
		return func(d *coordinator, now time.Duration) {
			if ok {
				d.onClaimStored(now, e, revision)
			} else {
				d.onClaimConflict(e.partition)
			}
		}
	}, func(d *coordinator, now time.Duration) { d.onClaimUnknown(now, e.partition) })
}

// request simulates a request to the servers, and delivers its outcome or a timeout. The request or the
// response may be lost or late.
func (n *simNode) request(limit time.Duration, do func() func(*coordinator, time.Duration), doubt func(*coordinator, time.Duration)) {
	there, back := n.w.between(0, 5*time.Millisecond), n.w.between(0, 5*time.Millisecond)
	if n.w.chance(20) {
		there = n.w.between(0, 3*limit)
	}
	lostThere, lostBack := n.w.chance(20), n.w.chance(20)
	if len(n.unheard) > 0 {
		lostBack, n.unheard = n.unheard[0], n.unheard[1:]
	}
	told := false
	n.w.after(limit, func() {
		if !told {
			told = true
			n.tell(doubt)
		}
	})
	if lostThere {
		return
	}
	n.w.after(there, func() {
		if n.w.outage {
			return
		}
		outcome := do()
		if lostBack {
			return
		}
		n.w.after(back, func() {
			if !told {
				told = true
				n.tell(outcome)
			}
		})
	})
}
