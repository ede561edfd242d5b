package cluster

import (
	"maps"
	"time"

	"github.com/usher-audiences/usher/cluster/placement"
)

// coordinator is the pure state machine that decides which partitions this node runs and, through its
// membership, which nodes are alive. Its methods take the inputs, and advance returns the effects. It reads
// no clock: now is monotonic time since the membership began.
//
// A partition moves in one of two ways. In a rebalance its owner emits handOver, waits until the Holder has
// released it, and writes the new owner into the record with a claim. In a failover the preferred owner writes
// that claim itself. Either way, the node that the record then names emits take.
//
// Two invariants hold. Ownership changes only by a compare-and-set whose outcome is known, so each epoch of a
// partition has one owner. A node runs a partition only while the latest record it has seen names it as the
// owner.
type coordinator struct {
	membership     membership
	partitions     []partitionState         // by partition
	preferred      []string                 // each partition's preferred owner
	lastHandOverBy map[string]time.Duration // by membership ID, when that node last gave up a partition
	listed         bool                     // the owner records have been listed at least once
	ownersChanged  bool                     // an owner record has changed since the last placement
	hasHolder      bool                     // a Holder is attached
	fresh          bool                     // no owner that was recorded before this membership can be alive
	retiring       bool                     // this node is leaving; it is never reset
	retiringSince  time.Duration            // when retirement was requested
	handOvers      int                      // the number of handovers in progress
	ended          bool                     // the retired or fence effect has been emitted
	last           HandOver                 // the latest ownership change that this node has stored
	recorded       []HandOver               // ownership changes not yet passed to Config.Recorded
}

// partitionState is the coordinator's view of one partition.
type partitionState struct {
	// The owner record, as this node last saw it.
	record   Ownership
	revision uint64        // 0 if there is no record
	inFlight bool          // a write or read of it is in flight; there is never more than one
	stale    bool          // it must be read before the next write
	retryAt  time.Duration // no read begins before then

	// What this node does with the partition.
	hold       holdState
	released   bool          // the Holder has released it, but the record still names this node
	handOverID uint64        // numbers the handovers, so that a stale release is ignored
	since      time.Duration // when it was taken, or its handover began

	// The wait for a partition that this node should own, and another node does.
	waiting      bool
	waitingFor   string        // the membership ID of that owner
	waitingSince time.Duration // when the wait began
	waitingBeats int           // this node's heartbeat count at that time
}

// holdState is the Holder's state of one partition.
type holdState int

const (
	notHeld     holdState = iota // the Holder does not run it
	held                         // the Holder runs it
	handingOver                  // the Holder has been asked to hand it over
)

func newCoordinator(self Peer, lease time.Duration, partitions int) *coordinator {
	return &coordinator{
		membership:     newMembership(self, lease),
		partitions:     make([]partitionState, partitions),
		preferred:      make([]string, partitions),
		lastHandOverBy: make(map[string]time.Duration),
	}
}

// advance returns the effects that are due, in order. Once the node knows the cluster, it computes the preferred
// owners, and takes each partition one step towards its own.
func (d *coordinator) advance(now time.Duration) []effect {
	if d.membership.fenced != nil {
		return d.fenceOnce()
	}
	effects := d.membership.advance(now)
	if !d.membership.synced || !d.listed {
		return effects
	}
	if !d.membership.admit(now) {
		return effects // if admission has failed, the next call emits fence
	}
	if d.fresh {
		d.markOwnersGone(now)
	}
	if d.membership.changed || d.ownersChanged {
		d.place()
	}
	if d.hasHolder {
		d.handOvers = d.countHandOvers()
		for n := range d.partitions {
			if e := d.decide(n, now); e != nil {
				effects = append(effects, e)
			}
		}
	}
	return d.appendRetired(effects)
}

// place recomputes the preferred owners, and forgets memberships that own nothing.
func (d *coordinator) place() {
	d.membership.changed = false
	d.ownersChanged = false
	present := make([]string, len(d.partitions))
	named := make(map[string]bool, len(d.partitions))
	for i := range d.partitions {
		present[i] = d.partitions[i].record.Owner
		named[d.partitions[i].record.ID] = true
	}
	d.preferred = placement.Assign(present, d.membership.candidates())

	unnamed := func(id string, _ time.Duration) bool { return !named[id] }
	maps.DeleteFunc(d.membership.departed, unnamed)
	maps.DeleteFunc(d.lastHandOverBy, unnamed)
}

// decide returns the next effect for a partition, or nil.
func (d *coordinator) decide(n int, now time.Duration) effect {
	p := &d.partitions[n]
	mine := p.revision != 0 && p.record.ID == d.membership.self.ID
	switch {
	case p.hold != notHeld && !mine: // another node has taken it
		p.hold = notHeld
		return drop{n}
	case p.inFlight:
		return nil
	case mine:
		return d.decideOwned(n, now)
	default:
		return d.decideUnowned(n, now)
	}
}

// decideUnowned returns the next effect for a partition whose record names another node, or none. The preferred
// owner claims it as soon as it may.
func (d *coordinator) decideUnowned(n int, now time.Duration) effect {
	p := &d.partitions[n]
	self := &d.membership.self
	p.released = false
	if !d.membership.leased(now) {
		// Without a lease this node was frozen or cut off. Its view of the other nodes may be stale, so the
		// time it has waited for them does not count.
		p.waiting = false
		return nil
	}
	if p.stale {
		return d.readAgain(n, now)
	}
	if d.preferred[n] != self.Name {
		p.waiting = false
		return nil
	}
	if !d.mayClaim(p, now) {
		return nil
	}
	return d.claim(n, self.Name, self.ID, d.claimCause(p))
}

// decideOwned returns the next effect for a partition whose record names this node. The node runs it, or hands
// it over if another node is preferred.
func (d *coordinator) decideOwned(n int, now time.Duration) effect {
	p := &d.partitions[n]
	if p.stale {
		return d.readAgain(n, now)
	}
	p.waiting = false
	to := d.preferred[n]
	stays := to == d.membership.self.Name
	switch p.hold {
	case notHeld:
		if !stays && !d.wouldBounce(p, to) {
			return d.passOn(n, to)
		}
		p.hold = held
		p.since = now
		p.released = false
		return take{n}
	case held:
		if stays || !d.mayHandOver(p, to, now) {
			return nil
		}
		p.hold = handingOver
		p.since = now
		p.handOverID++
		d.handOvers++
		return handOver{n, p.handOverID}
	default: // the Holder has not released it yet: see onReleased
		return nil
	}
}

// passOn ends a handover: it returns the claim that names the next owner, or no owner if to is "".
func (d *coordinator) passOn(n int, to string) effect {
	cause := Join
	if d.retiring {
		cause = Leave
	}
	if to == "" {
		return d.claim(n, "", "", cause)
	}
	if s, ok := d.membership.peers[to]; ok {
		return d.claim(n, to, s.peer.ID, cause)
	}
	return nil
}

// claim returns the compare-and-set that makes a node the owner. It fails if the record has changed since this
// node saw it.
func (d *coordinator) claim(n int, to, id string, cause Cause) effect {
	p := &d.partitions[n]
	p.inFlight = true
	record := Ownership{Owner: to, ID: id, Epoch: p.record.Epoch + 1, From: p.record.Owner, Cause: cause}
	return claim{partition: n, expected: p.revision, record: record}
}

// claimCause classifies a claim.
func (d *coordinator) claimCause(p *partitionState) Cause {
	switch {
	case p.revision == 0:
		return First
	case p.record.Owner == "":
		return Join
	case d.membership.live(p.record.ID):
		return Forced
	default:
		return Evicted
	}
}

// readAgain returns the read of a stale record, once that is due.
func (d *coordinator) readAgain(n int, now time.Duration) effect {
	p := &d.partitions[n]
	if now < p.retryAt {
		return nil
	}
	p.inFlight = true
	return readRecord{n}
}

// markOwnersGone treats every recorded owner that is not currently visible as dead.
func (d *coordinator) markOwnersGone(now time.Duration) {
	d.fresh = false
	for i := range d.partitions {
		if id := d.partitions[i].record.ID; id != "" && !d.membership.live(id) {
			d.membership.departed[id] = now
		}
	}
}

// fenceOnce stops all partitions. It returns the fence effect only the first time.
func (d *coordinator) fenceOnce() []effect {
	if d.ended {
		return nil
	}
	d.ended = true
	for p := range d.partitions {
		d.partitions[p].hold = notHeld
	}
	return []effect{fence{d.membership.fenced}}
}

// appendRetired adds the retired effect, once, when all partitions have been handed over.
func (d *coordinator) appendRetired(effects []effect) []effect {
	if !d.retiring || d.ended {
		return effects
	}
	for i := range d.partitions {
		p := &d.partitions[i]
		stillRecorded := d.hasHolder && p.record.ID == d.membership.self.ID
		if p.hold != notHeld || p.inFlight || stillRecorded {
			return effects
		}
	}
	d.ended = true
	return append(effects, retired{})
}
