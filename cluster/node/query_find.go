package node

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/membership"
)

// An operator who knows only a person's e-mail address or phone number needs that person's keys, for example to erase
// them. `usher find` asks this query.
//
// A search by address asks every owner for the candidates in its partitions' indexes, and then checks each
// candidate's state. No error or log line has an address.

const (
	findSubject = subject.AdminPrefix + "find"
	// ErrorNotIndexed is the [ErrorCode] of a search in an installation that indexes no trait.
	ErrorNotIndexed = "not_indexed"

	findBatchMax = 500 // addresses in a request
	// MatchesMax bounds the trusted users that a search returns for one spelling of an address, and separately the others.
	MatchesMax = 20
	// EntityMatchesMax is the same for entities.
	EntityMatchesMax = MatchesMax * actors.EntitiesPerUser
	checksMax        = 32 // concurrent checks of candidates
	findTimeout      = time.Minute
	// addressIndexPoll is how often a node reads which traits are indexed. A search also does.
	addressIndexPoll = 5 * time.Second
	// indexWait is how long a search waits for an index. It is below queryTimeout.
	indexWait = 500 * time.Millisecond
)

type findRequest struct {
	Addresses  []string `json:"addresses" minItems:"1" maxItems:"500" nullable:"false" doc:"E-mail addresses or phone numbers."`
	Consistent bool     `json:"consistent,omitempty" doc:"Respond with 503 until every message that is already in the logs has been processed."`
}

type findResponse struct {
	Results []AddressResult `json:"results" nullable:"false" doc:"One for each address, in the request's order."`
}

// AddressResult lists the users who have an address.
type AddressResult struct {
	Users         []AddressMatch `json:"users" nullable:"false" doc:"Trusted ones first."`
	More          bool           `json:"more,omitempty" doc:"Only 20 of the trusted users are listed."`
	MoreUntrusted bool           `json:"moreUntrusted,omitempty" doc:"Only 20 of the other users are listed."`
	Problem       string         `json:"problem,omitempty" doc:"Why the text was not searched for."`
	Entities      []AddressMatch `json:"entities,omitempty" doc:"The orders and other owned entities that a server created for a guest with the address."`
	MoreEntities  bool           `json:"moreEntities,omitempty" doc:"Only 200 of the entities are listed."`
}

// AddressMatch is a user who has an address.
type AddressMatch struct {
	Key     membership.UserKey `json:"key"`
	Trait   string             `json:"trait"`
	Trusted bool               `json:"trusted" doc:"A server or a sync set the address. Otherwise it came through a public key, so it may be another person's."`
}

// Keys returns the keys of the trusted users, and those of the others.
func (r *AddressResult) Keys() (trusted, untrusted []membership.UserKey) {
	for _, m := range r.Users {
		if m.Trusted {
			trusted = append(trusted, m.Key)
		} else {
			untrusted = append(untrusted, m.Key)
		}
	}
	return trusted, untrusted
}

// Find returns the users who have each of any number of e-mail addresses or phone numbers. If consistent is
// set, the result reflects every message that the logs had at the call. Find waits up to a minute for that,
// and for an index that is being built.
func Find(ctx context.Context, nc *nats.Conn, addresses []string, consistent bool) (results []AddressResult, err error) {
	for batch := range slices.Chunk(addresses, findBatchMax) {
		found, err := Ask[findResponse](ctx, nc, findSubject, findRequest{batch, consistent}, findTimeout)
		if err != nil {
			return nil, err
		}
		results = append(results, found.Results...)
	}
	return results, nil
}

func (s *services) findQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: findSubject, Scope: auth.Read, Summary: "Find users by e-mail address or phone number",
		Description: "Searches the traits of `/v1/address-index`; without any, the error is `not_indexed`. The status is 503 while the index is being built.",
	}, s.find)
}

// candidatesRequest asks an owner for the candidates in its partitions.
type candidatesRequest struct {
	Partitions []int    `json:"partitions"`
	Traits     []string `json:"traits"`
	Addresses  []string `json:"addresses"` // normalized and distinct
	Consistent bool     `json:"consistent"`
}

// addressSearch collects the result for one address of a request.
type addressSearch struct {
	*AddressResult
	extension string
}

// add lists a key once. Two extensions of one number belong to different people.
func (s addressSearch) add(match AddressMatch, entity bool, extension string) {
	list := &s.Users
	if entity {
		list = &s.Entities
	}
	same := extension == s.extension || extension == "" || s.extension == ""
	if same && !slices.ContainsFunc(*list, func(m AddressMatch) bool { return m.Key == match.Key }) {
		*list = append(*list, match)
	}
}

func (s *services) find(ctx context.Context, r *findRequest) (*findResponse, error) {
	traits, err := s.node.readAddressTraits(ctx)
	if err != nil {
		return nil, err
	}
	if len(traits) == 0 {
		return nil, api.Errorf(http.StatusUnprocessableEntity, ErrorNotIndexed,
			"no trait is indexed: name the traits that hold addresses on the console's Users page, or with `usher find --index email,phone`")
	}
	region, err := s.node.Control().PhoneRegion(ctx)
	if err != nil {
		return nil, unavailableError("cannot read the region of phone numbers: " + err.Error())
	}
	results := make([]AddressResult, len(r.Addresses))
	bySpelling := make(map[string][]addressSearch)
	for i, text := range r.Addresses {
		results[i].Users = []AddressMatch{}
		normal, err := address.Normalize(text)
		if err != nil {
			results[i].Problem = err.Error()
			continue
		}
		base, extension := address.CutExtension(normal)
		for _, spelling := range address.Spellings(base, region) {
			bySpelling[spelling] = append(bySpelling[spelling], addressSearch{&results[i], extension})
		}
	}
	request := candidatesRequest{Traits: traits, Addresses: slices.Sorted(maps.Keys(bySpelling)), Consistent: r.Consistent}
	parts, err := askOwners(ctx, s, func(ctx context.Context, m *memberTerm, id string, partitions []int) (*[]actors.Candidate, error) {
		own := request
		own.Partitions = partitions
		return askNode[[]actors.Candidate](ctx, s, m, id, "candidates", own, s.candidatesHandler(m))
	})
	if err != nil {
		return nil, err
	}
	if err := s.checkCandidates(ctx, selectCandidates(parts, request.Addresses, bySpelling), traits, bySpelling); err != nil {
		return nil, err
	}
	return &findResponse{results}, nil
}

// selectCandidates returns the distinct keys to check, and marks the results that have too many. Untrusted
// candidates are counted separately, so that visitors cannot displace a customer.
func selectCandidates(parts []*[]actors.Candidate, addresses []string, searches map[string][]addressSearch) (keys []membership.UserKey) {
	var all []actors.Candidate
	for _, part := range parts {
		all = append(all, *part...)
	}
	slices.SortFunc(all, func(a, b actors.Candidate) int { return cmp.Compare(a.Key, b.Key) })
	seen, counts := make(map[actors.Candidate]bool), make(map[actors.Candidate]int)
	for _, c := range all {
		if seen[c] {
			continue
		}
		kind, limit := actors.Candidate{Address: c.Address, Trusted: c.Trusted, Entity: c.Entity}, MatchesMax
		if c.Entity {
			limit = EntityMatchesMax
		}
		seen[c] = true
		counts[kind]++
		if c.Address < 0 || counts[kind] <= limit {
			keys = append(keys, c.Key)
			continue
		}
		for _, search := range searches[addresses[c.Address]] {
			switch {
			case c.Entity:
				search.MoreEntities = true
			case c.Trusted:
				search.More = true
			default:
				search.MoreUntrusted = true
			}
		}
	}
	return slices.Compact(keys)
}

// checkCandidates adds each user to the results of the addresses that their state has.
func (s *services) checkCandidates(ctx context.Context, keys []membership.UserKey, traits []string, searches map[string][]addressSearch) error {
	owned := make([][]actors.Address, len(keys))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(checksMax)
	for i, key := range keys {
		group.Go(func() error {
			found, err := call[[]actors.Address](ctx, s.routed(addressesRoute()), &addressesRequest{key, traits})
			if err == nil {
				owned[i] = *found
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, trusted := range [...]bool{true, false} {
		for i, key := range keys {
			for _, a := range owned[i] {
				base, extension := address.CutExtension(a.Address)
				for _, search := range searches[base] {
					if a.Trusted == trusted {
						search.add(AddressMatch{key, a.Trait, trusted}, a.Entity, extension)
					}
				}
			}
		}
	}
	return nil
}

type addressesRequest struct {
	Key    membership.UserKey `json:"key"`
	Traits []string           `json:"traits"`
}

func addressesRoute() ownerRoute {
	keyOf := func(r *addressesRequest) membership.UserKey { return r.Key }
	return keyRoute("addresses", keyOf, func(ctx context.Context, n *actors.Node, r *addressesRequest) (any, error) {
		return n.Addresses(ctx, r.Key, r.Traits)
	})
}

// candidatesHandler searches this node's partitions.
func (s *services) candidatesHandler(m *memberTerm) handler {
	return decoding(func(ctx context.Context, r *candidatesRequest) (any, error) {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		if err := s.node.indexAddresses(ctx, m, r.Traits); err != nil {
			return nil, err
		}
		found, err := parallel.Map(len(r.Partitions), len(r.Partitions), func(i int) ([]actors.Candidate, error) {
			return s.partitionCandidates(ctx, m.actors, r.Partitions[i], r)
		})
		return slices.Concat(found...), err
	})
}

func (s *services) partitionCandidates(ctx context.Context, n *actors.Node, p int, r *candidatesRequest) ([]actors.Candidate, error) {
	giveUp := time.Now().Add(indexWait)
	if r.Consistent {
		progress, err := s.awaitLogEnd(ctx, p, func(seq uint64) (actors.Progress, error) { return n.TransferProgress(ctx, p, seq) })
		if err != nil {
			return nil, err
		}
		if *progress != actors.CaughtUp {
			return nil, unavailableError("recent messages are still being processed: retry, and check `usher status`")
		}
	}
	for {
		found, err := n.Candidates(ctx, p, r.Addresses, MatchesMax+1)
		if !errors.Is(err, actors.ErrIndexing) {
			return found, err
		}
		if time.Now().After(giveUp) || retry.Sleep(ctx, retryDelay) != nil {
			return nil, unavailableError(err.Error() + ", as after a restart or a change of its traits: retry shortly")
		}
	}
}

// readAddressTraits reads which traits the installation indexes.
func (n *Node) readAddressTraits(ctx context.Context) ([]string, error) {
	index, err := n.Control().AddressIndex(ctx)
	if err != nil {
		return nil, unavailableError("cannot read which traits are indexed: " + err.Error())
	}
	return index.Traits, nil
}

// indexAddresses makes a term index the installation's traits. A search passes those that it has read, which
// saves a read while they are unchanged.
func (n *Node) indexAddresses(ctx context.Context, m *memberTerm, expected []string) error {
	m.indexing.Lock()
	defer m.indexing.Unlock()
	if expected != nil && slices.Equal(expected, m.indexed) {
		return nil
	}
	traits, err := n.readAddressTraits(ctx)
	if err != nil {
		return err
	}
	m.indexed = traits
	m.actors.IndexAddresses(traits)
	if expected != nil && !slices.Equal(expected, traits) {
		return unavailableError("the indexed traits have just changed: retry")
	}
	return nil
}

// keepAddressIndex builds and drops the address index without waiting for a search.
func (n *Node) keepAddressIndex(ctx context.Context) {
	for ok := true; ok; ok = retry.Sleep(ctx, addressIndexPoll) == nil {
		if m := n.term.Load(); m != nil {
			read, cancel := context.WithTimeout(ctx, queryTimeout)
			_ = n.indexAddresses(read, m, nil) // the next poll or search tries again, and a search reports the error
			cancel()
		}
	}
}
