package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// beatsPerLease is how many heartbeats a lease lasts.
	beatsPerLease = 4
	// ownBeatsMin is how many heartbeats of its own a member must have seen
	// stored since the last one of another, before it takes that one's
	// silence for its death: while nothing is stored nobody is evicted.
	ownBeatsMin = 4
	// cutGrace is how long a member whose connection the server has reported
	// to be cut has to come back.
	cutGrace = 100 * time.Millisecond
)

// silenceMax is after how long without a heartbeat a member is evicted. It is
// longer than the lease, which began before the heartbeat was seen: so the
// lease of a member that is evicted for its silence has run out.
func silenceMax(lease time.Duration) time.Duration { return lease + lease/4 }

// errReplaced and errGone say how a membership ended.
var (
	errGone     = errors.New("it was evicted, or its record expired")
	errReplaced = errors.New("another node with the same name replaced it")
)

// roster is who the members are, as one of them sees it, and whether that one
// still is a member. Like all of the decision it reads no clock: now is
// monotonic time since the member began.
type roster struct {
	self  Peer
	lease time.Duration // 0: it never ends, and nothing is stored to renew it

	revision uint64        // of the own record, as last known
	beating  bool          // a heartbeat is on its way
	unsure   bool          // the own record has to be read before it is written
	reading  bool          // it is being read
	asked    time.Duration // since when
	hurry    bool          // the next heartbeat is due now
	sent     time.Duration // when the last heartbeat was sent
	until    time.Duration // when the lease ends
	renewed  time.Duration // when it was last renewed after it had run out
	told     bool          // the others have been told that this member is leaving

	peers    map[string]*sighting // by name
	next     *listing             // what is to take the place of peers
	synced   bool                 // peers is the members at some time
	ownSeen  time.Duration        // when the last own heartbeat came by
	ownBeats int                  // how many have
	rewatch  time.Duration        // when the watch was last begun again
	vanished map[string]time.Duration
	changed  bool // who the members are, or who is leaving, has changed

	admitted bool          // it may begin, or has begun
	met      bool          // it has met members of another evaluation, and waits for them to go
	metAt    time.Duration // since when
	patience time.Duration // for how long

	fenced error // why the membership has ended, nil if it has not
}

// sighting is the last that was seen of a member.
type sighting struct {
	peer     Peer
	revision uint64
	at       time.Duration // when it came
	own      int           // own heartbeats that came after it
	cut      time.Duration // when its connection was reported to be cut
	isCut    bool
	evicted  time.Duration // when eviction was last tried, for this revision
	evicting bool
}

// keepCut takes over that the connection is cut. What was stored by way of it
// before may be seen after that was reported.
func (s *sighting) keepCut(was *sighting) {
	if was.isCut && (s.revision == was.revision ||
		s.peer.ClientID != 0 && s.peer.ClientID == was.peer.ClientID && s.peer.ServerID == was.peer.ServerID) {
		s.cut, s.isCut = was.cut, true
	}
}

// listing is a list of all members that may be older than what is known: it
// counts when it has come as far as floor.
type listing struct {
	peers map[string]*sighting
	floor uint64
}

func newRoster(self Peer, lease time.Duration) roster {
	return roster{self: self, lease: lease, peers: make(map[string]*sighting), vanished: make(map[string]time.Duration)}
}

// entry is one record of the members' bucket. A nil peer is a deletion.
type entry struct {
	name     string
	peer     *Peer
	revision uint64
}

// list takes all records at some time. last is the last revision of the
// bucket when the listing began, by its leader.
func (r *roster) list(now time.Duration, entries []entry, last uint64) {
	r.next = &listing{peers: make(map[string]*sighting), floor: r.revision}
	if last < r.revision { // the bucket has lost its end
		r.next.floor = 0
	}
	newest := uint64(0)
	for _, e := range entries {
		r.take(now, e)
		newest = max(newest, e.revision)
	}
	r.promote(now, newest)
}

// see takes one change.
func (r *roster) see(now time.Duration, e entry) {
	r.take(now, e)
	r.promote(now, e.revision)
}

// take brings what is known, or is to be known next, up to an entry.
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

// put brings a table up to an entry.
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

// seeSelf takes what became of the own record. Heartbeats of its own that
// come by are what a member measures the silence of others by.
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
		return // of an earlier membership of this name
	}
	if e.peer == nil {
		r.fence(errGone)
	} else {
		r.fence(errReplaced)
	}
}

// promote makes the listing count once it has come as far as its floor.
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

// beaten takes that a heartbeat was stored.
func (r *roster) beaten(b beat, revision uint64) {
	r.beating = false
	r.revision = max(r.revision, revision)
	if b.sent >= r.until {
		r.renewed = b.sent
	}
	r.until = max(r.until, b.sent+r.lease)
	r.told = r.told || b.peer.Leaving
}

// unbeaten takes that a heartbeat was not stored, as far as known.
func (r *roster) unbeaten() { r.beating = false }

// refused takes that a heartbeat was refused, because the own record is
// another than the last known. It has to be read.
func (r *roster) refused() { r.beating, r.unsure = false, true }

// readBack takes the own record as its leader has it, nil for none.
func (r *roster) readBack(peer *Peer, revision uint64) {
	r.reading, r.unsure = false, false
	switch {
	case peer == nil:
		r.fence(errGone)
	case peer.ID != r.self.ID:
		r.fence(errReplaced)
	default:
		r.revision = revision // a heartbeat of its own whose outcome was not known
		r.hurry = true
	}
}

// unread takes that the own record could not be read.
func (r *roster) unread() { r.reading = false }

// foreign returns a member of another evaluation than the own, nil if there is
// none.
func (r *roster) foreign() *Peer {
	for _, name := range slices.Sorted(maps.Keys(r.peers)) {
		if p := &r.peers[name].peer; name != r.self.Name && p.Evaluation != r.self.Evaluation {
			return p
		}
	}
	return nil
}

// admit says whether this member may begin: not beside one of another
// evaluation. Of two such that begin at once, the one whose record is the
// later sees the other's, since it begins with a list that has its own. Once
// it has begun it stays; who comes later is refused.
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

// disconnected takes that a server has reported the end of a connection.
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

// advance returns what is due: a heartbeat, evictions.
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
		// The own heartbeats are stored, and not seen: the watch is stale.
		r.rewatch = now
		due = append(due, rewatch{})
	}
	if r.next != nil || !r.leased(now) {
		return due
	}
	return append(due, r.evictions(now)...)
}

// evictions returns whom to evict.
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

// silent says whether a member is to be evicted. While the own lease had run
// out, nobody else may have been able to renew theirs: that does not count.
func (r *roster) silent(s *sighting, now time.Duration) bool {
	since := max(s.at, r.renewed)
	return (s.isCut && now-s.cut >= cutGrace) || (s.own >= ownBeatsMin && now-since >= silenceMax(r.lease))
}

// live says whether a membership is one of those seen now.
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

// candidates returns the names of those that partitions may be given to. Who
// evaluates rules in another way is none: it could not go on with them.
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
