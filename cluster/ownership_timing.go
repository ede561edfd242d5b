package cluster

import "time"

// The methods in this file say when a partition may move.

const (
	// handOversMax limits a node's concurrent handovers, so that its other partitions stay in service.
	handOversMax = 2
	// retiringMax is that limit for a node that is leaving.
	retiringMax = 4
	// handOverTimeout is how long a partition's preferred node waits for a live owner to hand over any
	// partition, before it takes over by force.
	handOverTimeout = 10 * time.Second
)

// mayClaim reports whether a partition that is assigned to this node may be claimed: it has no owner, its
// owner is gone, or the owner has not handed over in time.
func (d *coordinator) mayClaim(p *partitionState, now time.Duration) bool {
	if p.revision == 0 || p.record.Owner == "" {
		return true
	}
	if !p.waiting || p.waitingFor != p.record.ID {
		p.waiting = true
		p.waitingFor = p.record.ID
		p.waitingSince = now
		p.waitingBeats = d.membership.ownBeats
	}
	if d.membership.live(p.record.ID) {
		lastProgress := max(p.waitingSince, d.lastHandOverBy[p.record.ID])
		return now-lastProgress >= handOverTimeout
	}
	if _, gone := d.membership.departed[p.record.ID]; gone {
		return true
	}
	// An earlier membership with this node's name must be gone, or this one could not have joined.
	if p.record.Owner == d.membership.self.Name {
		return true
	}
	// The owner has never been seen. Its node record predates the owner record, so the watch would have
	// delivered it before this node's later heartbeats.
	beats := d.membership.ownBeats - p.waitingBeats
	return beats >= ownBeatsMin && now-p.waitingSince >= silenceMax(d.membership.lease)
}

// mayHandOver limits concurrent handovers. A leaving node first waits until its departure is announced, or
// the other nodes would hand the partitions back. For the same reason, a partition that has just arrived
// stays for half a lease.
func (d *coordinator) mayHandOver(p *partitionState, to string, now time.Duration) bool {
	if !d.retiring {
		settled := now-p.since >= d.membership.lease/2
		return settled && d.handOvers < handOversMax
	}
	if to == "" { // no node is left to take it
		return true
	}
	announced := d.membership.leaveAnnounced || now-d.retiringSince >= d.membership.lease
	return announced && d.handOvers < retiringMax
}

// countHandOvers returns the number of handovers that have begun, and whose record is not yet written.
func (d *coordinator) countHandOvers() (n int) {
	for i := range d.partitions {
		if d.partitions[i].hold == handingOver || d.partitions[i].released {
			n++
		}
	}
	return n
}

// wouldBounce reports whether a partition would return at once to its previous owner. The two nodes then
// disagree about the membership. This node serves the partition until they agree; otherwise they would pass
// it back and forth as fast as records can be written.
func (d *coordinator) wouldBounce(p *partitionState, to string) bool {
	return !d.retiring && !p.released && to != "" && to == p.record.From
}
