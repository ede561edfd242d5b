package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/rules/membership"
)

// Backends, the CLI and the console ask whether a user is in an audience, who is in it, and how large all audiences
// are.
//
// Each owner knows the audience members in its own partitions. Any node accepts a query, asks the owners and
// merges their responses. The result is valid only if no partition has moved meanwhile.

// membersMax is the largest page size. Such a page fits in a message, whatever its keys are.
const membersMax = 500

// membersRequest is the request on usher.members: for a page of an audience's members, for one membership or,
// without an audience, for all counts.
type membersRequest struct {
	Audience membership.AudienceKey `json:"audience,omitempty"`
	Key      membership.UserKey     `json:"key,omitempty"`   // the user whose membership is checked
	After    membership.UserKey     `json:"after,omitempty"` // the page starts after this key
	Limit    int                    `json:"limit,omitempty"` // the page size. Default and maximum: 500. Negative: only the count

	Except  membership.AudienceKey `json:"except,omitempty"`  // for a page: omit the members of this audience
	Shadows bool                   `json:"shadows,omitempty"` // for a page or counts: include shadow memberships

	Consistent bool `json:"consistent,omitempty" doc:"with key: wait for the messages that were acknowledged under it"`

	// Partitions is set between nodes. It names the partitions that the receiver reports on.
	Partitions []int `json:"partitions,omitempty"`
}

// MembersPage is a page of an audience's members, sorted by key.
type MembersPage struct {
	Audience membership.AudienceKey `json:"audience"`
	Count    int                    `json:"count" doc:"total number of members, not the size of this page"`
	Members  []Member               `json:"members" nullable:"false"`
	// Next is the After of the next page, and empty at the end.
	Next membership.UserKey `json:"next,omitempty" doc:"cursor to pass as after for the next page; absent on the last page"`
}

// Member is a user in an audience.
type Member struct {
	Key   membership.UserKey `json:"key"`
	Since time.Time          `json:"since" doc:"when the user entered"`
}

// MemberAnswer is the response to a membership check.
type MemberAnswer struct {
	Audience membership.AudienceKey `json:"audience"`
	Key      membership.UserKey     `json:"key"`
	Member   bool                   `json:"member"`
	Since    *time.Time             `json:"since,omitempty" doc:"when the user entered; absent if not a member"`
	// SignedInAs is the user to check instead, after an identity merge.
	SignedInAs membership.UserKey `json:"signedInAs,omitempty" doc:"the user that this anonymous id was merged into"`
}

// AllCounts has each audience's size, and the entries and exits that the nodes have stored since they
// started.
type AllCounts struct {
	Audiences map[membership.AudienceKey]actors.AudienceCounts `json:"audiences" nullable:"false"`
	// Next is set only by GET /v1/audiences with a limit.
	Next membership.AudienceKey `json:"next,omitempty" doc:"cursor to pass as after for the next page; absent on the last page"`
}

// members serves usher.members.
func (s *services) members(ctx context.Context, body []byte) (any, error) {
	var r membersRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("%w: want {\"audience\": ...}: %w", errRequest, err)
	}
	switch {
	case r.Audience == "":
		return s.counts(ctx, r.Shadows)
	case r.Key != "":
		route := memberRoute().decodedAs(r.Key, func(ctx context.Context, n *actors.Node) (any, error) { return member(ctx, n, &r) })
		return s.routedLookup(route, r.Consistent)(ctx, body)
	default:
		return s.page(ctx, r)
	}
}

func memberRoute() ownerRoute {
	return keyRoute("member", func(r *membersRequest) membership.UserKey { return r.Key }, member)
}

// member checks a membership at its owner. For a non-member it also reads the user's state, to report
// an identity merge.
func member(ctx context.Context, n *actors.Node, r *membersRequest) (any, error) {
	answer := &MemberAnswer{Audience: r.Audience, Key: r.Key}
	since, err := n.LoadMember(ctx, r.Audience, r.Key)
	if err != nil {
		return nil, err
	}
	if since != 0 {
		at := time.UnixMilli(since).UTC()
		answer.Member, answer.Since = true, &at
		return answer, nil
	}
	if answer.SignedInAs, err = n.SignedInAs(ctx, r.Audience, r.Key); err != nil {
		return nil, err
	}
	return answer, nil
}

// page merges the owners' partial pages.
func (s *services) page(ctx context.Context, r membersRequest) (*MembersPage, error) {
	if r.Limit == 0 || r.Limit > membersMax {
		r.Limit = membersMax
	}
	r.Limit = max(r.Limit, 0)
	parts, err := gather[partialPage](ctx, s, "page", r)
	if err != nil {
		return nil, err
	}
	answer, all := &MembersPage{Audience: r.Audience, Members: []Member{}}, []actors.Member(nil)
	for _, p := range parts {
		answer.Count += p.Count
		all = append(all, p.Members...)
	}
	slices.SortFunc(all, func(a, b actors.Member) int { return cmp.Compare(a.Key, b.Key) })
	if len(all) >= r.Limit && r.Limit > 0 {
		all = all[:r.Limit]
		answer.Next = all[r.Limit-1].Key
	}
	for _, m := range all {
		answer.Members = append(answer.Members, Member{m.Key, time.UnixMilli(m.Since).UTC()})
	}
	return answer, nil
}

// Counts is [Counts] for the program that runs the node, including shadows. Only other nodes' counts travel
// over NATS, so the result may exceed the size of a message.
func (n *Node) Counts(ctx context.Context) (*AllCounts, error) {
	count := func(ctx context.Context, _ []byte) (any, error) { return n.services.counts(ctx, true) }
	return typed[AllCounts](withRetries(ctx, nil, count))
}

func (s *services) counts(ctx context.Context, shadows bool) (*AllCounts, error) {
	parts, err := gather[map[membership.AudienceKey]actors.AudienceCounts](ctx, s, "counts", membersRequest{Shadows: shadows})
	if err != nil {
		return nil, err
	}
	answer := &AllCounts{Audiences: make(map[membership.AudienceKey]actors.AudienceCounts)}
	for _, part := range parts {
		for a, c := range *part {
			sum := answer.Audiences[a]
			sum.Add(c)
			answer.Audiences[a] = sum
		}
	}
	return answer, nil
}

// partialPage is one owner's part of a page.
type partialPage struct {
	Count   int             `json:"count"`
	Members []actors.Member `json:"members"`
}

// memberHandlers returns, by request name, the handlers that report on a node's own partitions.
func memberHandlers(n *actors.Node) map[string]handler {
	return map[string]handler{
		"page": decoding(func(_ context.Context, r *membersRequest) (any, error) {
			count, page, err := n.Page(r.Partitions, actors.Whom{Audience: r.Audience, Except: r.Except, Shadows: r.Shadows}, r.After, r.Limit)
			return partialPage{count, page}, err
		}),
		"counts": decoding(func(_ context.Context, r *membersRequest) (any, error) { return n.Counts(r.Partitions, r.Shadows) }),
	}
}

// gather sends a request to every owner, for its partitions.
func gather[A any](ctx context.Context, s *services, name string, r membersRequest) ([]*A, error) {
	return askOwners(ctx, s, func(ctx context.Context, m *memberTerm, id string, partitions []int) (*A, error) {
		request := r
		request.Partitions = partitions
		return askNode[A](ctx, s, m, id, name, request, memberHandlers(m.actors)[name])
	})
}

// askOwners calls ask for every owner at once. It fails if a partition moves meanwhile.
func askOwners[A any](ctx context.Context, s *services, ask func(ctx context.Context, m *memberTerm, id string, partitions []int) (*A, error)) ([]*A, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	m := s.node.term.Load()
	if m == nil {
		return nil, errNoMember
	}
	owned, before := make(map[string][]int), m.member.Records()
	for p, o := range before {
		if o.ID == "" {
			return nil, fmt.Errorf("%w: partition %d has no owner", actors.ErrUnavailable, p)
		}
		owned[o.ID] = append(owned[o.ID], p)
	}
	ids := slices.Collect(maps.Keys(owned))
	answers, err := parallel.Map(len(ids), len(ids), func(i int) (*A, error) { return ask(ctx, m, ids[i], owned[ids[i]]) })
	if err != nil {
		return nil, err
	}
	for p, o := range m.member.Records() {
		if o.ID != before[p].ID || o.Epoch != before[p].Epoch {
			return nil, fmt.Errorf("%w: partition %d moved to another node", actors.ErrUnavailable, p)
		}
	}
	return answers, nil
}

// askNode sends a request to a node, or to the local handler if that is this one.
func askNode[A any](ctx context.Context, s *services, m *memberTerm, id, name string, r any, local handler) (*A, error) {
	if id == m.member.ID() {
		return call[A](ctx, local, r)
	}
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	reply, err := s.nc.RequestWithContext(ctx, subject.NodeRequest(id, name), body)
	if err == nil {
		err = responseError(reply)
	}
	if err != nil {
		return nil, err
	}
	answer := new(A)
	return answer, json.Unmarshal(reply.Data, answer)
}

// ignoredKey warns if a members request has a key but gets a page or counts, as happens
// when the caller's variable for the key or the audience is unset. It also warns that those are never consistent.
func (s *services) ignoredKey(body []byte) []api.Warning {
	var r struct {
		Audience   string          `json:"audience"`
		Key        json.RawMessage `json:"key"`
		Consistent bool            `json:"consistent"`
	}
	if json.Unmarshal(body, &r) != nil {
		return nil
	}
	if r.Key == nil && r.Consistent {
		const message = "consistent was ignored: it applies to one membership, not to pages and counts"
		return []api.Warning{{Code: api.CodeIgnoredField, Field: "consistent", Message: message}}
	}
	if r.Key == nil {
		return nil
	}
	if key := string(r.Key); r.Audience != "" && key != `""` && key != "null" {
		return s.ignoredConsistency(body)
	}
	return []api.Warning{{Code: api.CodeIgnoredField, Field: "key", Message: "key was ignored: to check a membership, send a non-empty audience and key"}}
}
