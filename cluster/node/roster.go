package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Who is in an audience is known by the owners, each for its partitions. Any
// node takes a question, has the owners answer for theirs, and puts it together.
// An answer counts if no partition has changed hands meanwhile.

// membersMax is the greatest number of members of a page. Keys of any bytes fit
// into a message then.
const membersMax = 500

// membersRequest asks, on usher.members, for the members of one audience, for
// one of them, or without an audience how many each has.
type membersRequest struct {
	Audience membership.AudienceKey `json:"audience,omitempty"`
	Key      membership.UserKey     `json:"key,omitempty"`   // is this one a member?
	After    membership.UserKey     `json:"after,omitempty"` // the page begins behind this key
	Limit    int                    `json:"limit,omitempty"` // of the page. Default and most: 500. Negative: only the count

	Except  membership.AudienceKey `json:"except,omitempty"`  // of a page: only who is not in this one
	Shadows bool                   `json:"shadows,omitempty"` // of a page and of counts: those of shadows, too

	// Partitions is set by a node that asks another: those that it is to answer
	// for.
	Partitions []int `json:"partitions,omitempty"`
}

// MembersPage is a part of an audience's members, in order of key.
type MembersPage struct {
	Audience membership.AudienceKey `json:"audience"`
	Count    int                    `json:"count" doc:"total number of members, not the size of this page"`
	Members  []Member               `json:"members" nullable:"false"`
	// Next is the After of the next page, and empty at the end.
	Next membership.UserKey `json:"next,omitempty" doc:"cursor to pass as after for the next page; absent on the last page"`
}

// Member is somebody who is in an audience.
type Member struct {
	Key   membership.UserKey `json:"key"`
	Since time.Time          `json:"since" doc:"when the user entered"`
}

// MemberAnswer tells whether somebody is in an audience.
type MemberAnswer struct {
	Audience membership.AudienceKey `json:"audience"`
	Key      membership.UserKey     `json:"key"`
	Member   bool                   `json:"member"`
	Since    *time.Time             `json:"since,omitempty" doc:"when the user entered; absent if not a member"`
	// SignedInAs is whom to ask about instead.
	SignedInAs membership.UserKey `json:"signedInAs,omitempty" doc:"the user that this anonymous id was merged into"`
}

// AllCounts is how many people are in each audience, and how many entries
// and exits the nodes have stored since they started.
type AllCounts struct {
	Audiences map[membership.AudienceKey]actors.AudienceCounts `json:"audiences" nullable:"false"`
	// Next is set only by GET /v1/audiences with a limit.
	Next membership.AudienceKey `json:"next,omitempty" doc:"cursor to pass as after for the next page; absent on the last page"`
}

// members answers what is asked on usher.members.
func (s *services) members(ctx context.Context, body []byte) (any, error) {
	var r membersRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("%w: want {\"audience\": ...}: %w", errRequest, err)
	}
	switch {
	case r.Audience == "":
		return s.counts(ctx, r.Shadows)
	case r.Key != "":
		return s.routed(memberRequest())(ctx, body)
	default:
		return s.page(ctx, r)
	}
}

func memberRequest() keyed {
	return keyed{"member", lookMax, func(body []byte) (question, error) {
		var r membersRequest
		if err := json.Unmarshal(body, &r); err != nil {
			return question{}, fmt.Errorf("%w: %w", errRequest, err)
		}
		_, err := subject.Encode(string(r.Key))
		return question{key: r.Key, ask: func(ctx context.Context, n *actors.Node) (any, error) { return member(ctx, n, &r) }}, err
	}}
}

// member answers from what the owner has at hand, and has the session of one who
// is no member say whether that is somebody else now.
func member(ctx context.Context, n *actors.Node, r *membersRequest) (*MemberAnswer, error) {
	answer := &MemberAnswer{Audience: r.Audience, Key: r.Key}
	since, err := n.Member(r.Audience, r.Key)
	if err != nil {
		return nil, err
	}
	if since != 0 {
		at := time.UnixMilli(since).UTC()
		answer.Member, answer.Since = true, &at
		return answer, nil
	}
	x, err := n.Explain(ctx, r.Key, r.Audience, time.Now().UnixMilli())
	if err != nil {
		return nil, err
	}
	answer.SignedInAs = x.SignedInAs
	return answer, nil
}

// page puts the first members together of what each owner has.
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

// Counts is [Counts] of who runs the node, with those of shadows: only what others have comes
// over NATS, and so it may be more than a message holds.
func (n *Node) Counts(ctx context.Context) (*AllCounts, error) {
	found, err := patiently(ctx, nil, func(ctx context.Context, _ []byte) (any, error) { return n.services.counts(ctx, true) })
	if err != nil {
		return nil, err
	}
	return typed[AllCounts](found)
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

// Definitions returns the audiences of a revision, without its attributes. Those of the
// node's active revision need not be read.
func (n *Node) Definitions(ctx context.Context, revision uint64) ([]audience.Versioned, error) {
	if set := n.rules(revision); set != nil {
		return set.Definitions(), nil
	}
	manifest, definitions, err := n.conn.Definitions().Revision(ctx, revision)
	all := make([]audience.Versioned, 0, len(definitions))
	for i, d := range definitions {
		if d.Attribute() == "" {
			all = append(all, audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version})
		}
	}
	return all, err
}

// rules returns the rule set of a revision if this node decides by it, else nil.
func (n *Node) rules(revision uint64) *rules.RuleSet {
	if m := n.current.Load(); m != nil {
		return m.actors.Rules(revision)
	}
	return nil
}

// partialPage is what one owner has of a page.
type partialPage struct {
	Count   int             `json:"count"`
	Members []actors.Member `json:"members"`
}

// rosterAnswers are what a node answers for its own partitions, by the name of
// the question.
func rosterAnswers(n *actors.Node) map[string]answerFunc {
	read := func(answer func(r membersRequest) (any, error)) answerFunc {
		return func(_ context.Context, body []byte) (any, error) {
			var r membersRequest
			if err := json.Unmarshal(body, &r); err != nil {
				return nil, fmt.Errorf("%w: %w", errRequest, err)
			}
			return answer(r)
		}
	}
	return map[string]answerFunc{
		"page": read(func(r membersRequest) (any, error) {
			count, page, err := n.Page(r.Partitions, actors.Whom{Audience: r.Audience, Except: r.Except, Shadows: r.Shadows}, r.After, r.Limit)
			return partialPage{count, page}, err
		}),
		"counts": read(func(r membersRequest) (any, error) { return n.Counts(r.Partitions, r.Shadows) }),
	}
}

// gather asks every owner for its partitions.
func gather[A any](ctx context.Context, s *services, name string, r membersRequest) ([]*A, error) {
	ctx, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	m := s.node.current.Load()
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
	var (
		asking  sync.WaitGroup
		mu      sync.Mutex
		answers []*A
		failed  error
	)
	for id, partitions := range owned {
		asking.Go(func() {
			mine := r
			mine.Partitions = partitions
			answer, err := askOwner[A](ctx, s, m, id, name, mine)
			mu.Lock()
			defer mu.Unlock()
			answers = append(answers, answer)
			if err != nil && (failed == nil || failed.Error() != err.Error()) { // owners often fail alike
				failed = errors.Join(failed, err)
			}
		})
	}
	asking.Wait()
	if failed != nil {
		return nil, failed
	}
	for p, o := range m.member.Records() {
		if o.ID != before[p].ID || o.Epoch != before[p].Epoch {
			return nil, fmt.Errorf("%w: partition %d moved to another node", actors.ErrUnavailable, p)
		}
	}
	return answers, nil
}

// askOwner asks one owner, which may be this node.
func askOwner[A any](ctx context.Context, s *services, m *tenure, id, name string, r membersRequest) (*A, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	if id == m.member.ID() {
		answer, err := rosterAnswers(m.actors)[name](ctx, body)
		if err != nil {
			return nil, err
		}
		own, ok := answer.(A)
		if !ok {
			return nil, fmt.Errorf("%s: unexpected response %T", name, answer)
		}
		return &own, nil
	}
	reply, err := s.nc.RequestWithContext(ctx, subject.NodeRequest(id, name), body)
	if err == nil {
		err = refusalOf(reply)
	}
	if err != nil {
		return nil, err
	}
	answer := new(A)
	return answer, json.Unmarshal(reply.Data, answer)
}
