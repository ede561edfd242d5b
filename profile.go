package usher

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Profile is a user's attributes and memberships at one instant.
type Profile = membership.Profile

// Profile returns a user's current attributes and memberships. An unknown user has the values of an empty
// history, such as a count of 0. Profile retries like [Client.IsMember].
func (c *Client) Profile(ctx context.Context, key UserKey) (*Profile, error) {
	if _, err := subject.Encode(string(key)); err != nil {
		return nil, fmt.Errorf("look up a profile: %w: %w", ErrNoKey, err)
	}
	profile := new(Profile)
	if err := c.request(ctx, subject.RequestProfile, "a profile", lookupRequest{Key: key}, profile); err != nil {
		return nil, err
	}
	return profile, nil
}
