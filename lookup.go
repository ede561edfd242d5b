package usher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Explanation says why somebody is, or is not, a member of an audience.
type Explanation = membership.Explanation

// Member is somebody who is in an audience.
type Member struct {
	Key   UserKey   `json:"key"`
	Since time.Time `json:"since"`
}

// MembersPage is a part of an audience's members, in order of key.
type MembersPage struct {
	// Count is that of all members, not only those of the page.
	Count   int      `json:"count"`
	Members []Member `json:"members"`
	// Next is where the next page begins, and empty at the end.
	Next UserKey `json:"next"`
}

type lookupRequest struct {
	Audience AudienceKey `json:"audience,omitempty"`
	Key      UserKey     `json:"key,omitempty"`
	After    UserKey     `json:"after,omitempty"`
	Limit    int         `json:"limit,omitempty"`
}

// Membership tells whether somebody is in an audience.
type Membership struct {
	Member bool `json:"member"`
	// Since is when the person entered, zero if not a member.
	Since time.Time `json:"since"`
	// SignedInAs is the user that an anonymous id became, who has what it did
	// before: ask about that one. It is empty of a member.
	SignedInAs UserKey `json:"signedInAs"`
}

// IsMember tells whether somebody is in an audience now. It returns
// [ErrNoAudience] if there is no such audience.
func (c *Client) IsMember(ctx context.Context, audience AudienceKey, key UserKey) (bool, error) {
	m, err := c.Membership(ctx, audience, key)
	return m.Member, err
}

// Membership tells whether somebody is in an audience now, and of an anonymous id
// who it has signed in as. The errors are those of [Client.IsMember].
func (c *Client) Membership(ctx context.Context, audience AudienceKey, key UserKey) (Membership, error) {
	if _, err := subject.Encode(string(key)); err != nil {
		return Membership{}, fmt.Errorf("is a member of %s: %w: %w", audience, ErrNoKey, err)
	}
	var m Membership
	err := c.ask(ctx, subject.RequestMembers, lookupRequest{Audience: audience, Key: key}, &m)
	return m, err
}

// Count tells how many people are in an audience now. The errors are those of
// [Client.IsMember].
func (c *Client) Count(ctx context.Context, audience AudienceKey) (int, error) {
	var page MembersPage
	err := c.ask(ctx, subject.RequestMembers, lookupRequest{Audience: audience, Limit: -1}, &page)
	return page.Count, err
}

// MembersAfter returns at most limit members of an audience, and at most 500,
// whose keys come after a key. Begin with "" and go on with [MembersPage].Next.
// Who enters or leaves meanwhile may be missing or not; nobody else is. The
// errors are those of [Client.IsMember].
func (c *Client) MembersAfter(ctx context.Context, audience AudienceKey, after UserKey, limit int) (*MembersPage, error) {
	page := new(MembersPage)
	if err := c.ask(ctx, subject.RequestMembers, lookupRequest{Audience: audience, After: after, Limit: max(1, limit)}, page); err != nil {
		return nil, err
	}
	return page, nil
}

// Explain says why somebody is, or is not, a member of an audience. The errors
// are those of [Client.IsMember].
func (c *Client) Explain(ctx context.Context, audience AudienceKey, key UserKey) (*Explanation, error) {
	if _, err := subject.Encode(string(key)); err != nil {
		return nil, fmt.Errorf("explain %s: %w: %w", audience, ErrNoKey, err)
	}
	x := new(Explanation)
	if err := c.ask(ctx, subject.RequestExplain, lookupRequest{Audience: audience, Key: key}, x); err != nil {
		return nil, err
	}
	return x, nil
}

// The headers of an answer that is an error, and the codes that matter here.
const (
	headerError     = "Nats-Service-Error"
	headerErrorCode = "Nats-Service-Error-Code"
	codeNoAudience  = "404"
	codeAgain       = "503"
)

// ask is [Client.request] about an audience.
func (c *Client) ask(ctx context.Context, on string, request lookupRequest, answer any) error {
	if !validAudience(request.Audience) {
		return fmt.Errorf("look up %q: %w", request.Audience, ErrAudience)
	}
	return c.request(ctx, on, string(request.Audience), request, answer)
}

// request has any node respond. It retries while a partition moves between nodes, for as
// long as ctx and lookupTimeout allow. What names the subject of the request in errors.
func (c *Client) request(ctx context.Context, on, what string, request lookupRequest, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for {
		m, err := c.askOnce(ctx, on, body)
		switch {
		case err != nil:
			return fmt.Errorf("look up %s: %w", what, classify(err))
		case m.Header.Get(headerErrorCode) == "":
			return json.Unmarshal(m.Data, answer)
		case m.Header.Get(headerErrorCode) == codeNoAudience:
			return fmt.Errorf("%w: %s", ErrNoAudience, request.Audience)
		case m.Header.Get(headerErrorCode) != codeAgain:
			return fmt.Errorf("look up %s: %s", what, m.Header.Get(headerError))
		}
		select {
		case <-time.After(retryWaitMin):
		case <-ctx.Done():
			return fmt.Errorf("look up %s: %w: %s", what, ctx.Err(), m.Header.Get(headerError))
		}
	}
}

// askOnce asks once more if a node does not answer: it may have gone with the
// question.
func (c *Client) askOnce(ctx context.Context, on string, body []byte) (*nats.Msg, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		m, err := c.nc.RequestWithContext(attempt, on, body)
		cancel()
		if err == nil || ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return m, err
		}
	}
}
