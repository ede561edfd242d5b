package actors

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

// ErrIndexing is returned while a partition builds its address index. The query can be retried.
var ErrIndexing = errors.New("the address index is still being built")

// IndexAddresses names the traits by whose e-mail addresses and phone numbers users can be found. After a
// change, each partition builds a new index in the background. Calls must not be concurrent.
func (n *Node) IndexAddresses(traits []string) {
	switch current := n.addressTraits.Load(); {
	case len(traits) == 0:
		n.addressTraits.Store(nil)
	case current == nil || !slices.Equal(*current, traits):
		traits = slices.Clone(traits)
		n.addressTraits.Store(&traits)
	}
}

// readAddressIndex responds with a snapshot of the address index.
func (a *partitionActor) readAddressIndex(ctx actor.Context) {
	a.followAddressTraits(ctx)
	var hashes []*keyindex.Map
	if x := a.shared.addresses; x != nil && !a.stopped && a.machine.HasRead(0) {
		hashes = x.snapshot()
	}
	ctx.Respond(hashes)
}

// Candidate is a user who may have an address.
type Candidate struct {
	Key membership.UserKey `json:"key"`
	// Address is an index into the searched addresses, or -1 if the user may have any.
	Address int  `json:"address"`
	Trusted bool `json:"trusted"`          // see [Address.Trusted]
	Entity  bool `json:"entity,omitempty"` // see [Address.Entity]
}

// EntitiesPerUser is how many times more entities than users a search for one address returns.
const EntitiesPerUser = 10

// Candidates returns the users of a partition who may have one of some distinct, normalized addresses: for
// each address and trait, at most limit trusted and limit untrusted ones, and [EntitiesPerUser] times as many
// entities. [Node.Addresses] tells whether they do. The errors are [ErrIndexing] and those of [Node.Inspect].
func (n *Node) Candidates(ctx context.Context, number int, addresses []string, limit int) ([]Candidate, error) {
	index, err := responseAs[[]*keyindex.Map](n.request(ctx, n.supervisor, &partitionQuery{number, (*partitionActor).readAddressIndex}))
	if err != nil {
		return nil, err
	}
	if index == nil {
		return nil, ErrIndexing
	}
	var filter [1 << 16 / 8]byte // a bit for the low 16 bits of each hash, which is much faster than the map
	wanted := make(map[uint32][]int, len(addresses))
	for i, normal := range addresses {
		h := addressHash(normal)
		wanted[h] = append(wanted[h], i)
		filter[h&0xffff/8] |= 1 << (h % 8)
	}
	has := func(h uint32) bool { return h != 0 && filter[h&0xffff/8]&(1<<(h%8)) != 0 && wanted[h] != nil }
	var found []Candidate
	for at, hashes := range index {
		counts := make(map[Candidate]int)
		entity := ofEntities(at, len(index))
		limit := limit
		if entity {
			limit *= EntitiesPerUser
		}
		for key, e := range hashes.Where(func(e addressEntry) bool { return e == unreadEntry || has(uint32(e>>32)) || has(uint32(e)) }) {
			if e == unreadEntry {
				found = append(found, Candidate{Key: membership.UserKey(key), Address: -1})
			}
			for half, h := range [...]uint32{uint32(e >> 32), uint32(e)} {
				for _, i := range wanted[h] {
					c := Candidate{Address: i, Trusted: half == 0, Entity: entity}
					counts[c]++
					if counts[c] <= limit {
						c.Key = membership.UserKey(key)
						found = append(found, c)
					}
				}
			}
		}
	}
	return found, nil
}

// Address is a normalized e-mail address or phone number of a user.
type Address struct {
	Trait   string `json:"trait"`
	Address string `json:"address"`
	// Trusted says that a server set it. Any visitor can set the others with a public key.
	Trusted bool `json:"trusted"`
	// Entity says that the key is an entity, which has the address of the guest for whom it was created.
	Entity bool `json:"entity,omitempty"`
}

// Addresses returns the addresses that a user now has in some traits, or as their ID. The errors are those of [Node.Inspect].
func (n *Node) Addresses(ctx context.Context, key membership.UserKey, traits []string) ([]Address, error) {
	now := n.config.Now().UnixMilli()
	q := &userQuery{key: key, background: true, read: func(a *userActor, _ *inspectUser) any { return a.addresses(traits, now) }}
	found, err := responseAs[[]Address](n.queryUser(ctx, q))
	if err != nil {
		return nil, fmt.Errorf("read a user's addresses: %w", err) // without the key, which may be one
	}
	return found, nil
}

func (a *userActor) addresses(paths []string, now int64) (found []Address) {
	traits := a.state.HeldTraits(now)
	// Nothing else reports a purged snapshot. An expired state stays indexed, since a backlog may still renew it.
	a.indexAddresses()
	own, entity := traits.User, a.state.Entity() != nil
	if entity {
		own = traits.Contact
	}
	for _, path := range paths {
		trusted, untrusted := addressesAt(path, own, traits.Aside)
		if trusted != "" {
			found = append(found, Address{Trait: path, Address: trusted, Trusted: true, Entity: entity})
		}
		for _, other := range untrusted {
			found = append(found, Address{Trait: path, Address: other, Entity: entity})
		}
	}
	if id := a.idAddress(); id != "" {
		found = append(found, Address{Trait: "userId", Address: id}) // nothing records whether a server chose the ID
	}
	return found
}
