package cluster

import (
	"slices"
	"time"
)

// The methods in this file are the inputs of the coordinator. They only record what has happened: advance decides.

// attachHolder allows partitions to be taken.
func (d *coordinator) attachHolder() { d.hasHolder = true }

// serve asks for this node's share of the partitions.
func (d *coordinator) serve() {
	d.membership.self.Starting = false
	d.announceSelf()
}

// leave starts handing over all partitions.
func (d *coordinator) leave(now time.Duration) {
	if d.retiring {
		return
	}
	d.retiring = true
	d.retiringSince = now
	d.membership.self.Leaving = true
	d.announceSelf()
}

// announceSelf follows a change of this node's record: a heartbeat stores it at once, and placement runs again.
func (d *coordinator) announceSelf() {
	d.membership.beatNow = true
	d.membership.changed = true
}

// ownerRecord is one entry of the partitions bucket.
type ownerRecord struct {
	partition int
	ownership Ownership
	revision  uint64
}

// onOwnersListed applies a full listing of the owner records. last is the bucket's last revision, according
// to its leader, when the listing began.
func (d *coordinator) onOwnersListed(now time.Duration, records []ownerRecord, last uint64) {
	ahead := func(p partitionState) bool { return p.revision > last }
	if slices.ContainsFunc(d.partitions, ahead) {
		// The bucket has lost its latest writes, so any cached record may be wrong.
		for i := range d.partitions {
			d.partitions[i].stale = true
		}
	}
	for _, r := range records {
		d.onOwnerChanged(now, r)
	}
	d.listed = true
}

// onOwnerChanged applies a record unless a later revision is already known.
func (d *coordinator) onOwnerChanged(now time.Duration, r ownerRecord) {
	if r.partition < 0 || r.partition >= len(d.partitions) {
		return
	}
	if r.revision > d.partitions[r.partition].revision {
		d.setOwner(now, r)
	}
}

// setOwner replaces the cached record of a partition.
func (d *coordinator) setOwner(now time.Duration, r ownerRecord) {
	p := &d.partitions[r.partition]
	if p.revision != 0 && p.record.ID != r.ownership.ID {
		d.lastHandOverBy[p.record.ID] = now
	}
	p.record = r.ownership
	p.revision = r.revision
	d.ownersChanged = true
}

// onClaimStored handles a successful claim.
func (d *coordinator) onClaimStored(now time.Duration, c claim, revision uint64) {
	p := &d.partitions[c.partition]
	d.last = HandOver{
		Partition: c.partition, From: c.record.From, To: c.record.Owner, Cause: c.record.Cause,
		At: c.record.Since, Took: d.downtime(p, now),
	}
	d.recorded = append(d.recorded, d.last)
	p.inFlight = false
	p.released = false
	p.waiting = false
	d.onOwnerChanged(now, ownerRecord{partition: c.partition, ownership: c.record, revision: revision})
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
	p := &d.partitions[partition]
	p.inFlight = false
	p.stale = true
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
	p.inFlight = false
	p.stale = false
	d.setOwner(now, r)
}

// onOwnerReadFailed schedules another read.
func (d *coordinator) onOwnerReadFailed(now time.Duration, partition int) {
	p := &d.partitions[partition]
	p.inFlight = false
	p.retryAt = now + d.retryDelay()
}

// onReleased handles the Holder's completion of a handover.
func (d *coordinator) onReleased(partition int, id uint64) {
	p := &d.partitions[partition]
	if p.hold == handingOver && p.handOverID == id {
		p.hold = notHeld
		p.released = true
	}
}

// retryDelay is the wait before a failed request is retried.
func (d *coordinator) retryDelay() time.Duration {
	return max(d.membership.lease/beatsPerLease, 10*time.Millisecond)
}
