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
	disconnectGrace = 100 * time.Millisecond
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
type membership struct {
	self  Peer
	lease time.Duration // 0 means no expiry and no heartbeats

	revision       uint64        // the last known revision of this node's record
	beating        bool          // a heartbeat is in flight
	mustRead       bool          // this node's record must be read before the next heartbeat
	reading        bool          // that read is in flight
	readSent       time.Duration // when it was sent
	beatNow        bool          // the next heartbeat is due now
	sent           time.Duration // when the last heartbeat was sent
	leaseEnd       time.Duration // when the lease ends
	renewed        time.Duration // when the lease was last renewed after it had expired
	leaveAnnounced bool          // a heartbeat with Leaving has been stored

	peers       map[string]*peerState // by name
	pending     *pendingList          // a listing that will replace peers
	synced      bool                  // the nodes have been listed at least once
	ownSeen     time.Duration         // when the watch last delivered a heartbeat of this node
	ownBeats    int                   // how many of those it has delivered
	rewatchedAt time.Duration         // when the watch was last restarted
	departed    map[string]time.Duration
	changed     bool // a node has joined, left or begun to leave

	admitted         bool          // this node may take partitions
	versionWait      bool          // it is waiting for nodes of another evaluation version to stop
	versionWaitSince time.Duration // when that wait began
	versionWaitMax   time.Duration // the limit of that wait

	fenced error // why the membership ended; nil while it lasts
}

// peerState is the last observation of a node.
type peerState struct {
	peer           Peer
	revision       uint64
	at             time.Duration // when the record was delivered
	ownBeats       int           // this node's heartbeats delivered since then
	disconnectedAt time.Duration // when a server reported the node's disconnect
	disconnected   bool
	evictedAt      time.Duration // when eviction was last attempted for this revision
	evicting       bool
}

// inheritDisconnect carries a reported disconnect over to a newer observation, because a heartbeat from the
// closed connection may be delivered after the report.
func (s *peerState) inheritDisconnect(was *peerState) {
	sameConnection := s.peer.ClientID != 0 && s.peer.ClientID == was.peer.ClientID && s.peer.ServerID == was.peer.ServerID
	if was.disconnected && (s.revision == was.revision || sameConnection) {
		s.disconnectedAt, s.disconnected = was.disconnectedAt, true
	}
}

// pendingList is a listing of all nodes that may be older than the current view. It takes effect once it has
// reached the revision floor.
type pendingList struct {
	peers map[string]*peerState
	floor uint64
}

func newMembership(self Peer, lease time.Duration) membership {
	return membership{self: self, lease: lease, peers: make(map[string]*peerState), departed: make(map[string]time.Duration)}
}

// peerEntry is one entry of the members bucket. A nil peer is a deletion.
type peerEntry struct {
	name     string
	peer     *Peer
	revision uint64
}

// onPeersListed applies a full listing of the node records. last is the bucket's last revision, according to
// its leader, when the listing began.
func (r *membership) onPeersListed(now time.Duration, entries []peerEntry, last uint64) {
	r.pending = &pendingList{peers: make(map[string]*peerState), floor: r.revision}
	if last < r.revision { // the bucket has lost its latest writes
		r.pending.floor = 0
	}
	newest := uint64(0)
	for _, e := range entries {
		r.apply(now, e)
		newest = max(newest, e.revision)
	}
	r.promote(now, newest)
}

// onPeerChanged applies one change from the watch.
func (r *membership) onPeerChanged(now time.Duration, e peerEntry) {
	r.apply(now, e)
	r.promote(now, e.revision)
}

// apply applies an entry to the pending listing if there is one, and otherwise to the current view,
// unless that has a later revision.
func (r *membership) apply(now time.Duration, e peerEntry) {
	if e.name == r.self.Name {
		r.applySelf(now, e)
	}
	peers := r.peers
	if r.pending != nil {
		peers = r.pending.peers
	}
	known, ok := peers[e.name]
	if ok && e.revision <= known.revision {
		return
	}
	if e.peer == nil {
		delete(peers, e.name)
	} else {
		s := &peerState{peer: *e.peer, revision: e.revision, at: now}
		if ok {
			s.inheritDisconnect(known)
		}
		peers[e.name] = s
	}
	if r.pending == nil && (!ok || e.peer == nil || known.peer.ID != e.peer.ID || known.peer.Leaving != e.peer.Leaving || known.peer.Starting != e.peer.Starting) {
		r.changed = true
		if ok && (e.peer == nil || known.peer.ID != e.peer.ID) {
			r.departed[known.peer.ID] = known.at
		}
	}
}

// applySelf handles a change of this node's record. The node measures its peers' silence in its own delivered
// heartbeats.
func (r *membership) applySelf(now time.Duration, e peerEntry) {
	if e.peer != nil && e.peer.ID == r.self.ID {
		r.ownSeen = now
		r.ownBeats++
		r.revision = max(r.revision, e.revision)
		for _, s := range r.peers {
			s.ownBeats++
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
func (r *membership) promote(now time.Duration, revision uint64) {
	if r.pending == nil || revision < r.pending.floor {
		return
	}
	old, listed := r.peers, r.pending.peers
	r.peers = listed
	r.pending = nil
	r.synced = true
	r.changed = true
	for name, was := range old {
		is, ok := listed[name]
		if ok {
			is.inheritDisconnect(was)
		}
		switch {
		case ok && is.peer.ID == was.peer.ID && is.revision == was.revision:
			is.at, is.ownBeats = was.at, was.ownBeats
		case !ok || is.peer.ID != was.peer.ID:
			r.departed[was.peer.ID] = was.at
		}
	}
	r.ownSeen = now
}

// onBeatStored extends the lease from the time when the heartbeat was sent.
func (r *membership) onBeatStored(b heartbeat, revision uint64) {
	r.beating = false
	r.revision = max(r.revision, revision)
	if b.sent >= r.leaseEnd {
		r.renewed = b.sent
	}
	r.leaseEnd = max(r.leaseEnd, b.sent+r.lease)
	r.leaveAnnounced = r.leaveAnnounced || b.peer.Leaving
}

// onBeatFailed handles a heartbeat that is not known to have been stored.
func (r *membership) onBeatFailed() { r.beating = false }

// onBeatConflict handles a heartbeat that failed its compare-and-set. The record must be read before the next
// one.
func (r *membership) onBeatConflict() { r.beating, r.mustRead = false, true }

// onSelfRead applies this node's record as read from the stream's leader; peer is nil if there is none.
func (r *membership) onSelfRead(peer *Peer, revision uint64) {
	r.reading, r.mustRead = false, false
	switch {
	case peer == nil:
		r.fence(errGone)
	case peer.ID != r.self.ID:
		r.fence(errReplaced)
	default:
		r.revision = revision // a heartbeat with an unknown outcome had been stored
		r.beatNow = true
	}
}

// onSelfReadFailed allows another read.
func (r *membership) onSelfReadFailed() { r.reading = false }

// otherVersion returns a node with a different evaluation version, or nil.
func (r *membership) otherVersion() *Peer {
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
func (r *membership) admit(now time.Duration) bool {
	if r.admitted {
		return true
	}
	other := r.otherVersion()
	if other == nil {
		r.admitted = true
		return true
	}
	if !r.versionWait {
		r.versionWait, r.versionWaitSince = true, now
	}
	if now-r.versionWaitSince >= r.versionWaitMax {
		r.fenced = fmt.Errorf("%w: this build has evaluation %d, but node %q has %d; stop all nodes of the other version first",
			ErrEvaluation, r.self.Evaluation, other.Name, other.Evaluation)
	}
	return false
}

func (r *membership) fence(cause error) {
	if r.fenced == nil {
		r.fenced = fmt.Errorf("%w: %w", ErrFenced, cause)
	}
}

// onDisconnect handles a server's report that a connection has closed.
func (r *membership) onDisconnect(now time.Duration, server string, client uint64) {
	for _, s := range r.peers {
		if s.peer.ServerID == server && s.peer.ClientID == client && !s.disconnected {
			s.disconnectedAt, s.disconnected = now, true
		}
	}
}

func (r *membership) leased(now time.Duration) bool {
	return r.fenced == nil && (r.lease == 0 || now < r.leaseEnd)
}

// advance returns the heartbeats, reads and evictions that are due.
func (r *membership) advance(now time.Duration) []effect {
	if r.lease == 0 || r.fenced != nil {
		return nil
	}
	var effects []effect
	if r.mustRead && !r.reading && now-r.readSent >= r.lease/beatsPerLease {
		r.reading, r.readSent = true, now
		effects = append(effects, readSelf{})
	}
	if !r.beating && !r.mustRead && (r.beatNow || now-r.sent >= r.lease/beatsPerLease) {
		r.beating = true
		r.beatNow = false
		r.sent = now
		r.self.Beat++
		effects = append(effects, heartbeat{peer: r.self, expected: r.revision, sent: now})
	}
	if r.leased(now) && now-r.ownSeen > silenceMax(r.lease) && now-r.rewatchedAt > silenceMax(r.lease) {
		// This node's heartbeats are stored but not delivered, so the watch is stale.
		r.rewatchedAt = now
		effects = append(effects, rewatch{})
	}
	if r.pending != nil || !r.leased(now) {
		return effects
	}
	for _, name := range slices.Sorted(maps.Keys(r.peers)) {
		s := r.peers[name]
		if name != r.self.Name && r.presumedDead(s, now) && (!s.evicting || now-s.evictedAt > r.lease) {
			s.evicting, s.evictedAt = true, now
			effects = append(effects, evict{name: name, id: s.peer.ID, revision: s.revision})
		}
	}
	return effects
}

// presumedDead reports whether a node should be evicted. Silence during an expiry of this node's own lease
// does not count, because no node may have been able to renew then.
func (r *membership) presumedDead(s *peerState, now time.Duration) bool {
	since := max(s.at, r.renewed)
	return (s.disconnected && now-s.disconnectedAt >= disconnectGrace) || (s.ownBeats >= ownBeatsMin && now-since >= silenceMax(r.lease))
}

// live reports whether a membership ID is currently visible.
func (r *membership) live(id string) bool {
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
func (r *membership) candidates() []string {
	var serving, starting []string
	add := func(name string, p *Peer) {
		switch {
		case p.Leaving || p.Evaluation != r.self.Evaluation:
		case p.Starting:
			starting = append(starting, name)
		default:
			serving = append(serving, name)
		}
	}
	add(r.self.Name, &r.self)
	for name, s := range r.peers {
		if name != r.self.Name {
			add(name, &s.peer)
		}
	}
	if len(serving) == 0 {
		return starting
	}
	return serving
}
