package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// beatsPerLease is the number of heartbeats per lease.
	beatsPerLease = 4
	// ownBeatsMin is how many of its own heartbeats a node must see stored after a peer's last one, before it
	// evicts that peer for silence. So no node is evicted while the servers store nothing.
	ownBeatsMin = 4
	// disconnectGrace is how long a node has to reconnect after a server has reported its disconnect.
	cutGrace = 100 * time.Millisecond
)

// silenceMax is the time without a heartbeat after which a node is evicted. It exceeds the lease, which
// starts before the heartbeat is seen, so a node that is evicted for silence no longer has a valid lease.
func silenceMax(lease time.Duration) time.Duration { return lease + lease/4 }

// errGone and errReplaced are the reasons for being fenced.
var (
	errGone     = errors.New("it was evicted, or its record expired")
	errReplaced = errors.New("another node with the same name replaced it")
)

// membership is the pure state machine of leases and failure detection. It tracks which nodes are alive, and
// whether this node is still in the cluster. It reads no clock: now is monotonic time since the membership
// began.
type roster struct {
	self  Peer
	lease time.Duration // 0 means no expiry and no heartbeats

	revision uint64        // the last known revision of this node's record
	beating  bool          // a heartbeat is in flight
	unsure   bool          // this node's record must be read before the next heartbeat
	reading  bool          // that read is in flight
	asked    time.Duration // when it was sent
	hurry    bool          // the next heartbeat is due now
	sent     time.Duration // when the last heartbeat was sent
	until    time.Duration // when the lease ends
	renewed  time.Duration // when the lease was last renewed after it had expired
	told     bool          // a heartbeat with Leaving has been stored

	peers    map[string]*sighting // by name
	next     *listing             // a listing that will replace peers
	synced   bool                 // the nodes have been listed at least once
	ownSeen  time.Duration        // when the watch last delivered a heartbeat of this node
	ownBeats int                  // how many of those it has delivered
	rewatch  time.Duration        // when the watch was last restarted
	vanished map[string]time.Duration
	changed  bool // a node has joined, left or begun to leave

	admitted bool          // this node may take partitions
	met      bool          // it is waiting for nodes of another evaluation version to stop
	metAt    time.Duration // when that wait began
	patience time.Duration // the limit of that wait

	fenced error // why the membership ended; nil while it lasts
}

// peerState is the last observation of a node.
type sighting struct {
	peer     Peer
	revision uint64
	at       time.Duration // when the record was delivered
	own      int           // this node's heartbeats delivered since then
	cut      time.Duration // when a server reported the node's disconnect
	isCut    bool
	evicted  time.Duration // when eviction was last attempted for this revision
	evicting bool
}

// inheritDisconnect carries a reported disconnect over to a newer observation, because a heartbeat from the
// closed connection may be delivered after the report.
func (s *sighting) keepCut(was *sighting) {
	if was.isCut && (s.revision == was.revision ||
		s.peer.ClientID != 0 && s.peer.ClientID == was.peer.ClientID && s.peer.ServerID == was.peer.ServerID) {
		s.cut, s.isCut = was.cut, true
	}
}

// pendingList is a listing of all nodes that may be older than the current view. It takes effect once it has
// reached the revision floor.
type listing struct {
	peers map[string]*sighting
	floor uint64
}

func newRoster(self Peer, lease time.Duration) roster {
	return roster{self: self, lease: lease, peers: make(map[string]*sighting), vanished: make(map[string]time.Duration)}
}

// peerEntry is one entry of the members bucket. A nil peer is a deletion.
type entry struct {
	name     string
	peer     *Peer
	revision uint64
}

// onPeersListed applies a full listing of the node records. last is the bucket's last revision, according to
// its leader, when the listing began.
func (r *roster) list(now time.Duration, entries []entry, last uint64) {
	r.next = &listing{peers: make(map[string]*sighting), floor: r.revision}
	if last < r.revision { // the bucket has lost its latest writes
		r.next.floor = 0
	}
	newest := uint64(0)
	for _, e := range entries {
		r.take(now, e)
		newest = max(newest, e.revision)
	}
	r.promote(now, newest)
}

// onPeerChanged applies one change from the watch.
func (r *roster) see(now time.Duration, e entry) {
	r.take(now, e)
	r.promote(now, e.revision)
}

// apply applies an entry to the pending listing if there is one, and otherwise to the current view.
func (r *roster) take(now time.Duration, e entry) {
	if e.name == r.self.Name {
		r.seeSelf(now, e)
	}
	if r.next == nil {
		r.put(now, r.peers, e)
	} else {
		r.put(now, r.next.peers, e)
	}
}

// put applies an entry to peers, unless they have a later revision.
func (r *roster) put(now time.Duration, peers map[string]*sighting, e entry) {
	known, ok := peers[e.name]
	if ok && e.revision <= known.revision {
		return
	}
	if e.peer == nil {
		delete(peers, e.name)
	} else {
		s := &sighting{peer: *e.peer, revision: e.revision, at: now}
		if ok {
			s.keepCut(known)
		}
		peers[e.name] = s
	}
	if r.next == nil && (!ok || e.peer == nil || known.peer.ID != e.peer.ID || known.peer.Leaving != e.peer.Leaving) {
		r.changed = true
		if ok && (e.peer == nil || known.peer.ID != e.peer.ID) {
			r.vanished[known.peer.ID] = known.at
		}
	}
}

// applySelf handles a change of this node's record. The node measures its peers' silence in its own delivered
// heartbeats.
func (r *roster) seeSelf(now time.Duration, e entry) {
	if e.peer != nil && e.peer.ID == r.self.ID {
		r.ownSeen = now
		r.ownBeats++
		r.revision = max(r.revision, e.revision)
		for _, s := range r.peers {
			s.own++
		}
		return
	}
	if e.revision <= r.revision {
		return // it belongs to an earlier membership with this name
	}
	if e.peer == nil {
		r.fence(errGone)
	} else {
		r.fence(errReplaced)
	}
}

// promote makes the pending listing current once it has reached its floor.
func (r *roster) promote(now time.Duration, revision uint64) {
	if r.next == nil || revision < r.next.floor {
		return
	}
	old, listed := r.peers, r.next.peers
	r.peers, r.next, r.synced, r.changed = listed, nil, true, true
	for name, was := range old {
		is, ok := listed[name]
		if ok {
			is.keepCut(was)
		}
		switch {
		case ok && is.peer.ID == was.peer.ID && is.revision == was.revision:
			is.at, is.own = was.at, was.own
		case !ok || is.peer.ID != was.peer.ID:
			r.vanished[was.peer.ID] = was.at
		}
	}
	r.ownSeen = now
}

// onBeatStored extends the lease from the time when the heartbeat was sent.
func (r *roster) beaten(b beat, revision uint64) {
	r.beating = false
	r.revision = max(r.revision, revision)
	if b.sent >= r.until {
		r.renewed = b.sent
	}
	r.until = max(r.until, b.sent+r.lease)
	r.told = r.told || b.peer.Leaving
}

// onBeatFailed handles a heartbeat that is not known to have been stored.
func (r *roster) unbeaten() { r.beating = false }

// onBeatConflict handles a heartbeat that failed its compare-and-set. The record must be read before the next
// one.
func (r *roster) refused() { r.beating, r.unsure = false, true }

// onSelfRead applies this node's record as read from the stream's leader; peer is nil if there is none.
func (r *roster) readBack(peer *Peer, revision uint64) {
	r.reading, r.unsure = false, false
	switch {
	case peer == nil:
		r.fence(errGone)
	case peer.ID != r.self.ID:
		r.fence(errReplaced)
	default:
		r.revision = revision // a heartbeat with an unknown outcome had been stored
		r.hurry = true
	}
}

// onSelfReadFailed allows another read.
func (r *roster) unread() { r.reading = false }

// otherVersion returns a node with a different evaluation version, or nil.
func (r *roster) foreign() *Peer {
	for _, name := range slices.Sorted(maps.Keys(r.peers)) {
		if p := &r.peers[name].peer; name != r.self.Name && p.Evaluation != r.self.Evaluation {
			return p
		}
	}
	return nil
}

// admit reports whether this node may start, which it may not beside a node of another evaluation version. If
// two such nodes start together, the one with the later record sees the other, because its first listing
// includes its own record. An admitted node stays, and later arrivals are refused.
func (r *roster) admit(now time.Duration) bool {
	if r.admitted {
		return true
	}
	other := r.foreign()
	if other == nil {
		r.admitted = true
		return true
	}
	if !r.met {
		r.met, r.metAt = true, now
	}
	if now-r.metAt >= r.patience {
		r.fenced = fmt.Errorf("%w: this build has evaluation %d, but node %q has %d; stop all nodes of the other version first",
			ErrEvaluation, r.self.Evaluation, other.Name, other.Evaluation)
	}
	return false
}

func (r *roster) fence(cause error) {
	if r.fenced == nil {
		r.fenced = fmt.Errorf("%w: %w", ErrFenced, cause)
	}
}

// onDisconnect handles a server's report that a connection has closed.
func (r *roster) disconnected(now time.Duration, server string, client uint64) {
	for _, s := range r.peers {
		if s.peer.ServerID == server && s.peer.ClientID == client && !s.isCut {
			s.cut, s.isCut = now, true
		}
	}
}

func (r *roster) leased(now time.Duration) bool {
	return r.fenced == nil && (r.lease == 0 || now < r.until)
}

// advance returns the heartbeats, reads and evictions that are due.
func (r *roster) advance(now time.Duration) []effect {
	if r.lease == 0 || r.fenced != nil {
		return nil
	}
	var due []effect
	if r.unsure && !r.reading && now-r.asked >= r.lease/beatsPerLease {
		r.reading, r.asked = true, now
		due = append(due, readSelf{})
	}
	if !r.beating && !r.unsure && (r.hurry || now-r.sent >= r.lease/beatsPerLease) {
		r.beating, r.hurry, r.sent = true, false, now
		r.self.Beat++
		due = append(due, beat{peer: r.self, expected: r.revision, sent: now})
	}
	if r.leased(now) && now-r.ownSeen > silenceMax(r.lease) && now-r.rewatch > silenceMax(r.lease) {
		// This node's heartbeats are stored but not delivered, so the watch is stale.
		r.rewatch = now
		due = append(due, rewatch{})
	}
	if r.next != nil || !r.leased(now) {
		return due
	}
	return append(due, r.evictions(now)...)
}

// evictions returns the evictions that are due, in order of name.
func (r *roster) evictions(now time.Duration) []effect {
	var names []string
	for name, s := range r.peers {
		if name != r.self.Name && r.silent(s, now) && (!s.evicting || now-s.evicted > r.lease) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	var due []effect
	for _, name := range names {
		s := r.peers[name]
		s.evicting, s.evicted = true, now
		due = append(due, evict{name: name, id: s.peer.ID, revision: s.revision})
	}
	return due
}

// presumedDead reports whether a node should be evicted. Silence during an expiry of this node's own lease
// does not count, because no node may have been able to renew then.
func (r *roster) silent(s *sighting, now time.Duration) bool {
	since := max(s.at, r.renewed)
	return (s.isCut && now-s.cut >= cutGrace) || (s.own >= ownBeatsMin && now-since >= silenceMax(r.lease))
}

// live reports whether a membership ID is currently visible.
func (r *roster) live(id string) bool {
	if id == r.self.ID {
		return true
	}
	for _, s := range r.peers {
		if s.peer.ID == id {
			return true
		}
	}
	return false
}

// candidates returns the names of the nodes that may be assigned partitions. A node of another evaluation
// version is excluded, because it could not continue them.
func (r *roster) candidates() []string {
	var names []string
	if !r.self.Leaving {
		names = append(names, r.self.Name)
	}
	for name, s := range r.peers {
		if name != r.self.Name && !s.peer.Leaving && s.peer.Evaluation == r.self.Evaluation {
			names = append(names, name)
		}
	}
	return names
}
