package usher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/rules/membership"
)

// Explanation shows why a user is, or is not, a member of an audience, condition by condition.
type Explanation = membership.Explanation

// Member is a member of an audience, with the time of their entry.
type Member struct {
	Key   UserKey   `json:"key"`
	Since time.Time `json:"since"`
}

// MembersPage is one page of an audience's members, sorted by key.
type MembersPage struct {
	// Count is the size of the whole audience.
	Count   int      `json:"count"`
	Members []Member `json:"members"`
	// Next is the cursor to pass to [Client.MembersAfter] for the next page. It is empty on the last page.
	Next UserKey `json:"next"`
}

type lookupRequest struct {
	Audience AudienceKey `json:"audience,omitempty"`
	Key      UserKey     `json:"key,omitempty"`
	After    UserKey     `json:"after,omitempty"`
	Limit    int         `json:"limit,omitempty"`

	Consistent bool `json:"consistent,omitempty"`
}

// Membership is a user's current status in one audience.
type Membership struct {
	Member bool `json:"member"`
	// Since is the time of the entry. It is zero for a non-member.
	Since time.Time `json:"since"`
	// SignedInAs is set if the key is not a member and was merged into another user. That user now has the
	// key's history, so look them up instead.
	SignedInAs UserKey `json:"signedInAs"`
}

// IsMember reports whether a user is currently a member of an audience. An unknown user is not a member.
//
// IsMember retries while the user's partition moves between nodes, until ctx ends and for at most 30 s. It
// returns [ErrAudience] or [ErrNoKey] for a malformed argument, [ErrNoAudience] if the audience does not
// exist, [ErrScope] if it is not for this kind of key, and [ErrNotInstalled] if no node is running.
func (c *Client) IsMember(ctx context.Context, audience AudienceKey, key UserKey) (bool, error) {
	m, err := c.Membership(ctx, audience, key)
	return m.Member, err
}

// Membership is like [Client.IsMember], but also returns the time of the entry and, for a merged anonymous
// id, the user that it was merged into.
func (c *Client) Membership(ctx context.Context, audience AudienceKey, key UserKey) (Membership, error) {
	if _, err := subject.Encode(string(key)); err != nil {
		return Membership{}, fmt.Errorf("is a member of %s: %w: %w", audience, ErrNoKey, err)
	}
	var m Membership
	request := lookupRequest{Audience: audience, Key: key, Consistent: c.consistent}
	err := c.audienceRequest(ctx, subject.RequestMembers, request, &m)
	return m, err
}

// Count returns the current number of members of an audience. It retries and fails like [Client.IsMember].
func (c *Client) Count(ctx context.Context, audience AudienceKey) (int, error) {
	var page MembersPage
	err := c.audienceRequest(ctx, subject.RequestMembers, lookupRequest{Audience: audience, Limit: -1}, &page)
	return page.Count, err
}

// MembersAfter returns a page of the members whose keys sort after the given key. Pass "" for the first page,
// and then [MembersPage].Next until that is empty. The limit is clamped to between 1 and 500.
//
// The pages are not a snapshot: users that enter or exit meanwhile may or may not be listed, but every other
// member is. MembersAfter retries and fails like [Client.IsMember].
func (c *Client) MembersAfter(ctx context.Context, audience AudienceKey, after UserKey, limit int) (*MembersPage, error) {
	page := new(MembersPage)
	if err := c.audienceRequest(ctx, subject.RequestMembers, lookupRequest{Audience: audience, After: after, Limit: max(1, limit)}, page); err != nil {
		return nil, err
	}
	return page, nil
}

// lookupTimeout bounds every lookup, even if its context has a later deadline.
const lookupTimeout = 30 * time.Second

// Members returns the entry transition of each current member of an audience, sorted by key. An audience that
// does not exist has no members.
//
// Members reads the audience's membership records from the stream into memory, and fails after 30 s, plus
// 30 s for each full GB of stored transitions. For a large audience, use [Client.MembersAfter] or [WithMembers].
func (c *Client) Members(ctx context.Context, audience AudienceKey) ([]Transition, error) {
	if !validAudience(audience) {
		return nil, fmt.Errorf("members of %q: %w", audience, ErrAudience)
	}
	members, err := c.currentEntries(ctx, subject.Transitions(string(audience)), audience)
	if err != nil {
		return nil, fmt.Errorf("members of %s: %w", audience, err)
	}
	slices.SortFunc(members, func(a, b Transition) int { return cmp.Compare(a.Key, b.Key) })
	return members, nil
}

// Memberships returns the entry transition of each audience of which a user is currently a member, sorted by
// audience. It is empty for an unknown user. Like [Client.Members], it reads the stream, and has its timeout.
func (c *Client) Memberships(ctx context.Context, key UserKey) ([]Transition, error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return nil, fmt.Errorf("memberships: %w: %w", ErrNoKey, err)
	}
	if err := c.awaitUser(ctx, key); err != nil {
		return nil, err
	}
	memberships, err := c.currentEntries(ctx, subject.UserTransitions(token), AllAudiences)
	if err != nil {
		return nil, fmt.Errorf("memberships of %s: %w", key, err)
	}
	slices.SortFunc(memberships, func(a, b Transition) int { return cmp.Compare(a.Audience, b.Audience) })
	return memberships, nil
}

// currentEntries returns the last transition of each membership record that matches the pattern, if it is an
// entry.
func (c *Client) currentEntries(ctx context.Context, pattern string, audience AudienceKey) ([]Transition, error) {
	deadline := time.Now().Add(lookupTimeout)
	opening, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	r, err := c.openReader(opening, pattern, audience)
	if err != nil {
		return nil, classify(err)
	}
	defer r.Close()
	r.BridgeChanges = true
	gigabytes := int64(r.Stream().State.Bytes / 1e9) // a load may have to pass over all of them
	ctx, cancel = context.WithDeadline(ctx, deadline.Add(time.Duration(gigabytes)*lookupTimeout))
	defer cancel()
	messages, err := r.Entries(ctx)
	if err != nil {
		return nil, classify(err)
	}
	entries := make([]Transition, len(messages))
	for i, m := range messages {
		entries[i], err = c.decodeStored(r, m)
		if err != nil {
			return nil, classify(err)
		}
		entries[i].Current = true // also one that was stored during the load
	}
	return entries, nil
}

// openReader opens a reader of the records that match a pattern. They are those of one audience, or belong to
// [AllAudiences].
func (c *Client) openReader(ctx context.Context, pattern string, audience AudienceKey) (*backlog.Reader, error) {
	r, err := backlog.Open(ctx, c.nc, pattern)
	if err != nil || audience == AllAudiences {
		return r, err
	}
	r.CountMembers = func(ctx context.Context) (int, error) {
		count, err := c.Count(ctx, audience)
		if errors.Is(err, ErrNotInstalled) { // without a node, a long list delays no transition
			return 0, nil
		}
		return count, err
	}
	return r, nil
}

// Explain shows why a user currently is, or is not, a member of an audience. It retries and fails like
// [Client.IsMember].
func (c *Client) Explain(ctx context.Context, audience AudienceKey, key UserKey) (*Explanation, error) {
	if _, err := subject.Encode(string(key)); err != nil {
		return nil, fmt.Errorf("explain %s: %w: %w", audience, ErrNoKey, err)
	}
	if err := c.awaitUser(ctx, key); err != nil {
		return nil, err
	}
	x := new(Explanation)
	if err := c.audienceRequest(ctx, subject.RequestExplain, lookupRequest{Audience: audience, Key: key}, x); err != nil {
		return nil, err
	}
	return x, nil
}

// Profile is a user's attributes and memberships at one instant. Its fields are:
//
//   - Key: the user.
//   - Memberships: the user's audiences, sorted, without shadow audiences.
//   - Values: the attributes by name. One without a value is left out.
//   - Inexact: the attributes that lost events at a memory limit.
//   - Omitted: the attributes that were dropped at a size limit.
//   - At: the instant for which the values were computed.
//   - ExpiresAt: time alone changes nothing before it. Nil means never.
//   - Position: that of the user's last applied message. To tell which of two profiles is newer, compare the
//     results of [membership.ParsePosition], and then At.
//   - SignedInAs: the user into whom an anonymous id was last merged, if any.
//   - Identified: whether Key is a user id. It is set only in the profiles that browsers get, which differ further:
//     see [membership.Profile].
type Profile = membership.Profile

// Profile returns a user's current attributes and memberships. An unknown user has the values of an empty
// history, such as a count of 0. Profile retries like [Client.IsMember].
func (c *Client) Profile(ctx context.Context, key UserKey) (*Profile, error) {
	if _, err := subject.Encode(string(key)); err != nil {
		return nil, fmt.Errorf("look up a profile: %w: %w", ErrNoKey, err)
	}
	return c.profile(ctx, lookupRequest{Key: key, Consistent: c.consistent})
}

func (c *Client) profile(ctx context.Context, request lookupRequest) (*Profile, error) {
	profile := new(Profile)
	if err := c.request(ctx, subject.RequestProfile, "a profile", request, profile); err != nil {
		return nil, err
	}
	return profile, nil
}

// The headers of an error response, and the codes that the client handles.
const (
	headerError     = "Nats-Service-Error"
	headerErrorCode = "Nats-Service-Error-Code"
	headerErrorName = "Usher-Error-Code"
	nameWrongScope  = "wrong_scope"
	codeNoAudience  = "404"
	codeUnavailable = "503"
)

// audienceRequest validates the request's audience and calls [Client.request].
func (c *Client) audienceRequest(ctx context.Context, subj string, request lookupRequest, response any) error {
	if !validAudience(request.Audience) {
		return fmt.Errorf("look up %q: %w", request.Audience, ErrAudience)
	}
	return c.request(ctx, subj, string(request.Audience), request, response)
}

// request sends a query to any node. It retries while a partition moves between nodes, for as long as ctx and
// lookupTimeout allow. The label names the query's topic in errors.
func (c *Client) request(ctx context.Context, subj, label string, request lookupRequest, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for {
		m, err := c.roundTrip(ctx, subj, body)
		switch {
		case err != nil:
			return fmt.Errorf("look up %s: %w", label, classify(err))
		case m.Header.Get(headerErrorCode) == "":
			return json.Unmarshal(m.Data, response)
		case m.Header.Get(headerErrorCode) == codeNoAudience:
			return fmt.Errorf("%w: %s", ErrNoAudience, request.Audience)
		case m.Header.Get(headerErrorName) == nameWrongScope:
			return fmt.Errorf("%w%s", ErrScope, strings.TrimPrefix(m.Header.Get(headerError), ErrScope.Error()))
		case m.Header.Get(headerErrorCode) != codeUnavailable:
			return fmt.Errorf("look up %s: %s", label, m.Header.Get(headerError))
		}
		if retry.Sleep(ctx, retryWaitMin) != nil {
			return fmt.Errorf("look up %s: %w: %s", label, ctx.Err(), m.Header.Get(headerError))
		}
	}
}

// roundTrip sends a request until a node responds. An attempt times out if its node stopped after receiving it.
func (c *Client) roundTrip(ctx context.Context, subj string, body []byte) (*nats.Msg, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		m, err := requestUnlessDenied(attempt, c.nc, subj, body)
		cancel()
		if err != nil || m.Header.Get(headerErrorCode) == codeUnavailable {
			c.doubts.lookupFailed.Store(true)
		}
		if err == nil || ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return m, err
		}
	}
}

// SignVisitor returns a token that lets a web page follow the audiences of a signed-in user, until the given
// time. It is a JSON Web Token (HS256) whose subject is the user. The secret is that of the page's write key
// (`usher keys create --public`). An empty secret or user gives [ErrNoKey].
//
// Call it in the site's backend, and only for the authenticated user. Never sign an id taken from the
// request, or any visitor could read another's audiences.
func SignVisitor(secret string, user UserKey, until time.Time) (string, error) {
	if secret == "" || user == "" {
		return "", fmt.Errorf("sign a visitor's token: %w", ErrNoKey)
	}
	claims := jwt.RegisteredClaims{Subject: string(user), ExpiresAt: jwt.NewNumericDate(until)}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
	if err != nil {
		return "", fmt.Errorf("sign a visitor's token: %w", err)
	}
	return token, nil
}
