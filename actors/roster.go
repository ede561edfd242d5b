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

// Member is a key that is in an audience.
type Member struct {
	Key   membership.UserKey `json:"key"`
	Since int64              `json:"since"` // Unix milliseconds
}

// AudienceCounts is what can be added up over partitions.
type AudienceCounts struct {
	Members int    `json:"members"`
	Entered uint64 `json:"entered"` // since the node started
	Exited  uint64 `json:"exited"`
	Timed   uint64 `json:"timed"` // of those who exited: by time alone
}

// Add adds what another partition, or another node, counted.
func (c *AudienceCounts) Add(d AudienceCounts) {
	c.Members += d.Members
	c.Entered += d.Entered
	c.Exited += d.Exited
	c.Timed += d.Timed
}

// roster is who is in which audience, of one partition, as its machine tells.
// Anybody may ask it, without waiting for the partition's actor.
type roster struct {
	mu       sync.RWMutex
	complete bool           // all members are known
	set      *rules.RuleSet // in force; nil before there is one
	told     attendance
	shadows  attendance // apart, as nobody hears of it who does not ask for shadows
	copying  sync.Mutex // of those who read
}

// attendance is who is in which audience, and how many came and went.
type attendance struct {
	members map[membership.AudienceKey]*members
	moves   map[membership.AudienceKey]AudienceCounts // Members is not used
}

// members are keys, each with the instant at which it entered, in Unix milliseconds.
type members = keyindex.Map

func (a *attendance) reset() {
	a.members = make(map[membership.AudienceKey]*members)
	if a.moves == nil {
		a.moves = make(map[membership.AudienceKey]AudienceCounts)
	}
}

func (a *attendance) counts(of membership.AudienceKey) AudienceCounts {
	c := a.moves[of]
	if in := a.members[of]; in != nil {
		c.Members = in.Len()
	}
	return c
}

func (r *roster) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.complete, r.set = false, nil
	r.told.reset()
	r.shadows.reset()
}

func (r *roster) tell(complete bool, set *rules.RuleSet) {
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

func (r *roster) move(m partition.Move) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := &r.told
	if m.Shadow {
		a = &r.shadows
	}
	in := a.members[m.Audience]
	switch {
	case m.Member && in == nil:
		in = new(members)
		a.members[m.Audience] = in
		fallthrough
	case m.Member:
		in.Set(string(m.Key), m.Since)
	case in != nil:
		if in.Delete(string(m.Key)); in.Len() == 0 {
			delete(a.members, m.Audience)
		}
	}
	if !m.Stored {
		return
	}
	c := a.moves[m.Audience]
	switch {
	case m.Member:
		c.Entered++
	case m.ByTime:
		c.Timed++
		fallthrough
	default:
		c.Exited++
	}
	a.moves[m.Audience] = c
}

// in returns who is in an audience. If it is a shadow those are only known with shadows.
func (r *roster) in(audience membership.AudienceKey, shadows bool) *members {
	if in := r.shadows.members[audience]; in != nil && shadows {
		return in
	}
	if in := r.told.members[audience]; in != nil {
		return in
	}
	return new(members)
}

// copied is in for who takes longer: people come and go meanwhile.
func (r *roster) copied(audience membership.AudienceKey, shadows bool) *members {
	r.copying.Lock()
	defer r.copying.Unlock()
	return r.in(audience, shadows).Snapshot()
}

// common returns how many keys are in both sets.
func common(a, b *members) (n int) {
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

// roster locks the roster of a partition for reading, if this node serves the
// partition and all is known. An audience that nobody can be in is an error.
func (n *Node) roster(p int, audiences ...membership.AudienceKey) (*roster, error) {
	switch {
	case !n.gauges[p].is(serving) && !n.gauges[p].is(draining):
		return nil, ErrUnavailable
	case !n.config.Cluster.Leased(): // it may be another's by now
		return nil, fmt.Errorf("%w: the lease has expired", ErrUnavailable)
	}
	r := &n.gauges[p].roster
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

// Member tells since when a key is in an audience, in Unix
// milliseconds, and 0 if it is not. The errors are those of [Node.Explain].
func (n *Node) Member(audience membership.AudienceKey, key membership.UserKey) (since int64, err error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return 0, err
	}
	r, err := n.roster(subject.Partition(token, len(n.gauges)), audience)
	if err != nil {
		return 0, err
	}
	defer r.mu.RUnlock()
	since, _ = r.in(audience, false).Get(string(key))
	return since, nil
}

// Whom says which keys are asked for.
type Whom struct {
	Audience membership.AudienceKey
	Except   membership.AudienceKey // and who is not in this one; "" if that does not matter
	Shadows  bool                   // also who is in an audience that is a shadow
}

// Page returns, of the partitions given, how many keys there are, and the first of
// them after a key, in order, at most so many.
func (n *Node) Page(partitions []int, whom Whom, after membership.UserKey, most int) (count int, page []Member, err error) {
	audiences := []membership.AudienceKey{whom.Audience, whom.Except}
	if whom.Except == "" {
		audiences = audiences[:1]
	}
	for _, p := range partitions {
		r, err := n.roster(p, audiences...)
		if err != nil {
			return 0, nil, err
		}
		in, others := r.copied(whom.Audience, whom.Shadows), r.copied(whom.Except, whom.Shadows)
		r.mu.RUnlock()
		count += in.Len() - common(in, others)
		page = merge(page, in, others, after, most)
	}
	return count, page, nil
}

// Attendance is how many are in each audience that somebody has been in, as far
// as this node knows, and how many went in and out here since it started. A deleted
// audience is left out once its members have exited.
func (n *Node) Attendance() map[membership.AudienceKey]AudienceCounts {
	counts := make(map[membership.AudienceKey]AudienceCounts)
	var newest *rules.RuleSet
	for p := range n.gauges {
		r := &n.gauges[p].roster
		r.mu.RLock()
		if r.set != nil && (newest == nil || r.set.Revision() > newest.Revision()) {
			newest = r.set
		}
		for a, moves := range r.told.moves {
			c := counts[a]
			c.Add(moves)
			counts[a] = c
		}
		for a, in := range r.told.members {
			c := counts[a]
			c.Members += in.Len()
			counts[a] = c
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

// merge adds members after a key to a page, which stays in order, unless they are among others.
// Those that the page has no room for are not looked at.
func merge(page []Member, in, others *members, after membership.UserKey, most int) []Member {
	full, added := len(page) == most, 0
	for name, since := range in.From(string(after)) {
		key := membership.UserKey(name)
		if added == most || full && key > page[most-1].Key {
			break
		}
		if _, both := others.Get(name); !both && key != after {
			page = append(page, Member{key, since})
			added++
		}
	}
	slices.SortFunc(page, func(a, b Member) int { return cmp.Compare(a.Key, b.Key) })
	return page[:min(len(page), most)]
}

// Rules returns the rule set in force in a partition of this node, by its revision; nil if
// none has it.
func (n *Node) Rules(revision uint64) *rules.RuleSet {
	for p := range n.gauges {
		r := &n.gauges[p].roster
		r.mu.RLock()
		set := r.set
		r.mu.RUnlock()
		if set != nil && set.Revision() == revision {
			return set
		}
	}
	return nil
}

// Counts returns, of the partitions given, how many are in each audience of the
// rule set in force, and how many went in and out; with shadows also of those.
func (n *Node) Counts(partitions []int, shadows bool) (map[membership.AudienceKey]AudienceCounts, error) {
	counts := make(map[membership.AudienceKey]AudienceCounts)
	for _, p := range partitions {
		r, err := n.roster(p)
		if err != nil {
			return nil, err
		}
		for _, a := range r.set.Audiences() {
			c := counts[a]
			c.Add(r.told.counts(a))
			if shadows {
				c.Add(r.shadows.counts(a))
			}
			counts[a] = c
		}
		r.mu.RUnlock()
	}
	return counts, nil
}
