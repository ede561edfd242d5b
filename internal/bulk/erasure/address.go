package erasure

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/known"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

// Owners are the users of some addresses.
type Owners struct {
	// Keys are the users to erase: those to whom a server gave one of the addresses.
	Keys []membership.UserKey `json:"-"`
	// Entities are those that a server created for a guest with one of the addresses.
	Entities []membership.UserKey `json:"-"`

	Unmatched  []string             `json:"unmatched,omitempty" doc:"The addresses that no user has."`
	Spared     []membership.UserKey `json:"spared,omitempty" doc:"Users who were not erased, because their address came through a public key and may be another person's. Check them, and erase them by key."`
	MoreSpared bool                 `json:"moreSpared,omitempty" doc:"There are more of them than are listed."`
}

// FindOwners looks up e-mail addresses and phone numbers for an erasure. It refuses an address that several
// users have, unless shared is set. Its errors name no address.
func FindOwners(ctx context.Context, nc *nats.Conn, addresses []membership.UserKey, shared bool) (*Owners, error) {
	texts := make([]string, len(addresses))
	for i := range addresses {
		texts[i] = string(addresses[i])
	}
	results, err := known.ByAddress(ctx, nc, texts, true)
	if err != nil {
		return nil, err
	}
	o := new(Owners)
	for i := range results {
		r := &results[i]
		trusted, untrusted := r.Keys()
		switch {
		case r.Problem != "":
			return nil, control.Refusef(control.CodeInvalid, "address %d: %s; nobody was erased", i+1, r.Problem)
		case r.More:
			return nil, control.Refusef(control.CodeLimit, "address %d: more than %d users have it, so erase them by key; nobody was erased", i+1, node.MatchesMax)
		case r.MoreEntities:
			return nil, control.Refusef(control.CodeLimit, "address %d: more than %d entities have it, so erase by key; nobody was erased", i+1, node.EntityMatchesMax)
		case len(trusted) > 1 && !shared:
			return nil, control.Refusef(control.CodeConflict, "address %d: the users %q have it; erase one by key, or all with --shared (over HTTP, shared); nobody was erased", i+1, trusted)
		case len(r.Users)+len(r.Entities) == 0 && !r.MoreUntrusted:
			o.Unmatched = append(o.Unmatched, texts[i])
		}
		o.Keys = append(o.Keys, trusted...)
		o.Spared = append(o.Spared, untrusted...)
		o.MoreSpared = o.MoreSpared || r.MoreUntrusted
		for _, m := range r.Entities {
			if m.Trusted {
				o.Entities = append(o.Entities, m.Key)
			} else {
				o.Spared = append(o.Spared, m.Key)
			}
		}
	}
	o.Entities = slices.Compact(slices.Sorted(slices.Values(o.Entities)))
	o.Keys, o.Spared = slices.Compact(slices.Sorted(slices.Values(o.Keys))), slices.Compact(slices.Sorted(slices.Values(o.Spared)))
	return o, nil
}

// Unspare records that a key and its entities were erased. Each may have been spared for one address, and yet have
// another, or belong to a user who has.
func (o *Owners) Unspare(r *Result) {
	o.Spared = slices.DeleteFunc(o.Spared, func(key membership.UserKey) bool { return key == r.Key || slices.Contains(r.Entities, key) })
}
