package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/cluster/placement"
)

const (
	// handOversMax limits a node's concurrent handovers, so that its other partitions stay in service.
	handOversMax = 2
	// retiringMax is that limit for a node that is leaving.
	retiringMax = 4
	// handOverTimeout is how long a partition's preferred node waits for a live owner to hand over any
	// partition, before it takes over by force.
	handOverTimeout = 10 * time.Second
)

// coordinator is the pure state machine that decides which partitions this node runs and, through its
// membership, which nodes are alive. Its methods take the inputs, and advance returns the effects. It reads
// no clock: now is monotonic time since the membership began.
//
// Two invariants hold. Ownership changes only by a compare-and-set whose outcome is known, so each epoch of a
// partition has one owner. A node runs a partition only while the latest record it has seen names it as the
// owner.
type coordinator struct {
	membership     membership
	partitions     []partitionState
	preferred      []string                 // each partition's preferred owner
	lastHandOverBy map[string]time.Duration // by membership ID, when that node last gave up a partition
	listed         bool                     // the owner records have been listed at least once
	ownersChanged  bool                     // an owner record has changed since the last placement
	hasHolder      bool                     // a Holder is attached
	fresh          bool                     // no owner that was recorded before this membership can be alive
	retiring       bool
	retiringSince  time.Duration // when retirement was requested
	handOvers      int           // the number of handovers in progress
	ended          bool          // the retired or fence effect has been emitted
	last           HandOver
	recorded       []HandOver // ownership changes not yet passed to Config.Recorded
}

// holdState is the Holder's state of one partition.
type holdState int

const (
	notHeld     holdState = iota // the Holder does not run it
	held                         // the Holder runs it
	handingOver                  // the Holder has been asked to hand it over
)

// partitionState is the coordinator's view of one partition.
type partitionState struct {
	record       Ownership
	revision     uint64 // of the record; 0 if there is none
	inFlight     bool   // a write or read of the record is in flight
	stale        bool   // the record may be stale: read it before the next write
	retryAt      time.Duration
	hold         holdState
	released     bool          // the Holder has released it, but the record is still unchanged
	handOverID   uint64        // numbers the handovers, so that a stale release is ignored
	since        time.Duration // when it was taken, or its handover began
	waiting      bool          // this node is the preferred owner, but another node owns it
	waitingSince time.Duration // when that wait began
	waitingBeats int           // this node's heartbeat count at that time
	waitingFor   string        // the owner that is waited for
}

func newCoordinator(self Peer, lease time.Duration, partitions int) *coordinator {
	return &coordinator{
		membership: newMembership(self, lease), partitions: make([]partitionState, partitions), preferred: make([]string, partitions),
		lastHandOverBy: make(map[string]time.Duration),
	}
}

// attachHolder allows partitions to be taken.
func (d *coordinator) attachHolder() { d.hasHolder = true }

// serve asks for this node's share of the partitions.
func (d *coordinator) serve() {
	d.membership.self.Starting, d.membership.beatNow, d.membership.changed = false, true, true
}

// leave starts handing over all partitions.
func (d *coordinator) leave(now time.Duration) {
	if d.retiring {
		return
	}
	d.retiring, d.retiringSince = true, now
	d.membership.self.Leaving, d.membership.beatNow, d.membership.changed = true, true, true
}

// onOwnersListed applies a full listing of the owner records. last is the bucket's last revision, according
// to its leader, when the listing began.
func (d *coordinator) onOwnersListed(now time.Duration, records []ownerRecord, last uint64) {
	ahead := func(p partitionState) bool { return p.revision > last }
	if slices.ContainsFunc(d.partitions, ahead) { // the bucket has lost its latest writes, so any cached record may be wrong
		for i := range d.partitions {
			d.partitions[i].stale = true
		}
	}
	for _, r := range records {
		d.onOwnerChanged(now, r)
	}
	d.listed = true
}

// ownerRecord is one entry of the partitions bucket.
type ownerRecord struct {
	partition int
	ownership Ownership
	revision  uint64
}

// onOwnerChanged applies a record unless a later revision is already known.
func (d *coordinator) onOwnerChanged(now time.Duration, r ownerRecord) {
	if r.partition < 0 || r.partition >= len(d.partitions) || r.revision <= d.partitions[r.partition].revision {
		return
	}
	d.setOwner(now, r)
}

func (d *coordinator) setOwner(now time.Duration, r ownerRecord) {
	p := &d.partitions[r.partition]
	if p.revision != 0 && p.record.ID != r.ownership.ID {
		d.lastHandOverBy[p.record.ID] = now
	}
	p.record, p.revision, d.ownersChanged = r.ownership, r.revision, true
}

// onClaimStored handles a successful claim.
func (d *coordinator) onClaimStored(now time.Duration, c claim, revision uint64) {
	p := &d.partitions[c.partition]
	d.last = HandOver{
		Partition: c.partition, From: c.record.From, To: c.record.Owner, Cause: c.record.Cause,
		At: c.record.Since, Took: d.downtime(p, now),
	}
	d.recorded = append(d.recorded, d.last)
	p.inFlight, p.released, p.waiting = false, false, false
	d.onOwnerChanged(now, ownerRecord{c.partition, c.record, revision})
}

// downtime estimates how long a partition has not been served.
func (d *coordinator) downtime(p *partitionState, now time.Duration) time.Duration {
	heard, gone := d.membership.departed[p.waitingFor]
	switch {
	case p.released:
		return now - p.since
	case p.waiting && gone:
		return now - heard
	case p.waiting:
		return now - p.waitingSince
	default:
		return 0
	}
}

// onClaimConflict handles a failed compare-and-set. The cached record is stale and must be read again.
func (d *coordinator) onClaimConflict(partition int) {
	d.partitions[partition].inFlight, d.partitions[partition].stale = false, true
}

// onClaimUnknown handles a claim that may or may not have been stored. The record is read after a delay,
// because a server with a full disk fails at once and keeps failing.
func (d *coordinator) onClaimUnknown(now time.Duration, partition int) {
	d.onClaimConflict(partition)
	d.partitions[partition].retryAt = now + d.retryDelay()
}

// onOwnerRead applies a record read from the stream's leader. Revision 0 means that there is none.
func (d *coordinator) onOwnerRead(now time.Duration, r ownerRecord) {
	p := &d.partitions[r.partition]
	p.inFlight, p.stale = false, false
	d.setOwner(now, r)
}

// onOwnerReadFailed schedules another read.
func (d *coordinator) onOwnerReadFailed(now time.Duration, partition int) {
	p := &d.partitions[partition]
	p.inFlight, p.retryAt = false, now+d.retryDelay()
}

// onReleased handles the Holder's completion of a handover.
func (d *coordinator) onReleased(partition int, turn uint64) {
	p := &d.partitions[partition]
	if p.hold == handingOver && p.handOverID == turn {
		p.hold, p.released = notHeld, true
	}
}

// retryDelay is the wait before a failed request is retried.
func (d *coordinator) retryDelay() time.Duration {
	return max(d.membership.lease/beatsPerLease, 10*time.Millisecond)
}

// advance returns the effects that are due, in order.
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
	if !d.hasHolder {
		return d.appendRetired(effects)
	}
	d.handOvers = 0
	for i := range d.partitions {
		if d.partitions[i].hold == handingOver || d.partitions[i].released {
			d.handOvers++
		}
	}
	for p := range d.partitions {
		if e := d.decide(p, now); e != nil {
			effects = append(effects, e)
		}
	}
	return d.appendRetired(effects)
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
		if p.hold != notHeld || p.inFlight || (d.hasHolder && p.record.ID == d.membership.self.ID) {
			return effects
		}
	}
	d.ended = true
	return append(effects, retired{})
}

// place recomputes the preferred owners, and forgets memberships that own nothing.
func (d *coordinator) place() {
	d.membership.changed, d.ownersChanged = false, false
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
	if p.hold != notHeld && !mine {
		p.hold = notHeld
		return drop{n}
	}
	if p.inFlight {
		return nil
	}
	if !mine {
		p.released = false
	}
	if !d.membership.leased(now) && !mine {
		// Without a lease this node was frozen or cut off. Its view of the other nodes may be stale, so the
		// time it has waited for them does not count.
		p.waiting = false
		return nil
	}
	if p.stale {
		if now < p.retryAt {
			return nil
		}
		p.inFlight = true
		return readRecord{n}
	}
	if mine {
		p.waiting = false
		return d.decideOwned(n, now)
	}
	if d.preferred[n] != d.membership.self.Name {
		p.waiting = false
		return nil
	}
	if !d.mayClaim(p, now) {
		return nil
	}
	return d.claim(n, d.membership.self.Name, d.membership.self.ID, d.claimCause(p))
}

// decideOwned returns the next effect for a partition whose record names this node.
func (d *coordinator) decideOwned(n int, now time.Duration) effect {
	p := &d.partitions[n]
	to := d.preferred[n]
	switch {
	case p.hold == notHeld && (to == d.membership.self.Name || d.wouldBounce(p, to)):
		p.hold, p.since, p.released = held, now, false
		return take{n}
	case to == d.membership.self.Name || p.hold == handingOver:
		return nil
	case p.hold == held:
		if !d.mayHandOver(p, to, now) {
			return nil
		}
		p.handOverID++
		d.handOvers++
		p.hold, p.since = handingOver, now
		return handOver{n, p.handOverID}
	}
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

// wouldBounce reports whether a partition would return at once to its previous owner. The two nodes then
// disagree about the membership. This node serves the partition until they agree; otherwise they would pass
// it back and forth as fast as records can be written.
func (d *coordinator) wouldBounce(p *partitionState, to string) bool {
	return !d.retiring && !p.released && to != "" && to == p.record.From
}

// mayHandOver limits concurrent handovers. A leaving node first waits until its departure is announced, or
// the other nodes would hand the partitions back. For the same reason, a partition that has just arrived
// stays for half a lease.
func (d *coordinator) mayHandOver(p *partitionState, to string, now time.Duration) bool {
	limit := handOversMax
	switch {
	case !d.retiring:
		if now-p.since < d.membership.lease/2 {
			return false
		}
	case to == "":
		return true
	case !d.membership.leaveAnnounced && now-d.retiringSince < d.membership.lease:
		return false
	default:
		limit = retiringMax
	}
	return d.handOvers < limit
}

// mayClaim reports whether a partition that is assigned to this node may be claimed: it has no owner, its
// owner is gone, or the owner has not handed over in time.
func (d *coordinator) mayClaim(p *partitionState, now time.Duration) bool {
	if p.revision == 0 || p.record.Owner == "" {
		return true
	}
	if !p.waiting || p.waitingFor != p.record.ID {
		p.waiting, p.waitingFor, p.waitingSince, p.waitingBeats = true, p.record.ID, now, d.membership.ownBeats
	}
	if d.membership.live(p.record.ID) {
		return now-max(p.waitingSince, d.lastHandOverBy[p.record.ID]) >= handOverTimeout
	}
	// An earlier membership with this node's name must be gone, or this one could not have joined.
	if _, gone := d.membership.departed[p.record.ID]; gone || p.record.Owner == d.membership.self.Name {
		return true
	}
	// The owner has never been seen. Its node record predates the owner record, so the watch would have
	// delivered it before this node's later heartbeats.
	return d.membership.ownBeats-p.waitingBeats >= ownBeatsMin && now-p.waitingSince >= silenceMax(d.membership.lease)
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

func (d *coordinator) claim(n int, to, id string, cause Cause) effect {
	p := &d.partitions[n]
	p.inFlight = true
	return claim{partition: n, expected: p.revision, record: Ownership{
		Owner: to, ID: id, Epoch: p.record.Epoch + 1, From: p.record.Owner, Cause: cause,
	}}
}
