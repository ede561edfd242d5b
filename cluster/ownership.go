package cluster

import (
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
	handOverMax = 10 * time.Second
)

// coordinator is the pure state machine that decides which partitions this node runs and, through its
// membership, which nodes are alive. Its methods take the inputs, and advance returns the effects. It reads
// no clock: now is monotonic time since the membership began.
//
// Two invariants hold. Ownership changes only by a compare-and-set whose outcome is known, so each epoch of a
// partition has one owner. A node runs a partition only while the latest record it has seen names it as the
// owner.
type decision struct {
	roster   roster
	parts    []part
	wanted   []string                 // each partition's preferred owner
	progress map[string]time.Duration // by membership ID, when that node last gave up a partition
	records  bool                     // the owner records have been listed at least once
	moved    bool                     // an owner record has changed since the last placement
	holding  bool                     // a Holder is attached
	fresh    bool                     // no owner that was recorded before this membership can be alive
	retire   bool
	asked    time.Duration // when retirement was requested
	giving   int           // the number of handovers in progress
	ended    bool          // the retired or fence effect has been emitted
	last     HandOver
	recorded []HandOver // ownership changes not yet passed to Config.Recorded
}

// holdState is the Holder's state of one partition.
type hold int

const (
	free    hold = iota // the Holder does not run it
	held                // the Holder runs it
	handing             // the Holder has been asked to hand it over
)

// partitionState is the coordinator's view of one partition.
type part struct {
	record   Ownership
	revision uint64 // of the record; 0 if there is none
	busy     bool   // a write or read of the record is in flight
	doubt    bool   // the record may be stale: read it before the next write
	retry    time.Duration
	hold     hold
	given    bool          // the Holder has released it, but the record is still unchanged
	turn     uint64        // numbers the handovers, so that a stale release is ignored
	since    time.Duration // when it was taken, or its handover began
	away     bool          // this node is the preferred owner, but another node owns it
	awaySet  time.Duration // when that wait began
	awayOwn  int           // this node's heartbeat count at that time
	awayID   string        // the owner that is waited for
}

func newDecision(self Peer, lease time.Duration, partitions int) *decision {
	return &decision{
		roster: newRoster(self, lease), parts: make([]part, partitions), wanted: make([]string, partitions),
		progress: make(map[string]time.Duration),
	}
}

// attachHolder allows partitions to be taken.
func (d *decision) begin() { d.holding = true }

// leave starts handing over all partitions.
func (d *decision) leave(now time.Duration) {
	if d.retire {
		return
	}
	d.retire, d.asked = true, now
	d.roster.self.Leaving, d.roster.hurry, d.roster.changed = true, true, true
}

// onOwnersListed applies a full listing of the owner records. last is the bucket's last revision, according
// to its leader, when the listing began.
func (d *decision) list(now time.Duration, records []record, last uint64) {
	known := uint64(0)
	for i := range d.parts {
		known = max(known, d.parts[i].revision)
	}
	if last < known { // the bucket has lost its latest writes, so any cached record may be wrong
		for i := range d.parts {
			d.parts[i].doubt = true
		}
	}
	for _, r := range records {
		d.learn(now, r)
	}
	d.records = true
}

// ownerRecord is one entry of the partitions bucket.
type record struct {
	partition int
	ownership Ownership
	revision  uint64
}

// onOwnerChanged applies a record unless a later revision is already known.
func (d *decision) learn(now time.Duration, r record) {
	if r.partition < 0 || r.partition >= len(d.parts) || r.revision <= d.parts[r.partition].revision {
		return
	}
	d.adopt(now, r)
}

func (d *decision) adopt(now time.Duration, r record) {
	p := &d.parts[r.partition]
	if p.revision != 0 && p.record.ID != r.ownership.ID {
		d.progress[p.record.ID] = now
	}
	p.record, p.revision, d.moved = r.ownership, r.revision, true
}

// onClaimStored handles a successful claim.
func (d *decision) claimed(now time.Duration, c claim, revision uint64) {
	p := &d.parts[c.partition]
	d.last = HandOver{
		Partition: c.partition, From: c.record.From, To: c.record.Owner, Cause: c.record.Cause,
		At: c.record.Since, Took: d.took(p, now),
	}
	d.recorded = append(d.recorded, d.last)
	p.busy, p.given, p.away = false, false, false
	d.learn(now, record{c.partition, c.record, revision})
}

// downtime estimates how long a partition has not been served.
func (d *decision) took(p *part, now time.Duration) time.Duration {
	heard, gone := d.roster.vanished[p.awayID]
	switch {
	case p.given:
		return now - p.since
	case p.away && gone:
		return now - heard
	case p.away:
		return now - p.awaySet
	default:
		return 0
	}
}

// onClaimConflict handles a failed compare-and-set. The cached record is stale and must be read again.
func (d *decision) unclaimed(partition int) {
	d.parts[partition].busy, d.parts[partition].doubt = false, true
}

// onClaimUnknown handles a claim that may or may not have been stored. The record is read after a delay,
// because a server with a full disk fails at once and keeps failing.
func (d *decision) doubted(now time.Duration, partition int) {
	d.unclaimed(partition)
	d.parts[partition].retry = now + d.pause()
}

// onOwnerRead applies a record read from the stream's leader. Revision 0 means that there is none.
func (d *decision) read(now time.Duration, r record) {
	p := &d.parts[r.partition]
	p.busy, p.doubt = false, false
	d.adopt(now, r)
}

// onOwnerReadFailed schedules another read.
func (d *decision) unread(now time.Duration, partition int) {
	p := &d.parts[partition]
	p.busy, p.retry = false, now+d.pause()
}

// onReleased handles the Holder's completion of a handover.
func (d *decision) released(partition int, turn uint64) {
	p := &d.parts[partition]
	if p.hold == handing && p.turn == turn {
		p.hold, p.given = free, true
	}
}

// retryDelay is the wait before a failed request is retried.
func (d *decision) pause() time.Duration {
	return max(d.roster.lease/beatsPerLease, 10*time.Millisecond)
}

// advance returns the effects that are due, in order.
func (d *decision) advance(now time.Duration) []effect {
	if d.roster.fenced != nil {
		return d.end()
	}
	due := d.roster.advance(now)
	if !d.roster.synced || !d.records {
		return due
	}
	if !d.roster.admit(now) {
		return due // if admission has failed, the next call emits fence
	}
	if d.fresh {
		d.forget(now)
	}
	if d.roster.changed || d.moved {
		d.place()
	}
	if !d.holding {
		return d.finish(due)
	}
	d.giving = 0
	for i := range d.parts {
		if d.parts[i].hold == handing || d.parts[i].given {
			d.giving++
		}
	}
	for p := range d.parts {
		if e := d.decide(p, now); e != nil {
			due = append(due, e)
		}
	}
	return d.finish(due)
}

// markOwnersGone treats every recorded owner that is not currently visible as dead.
func (d *decision) forget(now time.Duration) {
	d.fresh = false
	for i := range d.parts {
		if id := d.parts[i].record.ID; id != "" && !d.roster.live(id) {
			d.roster.vanished[id] = now
		}
	}
}

// fenceOnce stops all partitions. It returns the fence effect only the first time.
func (d *decision) end() []effect {
	if d.ended {
		return nil
	}
	d.ended = true
	for p := range d.parts {
		d.parts[p].hold = free
	}
	return []effect{fence{d.roster.fenced}}
}

// appendRetired adds the retired effect, once, when all partitions have been handed over.
func (d *decision) finish(due []effect) []effect {
	if !d.retire || d.ended {
		return due
	}
	for i := range d.parts {
		p := &d.parts[i]
		if p.hold != free || p.busy || (d.holding && p.record.ID == d.roster.self.ID) {
			return due
		}
	}
	d.ended = true
	return append(due, retired{})
}

// place recomputes the preferred owners, and forgets memberships that own nothing.
func (d *decision) place() {
	d.roster.changed, d.moved = false, false
	present := make([]string, len(d.parts))
	for i := range d.parts {
		present[i] = d.parts[i].record.Owner
	}
	d.wanted = placement.Assign(present, d.roster.candidates())
	named := make(map[string]bool, len(d.parts))
	for i := range d.parts {
		named[d.parts[i].record.ID] = true
	}
	for id := range d.roster.vanished {
		if !named[id] {
			delete(d.roster.vanished, id)
		}
	}
	for id := range d.progress {
		if !named[id] {
			delete(d.progress, id)
		}
	}
}

// decide returns the next effect for a partition, or nil.
func (d *decision) decide(n int, now time.Duration) effect {
	p := &d.parts[n]
	mine := p.revision != 0 && p.record.ID == d.roster.self.ID
	if p.hold != free && !mine {
		p.hold = free
		return drop{n}
	}
	if !mine && !p.busy {
		p.given = false
	}
	if p.busy {
		return nil
	}
	if !d.roster.leased(now) && !mine {
		// Without a lease this node was frozen or cut off. Its view of the other nodes may be stale, so the
		// time it has waited for them does not count.
		p.away = false
		return nil
	}
	if p.doubt {
		if now < p.retry {
			return nil
		}
		p.busy = true
		return readRecord{n}
	}
	if mine {
		p.away = false
		return d.keep(n, now)
	}
	if d.wanted[n] != d.roster.self.Name {
		p.away = false
		return nil
	}
	if !d.due(p, now) {
		return nil
	}
	return d.claim(n, d.roster.self.Name, d.roster.self.ID, d.reason(p))
}

// decideOwned returns the next effect for a partition whose record names this node.
func (d *decision) keep(n int, now time.Duration) effect {
	p := &d.parts[n]
	to := d.wanted[n]
	switch {
	case p.hold == free && (to == d.roster.self.Name || d.bounced(p, to)):
		p.hold, p.since, p.given = held, now, false
		return take{n}
	case to == d.roster.self.Name || p.hold == handing:
		return nil
	case p.hold == held:
		if !d.mayHandOver(p, to, now) {
			return nil
		}
		p.turn++
		d.giving++
		p.hold, p.since = handing, now
		return handOver{n, p.turn}
	}
	cause := Join
	if d.retire {
		cause = Leave
	}
	if to == "" {
		return d.claim(n, "", "", cause)
	}
	if s, ok := d.roster.peers[to]; ok {
		return d.claim(n, to, s.peer.ID, cause)
	}
	return nil
}

// wouldBounce reports whether a partition would return at once to its previous owner. The two nodes then
// disagree about the membership. This node serves the partition until they agree; otherwise they would pass
// it back and forth as fast as records can be written.
func (d *decision) bounced(p *part, to string) bool {
	return !d.retire && !p.given && to != "" && to == p.record.From
}

// mayHandOver limits concurrent handovers. A leaving node first waits until its departure is announced, or
// the other nodes would hand the partitions back. For the same reason, a partition that has just arrived
// stays for half a lease.
func (d *decision) mayHandOver(p *part, to string, now time.Duration) bool {
	limit := handOversMax
	switch {
	case !d.retire:
		if now-p.since < d.roster.lease/2 {
			return false
		}
	case to == "":
		return true
	case !d.roster.told && now-d.asked < d.roster.lease:
		return false
	default:
		limit = retiringMax
	}
	return d.giving < limit
}

// mayClaim reports whether a partition that is assigned to this node may be claimed: it has no owner, its
// owner is gone, or the owner has not handed over in time.
func (d *decision) due(p *part, now time.Duration) bool {
	if p.revision == 0 || p.record.Owner == "" {
		return true
	}
	if !p.away || p.awayID != p.record.ID {
		p.away, p.awayID, p.awaySet, p.awayOwn = true, p.record.ID, now, d.roster.ownBeats
	}
	if d.roster.live(p.record.ID) {
		return now-max(p.awaySet, d.progress[p.record.ID]) >= handOverMax
	}
	// An earlier membership with this node's name must be gone, or this one could not have joined.
	if _, gone := d.roster.vanished[p.record.ID]; gone || p.record.Owner == d.roster.self.Name {
		return true
	}
	// The owner has never been seen. Its node record predates the owner record, so the watch would have
	// delivered it before this node's later heartbeats.
	return d.roster.ownBeats-p.awayOwn >= ownBeatsMin && now-p.awaySet >= silenceMax(d.roster.lease)
}

// claimCause classifies a claim.
func (d *decision) reason(p *part) Cause {
	switch {
	case p.revision == 0:
		return First
	case p.record.Owner == "":
		return Join
	case d.roster.live(p.record.ID):
		return Forced
	default:
		return Evicted
	}
}

func (d *decision) claim(n int, to, id string, cause Cause) effect {
	p := &d.parts[n]
	p.busy = true
	return claim{partition: n, expected: p.revision, record: Ownership{
		Owner: to, ID: id, Epoch: p.record.Epoch + 1, From: p.record.Owner, Cause: cause,
	}}
}
