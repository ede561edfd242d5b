package usher

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus/subject"
)

// WithConsistentLookups makes each lookup of one user include every message that was acknowledged under their key,
// and the identity merges that those began. After a sign-in, look up the user id, not the anonymous id. It applies to
// [Client.IsMember], [Client.Membership], [Client.Memberships], [Client.Profile] and [Client.Explain].
// An entity's lookup does not wait for the events of its users.
//
// Such a lookup needs a running node, and waits while the user's log has a backlog or no leader, so give it a
// deadline. For both kinds of lookup on one connection, pass [Client.Conn] and this option to [FromConn].
func WithConsistentLookups() Option {
	return func(s *clientConfig) { s.consistent = true }
}

// PublishAndProfile publishes an event like [Client.Publish], and returns its user's profile, which includes the
// event and any identity merge that it began. If the event is stored and only the lookup fails, the error wraps
// [ErrNoProfile].
//
// The credentials must permit both requests, as those of a cluster's user backend do. For a producer or a
// subscriber, the error names the denied subject, and wraps nats.ErrPermissionViolation. With these roles, publish
// on one client, and call [Client.Profile] on another that has [WithConsistentLookups].
func (c *Client) PublishAndProfile(ctx context.Context, e Event) (*Profile, error) {
	key, data, err := c.encode(e)
	if err != nil {
		return nil, err
	}
	if err := c.PublishRaw(ctx, key, data); err != nil {
		return nil, err
	}
	profile, err := c.profile(ctx, lookupRequest{Key: key, Consistent: true})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoProfile, err)
	}
	return profile, nil
}

// awaitUser precedes a lookup that has no consistent form. It does nothing without [WithConsistentLookups].
func (c *Client) awaitUser(ctx context.Context, key UserKey) error {
	if !c.consistent {
		return nil
	}
	return c.request(ctx, subject.RequestProfile, "a user", lookupRequest{Key: key, Consistent: true}, new(struct{}))
}
