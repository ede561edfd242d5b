package partition

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Disagreement is a key whose snapshot and membership records disagree. Registers lists the records that say
// it is a member.
type Disagreement struct {
	Key       membership.UserKey
	Registers []RegisterKey
}

// Comparison finds the keys whose snapshots disagree with their membership records. The caller passes all
// records of a partition, then all snapshots. It keeps only open records, those that end with an entry: each
// key once, and 8 bytes per membership.
type Comparison struct {
	open      keyindex.Map  // the first of each key's links
	links     []openLink    // the first is unused, so that 0 ends a list
	audiences []RegisterKey // without Key; the first is unused
	numbers   map[RegisterKey]uint32
	found     []Disagreement
}

// openLink is a node in the list of a key's open records.
type openLink struct {
	audience uint32 // index in Comparison.audiences; 0 once the record is no longer open
	next     uint32 // index in Comparison.links
}

// NewComparison returns an empty comparison.
func NewComparison() *Comparison {
	return &Comparison{links: make([]openLink, 1), audiences: make([]RegisterKey, 1), numbers: make(map[RegisterKey]uint32)}
}

// Register notes the kind of a membership record's last message. A later call for the same record replaces
// it.
func (c *Comparison) Register(r RegisterKey, last membership.TransitionKind) {
	key, audience := string(r.Key), c.number(r)
	first, _ := c.open.Get(key)
	i := uint32(first)
	for i != 0 && c.links[i].audience != audience {
		i = c.links[i].next
	}
	switch {
	case last == membership.Entered && i == 0:
		c.open.Set(key, int64(len(c.links)))
		c.links = append(c.links, openLink{audience: audience, next: uint32(first)})
	case last != membership.Entered && i != 0:
		c.links[i].audience = 0
	}
}

// number returns the index of the record's audience, which it adds if necessary.
func (c *Comparison) number(r RegisterKey) uint32 {
	r.Key = ""
	n, ok := c.numbers[r]
	if !ok {
		n = uint32(len(c.audiences))
		c.numbers[r], c.audiences = n, append(c.audiences, r)
	}
	return n
}

// registers returns a key's open records in the order in which they were added.
func (c *Comparison) registers(key membership.UserKey, first int64) (open []RegisterKey) {
	for i := first; i != 0; i = int64(c.links[i].next) {
		if n := c.links[i].audience; n != 0 {
			open = append(open, RegisterKey{Audience: c.audiences[n].Audience, Key: key, Shadow: c.audiences[n].Shadow})
		}
	}
	slices.Reverse(open)
	return open
}

// Snapshot compares a key's stored snapshot, which may be truncated before the state. An undecodable one
// disagrees.
func (c *Comparison) Snapshot(key membership.UserKey, data []byte) {
	in := rules.NewSnapshotReader(data)
	s := readUpToState(in, len(data))
	first, _ := c.open.Delete(string(key))
	open := c.registers(key, first)
	entered := slices.DeleteFunc(s.Registers, func(r Register) bool { return r.Kind != membership.Entered })
	notOpen := func(r Register) bool {
		return !slices.Contains(open, RegisterKey{Audience: r.Audience, Key: key, Shadow: r.Shadow})
	}
	if in.Err() != nil || len(entered) != len(open) || slices.ContainsFunc(entered, notOpen) {
		c.found = append(c.found, Disagreement{Key: key, Registers: open})
	}
}

// Found returns the keys that disagree, those without a snapshot among them, in
// the order of keys.
func (c *Comparison) Found() []Disagreement {
	for key, first := range c.open.From("") {
		if open := c.registers(membership.UserKey(key), first); len(open) > 0 {
			c.found = append(c.found, Disagreement{Key: membership.UserKey(key), Registers: open})
		}
	}
	c.open, c.links = keyindex.Map{}, c.links[:1]
	slices.SortFunc(c.found, func(a, b Disagreement) int { return cmp.Compare(a.Key, b.Key) })
	return c.found
}
