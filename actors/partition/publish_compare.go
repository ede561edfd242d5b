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
// key once, 12 bytes per membership, and any details.
type Comparison struct {
	open      keyindex.Map  // the first of each key's links
	links     []openLink    // the first is unused, so that 0 ends a list
	audiences []RegisterKey // without Key; the first is unused
	numbers   map[RegisterKey]uint32
	found     []Disagreement

	details []string // by link, up to the last that has any
	missing []MissingDetails
}

// openLink is a node in the list of a key's open records.
type openLink struct {
	audience uint32 // index in Comparison.audiences; 0 once the record is no longer open
	next     uint32 // index in Comparison.links
	sequence uint32 // the low bits of the entry's; 0 if unknown
}

// NewComparison returns an empty comparison.
func NewComparison() *Comparison {
	return &Comparison{links: make([]openLink, 1), audiences: make([]RegisterKey, 1), numbers: make(map[RegisterKey]uint32)}
}

// Register notes the kind of a membership record's last message. A later call for the same record replaces
// it.
func (c *Comparison) Register(r RegisterKey, last membership.TransitionKind) {
	c.Message(r, Register{Kind: last})
}

// Message is [Comparison.Register] that also notes the message's sequence and details.
func (c *Comparison) Message(r RegisterKey, last Register) {
	key, audience := string(r.Key), c.number(r)
	first, _ := c.open.Get(key)
	i := c.find(first, audience)
	if last.Kind != membership.Entered {
		c.links[i].audience = 0
		c.setDetails(i, "")
		return
	}
	if i == 0 {
		i = len(c.links)
		c.open.Set(key, int64(i))
		c.links = append(c.links, openLink{audience: audience, next: uint32(first)})
	}
	c.links[i].sequence = uint32(last.Sequence)
	c.setDetails(i, last.Details)
}

// find returns the link of an audience in the list that begins at first, or 0.
func (c *Comparison) find(first int64, audience uint32) int {
	i := int(first)
	for i != 0 && c.links[i].audience != audience {
		i = int(c.links[i].next)
	}
	return i
}

func (c *Comparison) setDetails(link int, details string) {
	for details != "" && len(c.details) <= link {
		c.details = append(c.details, "")
	}
	if link < len(c.details) {
		c.details[link] = details
	}
}

// linkOf returns the link of the entry that a snapshot's record names, or 0 if the stream ends with no such entry.
func (c *Comparison) linkOf(first int64, r *Register) int {
	i := c.find(first, c.number(RegisterKey{Audience: r.Audience, Shadow: r.Shadow}))
	stored, named := c.links[i].sequence, uint32(r.Sequence)
	if stored != 0 && stored != named {
		return 0
	}
	return i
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
	decoded := in.Err() == nil
	if len(c.details) > 0 {
		in.Binary() // the state
		readAfterState(in, &s)
	}
	first, _ := c.open.Delete(string(key))
	open := c.registers(key, first)
	entered := slices.DeleteFunc(s.Registers, func(r Register) bool { return r.Kind != membership.Entered })
	notOpen := func(r Register) bool { return c.linkOf(first, &r) == 0 }
	if !decoded || len(entered) != len(open) || slices.ContainsFunc(entered, notOpen) {
		c.found = append(c.found, Disagreement{Key: key, Registers: open})
	} else if len(c.details) > 0 {
		c.noteMissing(key, first, entered)
	}
}

// noteMissing collects the details that a snapshot's entries lack.
func (c *Comparison) noteMissing(key membership.UserKey, first int64, entered []Register) {
	w := rules.NewSnapshotWriter(nil)
	for _, r := range entered {
		if i := c.linkOf(first, &r); r.Details == "" && i < len(c.details) && c.details[i] != "" {
			w.Uint(r.Sequence)
			w.Text(c.details[i])
		}
	}
	if len(w.Bytes()) > 0 {
		c.missing = append(c.missing, MissingDetails{key: key, packed: slices.Clone(w.Bytes())})
	}
}

// Missing returns the details that the agreeing snapshots lack, in the order of those. The records of the others are
// read anyway.
func (c *Comparison) Missing() []MissingDetails { return c.missing }

// Found returns the keys that disagree, those without a snapshot among them, in
// the order of keys.
func (c *Comparison) Found() []Disagreement {
	for key, first := range c.open.From("") {
		if open := c.registers(membership.UserKey(key), first); len(open) > 0 {
			c.found = append(c.found, Disagreement{Key: membership.UserKey(key), Registers: open})
		}
	}
	c.open, c.links = keyindex.Map{}, make([]openLink, 1)
	c.details = nil
	slices.SortFunc(c.found, func(a, b Disagreement) int { return cmp.Compare(a.Key, b.Key) })
	return c.found
}
