package actors

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Member is a member of an audience, with the time of their entry.
type Member struct {
	Key   membership.UserKey `json:"key"`
	Since int64              `json:"since"` // Unix milliseconds
}

// AudienceCounts holds an audience's counters, which can be summed over partitions.
type AudienceCounts struct {
	Members int    `json:"members"`
	Entered uint64 `json:"entered"` // since the node started
	Exited  uint64 `json:"exited"`
	Timed   uint64 `json:"timed"` // exits caused by time alone
}

// Add adds the counts of another partition or node.
func (c *AudienceCounts) Add(d AudienceCounts) {
	c.Members += d.Members
	c.Entered += d.Entered
	c.Exited += d.Exited
	c.Timed += d.Timed
}

// memberIndex is one partition's in-memory index of audience members, updated by its machine. Any goroutine may
// read it without waiting for the partition actor.
type memberIndex struct {
	mu         sync.RWMutex
	complete   bool           // the index has finished loading
	set        *rules.RuleSet // the active rule set, or nil
	audiences  map[indexedKey]*indexedAudience
	snapshotMu sync.Mutex // serializes snapshots, which are taken under the read lock
	// inFlight has the transitions that were published, until the machine reports their records' next move.
	inFlight map[partition.RegisterKey]sentTransition
}

// sentTransition is a transition that subscribers may have, although its owner has no acknowledgement.
type sentTransition struct {
	position membership.Position
	since    int64 // 0 for an exit that ends the membership
}

// indexedKey names an audience's members. Only callers that ask for shadows see those of a shadow audience.
type indexedKey struct {
	audience membership.AudienceKey
	shadow   bool
}

// indexedAudience holds an audience's members, and its counts of entries and exits.
type indexedAudience struct {
	members members
	counts  AudienceCounts
}

// members maps each member's key to the time of their entry, in Unix milliseconds.
type members = keyindex.Map

// reset drops the members, and keeps the counts of entries and exits.
func (r *memberIndex) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.complete, r.set = false, nil
	r.inFlight = make(map[partition.RegisterKey]sentTransition)
	if r.audiences == nil {
		r.audiences = make(map[indexedKey]*indexedAudience)
	}
	for _, a := range r.audiences {
		a.members, a.counts.Members = members{}, 0
	}
}

func (r *memberIndex) setRules(complete bool, set *rules.RuleSet) {
	r.mu.RLock()
	same := r.complete == complete && r.set == set
	r.mu.RUnlock()
	if same {
		return
	}
	r.mu.Lock()
	r.complete, r.set = complete, set
	r.mu.Unlock()
}

// publish must be called before the transition is sent.
func (r *memberIndex) publish(p partition.Publish) {
	sent := sentTransition{position: p.Transition.Position}
	if p.Transition.Kind == membership.Entered || p.Transition.Cause == membership.CauseChanged {
		sent.since = sent.position.At
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inFlight[p.Register] = sent
}

// unacknowledged returns a record's transition that is in flight, if there is one.
func (r *memberIndex) unacknowledged(record partition.RegisterKey) (sentTransition, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	sent, ok := r.inFlight[record]
	return sent, ok
}

func (r *memberIndex) move(m partition.Move) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.inFlight, partition.RegisterKey{Audience: m.Audience, Key: m.Key, Shadow: m.Shadow})
	key := indexedKey{m.Audience, m.Shadow}
	a := r.audiences[key]
	if a == nil {
		a = new(indexedAudience)
		r.audiences[key] = a
	}
	if m.Member || m.Reenters {
		a.members.Set(string(m.Key), m.Since)
	} else {
		a.members.Delete(string(m.Key))
	}
	a.counts.Members = a.members.Len()
	switch {
	case !m.Stored:
	case m.Member:
		a.counts.Entered++
	case m.ByTime:
		a.counts.Timed++
		fallthrough
	default:
		a.counts.Exited++
	}
}

// emptied reports whether a revision is active, and only its active audiences have members.
func (r *memberIndex) emptied(revision uint64) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.complete || r.set == nil || r.set.Revision() != revision {
		return false
	}
	for key, a := range r.audiences {
		if !r.set.IsActive(key.audience) && !key.shadow && a.members.Len() > 0 {
			return false
		}
	}
	return true
}

// membersOf returns an audience's members. A shadow audience has none unless shadows is set.
func (r *memberIndex) membersOf(audience membership.AudienceKey, shadows bool) *members {
	if a := r.audiences[indexedKey{audience, true}]; shadows && a != nil && a.members.Len() > 0 {
		return &a.members
	}
	if a := r.audiences[indexedKey{audience, false}]; a != nil {
		return &a.members
	}
	return new(members)
}

// snapshot returns a snapshot of an audience's members, which stays valid after the lock is released.
func (r *memberIndex) snapshot(audience membership.AudienceKey, shadows bool) *members {
	r.snapshotMu.Lock()
	defer r.snapshotMu.Unlock()
	return r.membersOf(audience, shadows).Snapshot()
}

// keys returns the members of an audience that is no shadow, sorted.
func (r *memberIndex) keys(audience membership.AudienceKey) (keys []membership.UserKey) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for key := range r.membersOf(audience, false).From("") {
		keys = append(keys, membership.UserKey(key))
	}
	return keys
}

// intersectionSize returns how many keys are in both sets.
func intersectionSize(a, b *members) (n int) {
	if a.Len() > b.Len() {
		a, b = b, a
	}
	for key := range a.From("") {
		if _, both := b.Get(key); both {
			n++
		}
	}
	return n
}

// lockMembers returns a partition's member index, locked for reading; the caller must unlock it. It fails
// unless this node serves the partition, the index is loaded and all the audiences exist.
func (n *Node) lockMembers(p int, audiences ...membership.AudienceKey) (*memberIndex, error) {
	switch {
	case !n.stats[p].is(serving) && !n.stats[p].is(draining):
		return nil, ErrUnavailable
	case !n.config.Cluster.Leased(): // another node may own it by now
		return nil, fmt.Errorf("%w: the lease has expired", ErrUnavailable)
	}
	r := &n.stats[p].members
	r.mu.RLock()
	if !r.complete || r.set == nil {
		r.mu.RUnlock()
		return nil, fmt.Errorf("%w: its member index is still loading", ErrUnavailable)
	}
	for _, a := range audiences {
		if _, ok := r.set.Definition(a); !ok {
			r.mu.RUnlock()
			return nil, fmt.Errorf("%w: %q", ErrAudience, a)
		}
	}
	return r, nil
}

// Member returns when a user entered an audience, in Unix milliseconds, or 0 for a non-member. The errors are
// those of [Node.Explain].
func (n *Node) Member(audience membership.AudienceKey, key membership.UserKey) (since int64, err error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return 0, err
	}
	r, err := n.lockMembers(subject.Partition(token, len(n.stats)), audience)
	if err != nil {
		return 0, err
	}
	defer r.mu.RUnlock()
	since, _ = r.membersOf(audience, false).Get(string(key))
	return since, nil
}

// Whom selects the members that [Node.Page] lists.
type Whom struct {
	Audience membership.AudienceKey
	Except   membership.AudienceKey // excludes the members of this audience; optional
	Shadows  bool                   // includes shadow audiences
}

// Page returns the number of selected members in the given partitions, and up to limit of them whose keys
// sort after the given key, in order.
func (n *Node) Page(partitions []int, whom Whom, after membership.UserKey, limit int) (count int, page []Member, err error) {
	audiences := []membership.AudienceKey{whom.Audience, whom.Except}
	if whom.Except == "" {
		audiences = audiences[:1]
	}
	for _, p := range partitions {
		r, err := n.lockMembers(p, audiences...)
		if err != nil {
			return 0, nil, err
		}
		in, others := r.snapshot(whom.Audience, whom.Shadows), r.snapshot(whom.Except, whom.Shadows)
		r.mu.RUnlock()
		count += in.Len() - intersectionSize(in, others)
		page = mergePage(page, in, others, after, limit)
	}
	return count, page, nil
}

// Attendance returns the counts of each audience that has had members on this node: its current members, and
// its entries and exits since the node started. A deleted audience is omitted once its members have exited.
func (n *Node) Attendance() map[membership.AudienceKey]AudienceCounts {
	counts := make(map[membership.AudienceKey]AudienceCounts)
	var newest *rules.RuleSet
	for p := range n.stats {
		r := &n.stats[p].members
		r.mu.RLock()
		if r.set != nil && (newest == nil || r.set.Revision() > newest.Revision()) {
			newest = r.set
		}
		for key, a := range r.audiences {
			if c := counts[key.audience]; !key.shadow && a.counts != (AudienceCounts{}) {
				c.Add(a.counts)
				counts[key.audience] = c
			}
		}
		r.mu.RUnlock()
	}
	maps.DeleteFunc(counts, func(a membership.AudienceKey, c AudienceCounts) bool {
		if newest == nil {
			return c.Members == 0
		}
		_, defined := newest.Definition(a)
		return !defined && c.Members == 0
	})
	return counts
}

// mergePage adds the members of in that sort after a key and are not in others to a sorted page. It stops at
// the first member that cannot fit.
func mergePage(page []Member, in, others *members, after membership.UserKey, limit int) []Member {
	full, added := len(page) == limit, 0
	for name, since := range in.From(string(after)) {
		key := membership.UserKey(name)
		if added == limit {
			break
		}
		if full && key > page[limit-1].Key {
			break
		}
		if _, both := others.Get(name); !both && key != after {
			page = append(page, Member{key, since})
			added++
		}
	}
	slices.SortFunc(page, func(a, b Member) int { return cmp.Compare(a.Key, b.Key) })
	return page[:min(len(page), limit)]
}

// Rules returns the rule set of a revision if it is active in a partition of this node, and else nil.
func (n *Node) Rules(revision uint64) *rules.RuleSet {
	for p := range n.stats {
		r := &n.stats[p].members
		r.mu.RLock()
		set := r.set
		r.mu.RUnlock()
		if set != nil && set.Revision() == revision {
			return set
		}
	}
	return nil
}

// Counts returns the counts of each active audience, summed over the given partitions. Shadow audiences count
// only if shadows is set.
func (n *Node) Counts(partitions []int, shadows bool) (map[membership.AudienceKey]AudienceCounts, error) {
	counts := make(map[membership.AudienceKey]AudienceCounts)
	for _, p := range partitions {
		r, err := n.lockMembers(p)
		if err != nil {
			return nil, err
		}
		for _, name := range r.set.Audiences() {
			c := counts[name]
			if a := r.audiences[indexedKey{name, false}]; a != nil {
				c.Add(a.counts)
			}
			if a := r.audiences[indexedKey{name, true}]; a != nil && shadows {
				c.Add(a.counts)
			}
			counts[name] = c
		}
		r.mu.RUnlock()
	}
	return counts, nil
}
