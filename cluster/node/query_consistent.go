package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/membership"
)

// A backend asks for a consistent look-up to read what it has just written. For example, it publishes Ann's order and
// then renders her page, which must already treat her as a customer.
//
// A consistent look-up reflects every message that was acknowledged under its key, any identity merge that such a
// message started, and the key's due deadlines. The key's owner waits for them, and then serves the plain look-up.

const (
	// consistentMax bounds a node's consistent look-ups, including those that other nodes have forwarded.
	consistentMax = 256
	// The pause between two checks of a user doubles from consistentPollMin to consistentPollMax.
	consistentPollMin = 100 * time.Microsecond
	consistentPollMax = 20 * time.Millisecond
)

// consistentRoute returns a route about one key whose requests first wait for that key's messages.
func (s *services) consistentRoute(plain ownerRoute) ownerRoute {
	return ownerRoute{"consistent-" + plain.name, plain.timeout, func(body []byte) (ownerQuery, error) {
		q, err := plain.decode(body)
		read := q.serve
		q.admit = s.admitConsistent
		q.serve = func(ctx context.Context, n *actors.Node) (any, error) {
			if err := s.awaitUser(ctx, n, q.key); err != nil {
				return nil, err
			}
			return read(ctx, n)
		}
		return q, err
	}}
}

// routedLookup is [services.routed] for a look-up that may be consistent.
func (s *services) routedLookup(route ownerRoute, consistent bool) handler {
	if consistent {
		route = s.consistentRoute(route)
	}
	return s.routed(route)
}

// ignoredConsistency returns the warnings of a request's key and consistent.
func (s *services) ignoredConsistency(body []byte) []api.Warning {
	if !bytes.Contains(body, []byte("true")) { // spares most look-ups the decoding
		return nil
	}
	var r profileRequest
	if json.Unmarshal(body, &r) != nil || !r.Consistent {
		return nil
	}
	return s.warnOfEntity(context.Background(), r.Key)
}

// ignoredInURL is ignoredConsistency for an HTTP route.
func (s *services) ignoredInURL(ctx huma.Context) []api.Warning {
	if consistent, _ := strconv.ParseBool(ctx.Query("consistent")); !consistent { // false if it is absent
		return nil
	}
	return s.warnOfEntity(ctx.Context(), membership.UserKey(ctx.Param("key")))
}

// warnOfEntity warns of a consistent look-up if its key is an entity's. Its users' events are acknowledged in their
// own logs, and copied afterwards.
func (s *services) warnOfEntity(ctx context.Context, key membership.UserKey) []api.Warning {
	if !strings.Contains(string(key), ":") { // spares most users' look-ups a request
		return nil
	}
	names, err := s.latestNames(ctx)
	if err != nil || names.scopes.Of(key) == "" {
		return nil
	}
	const message = "consistent does not wait for the events of an entity's users, so the response may lack them: " +
		"it includes only the messages that were sent under the entity's own key"
	return []api.Warning{{Code: api.CodeIgnoredField, Field: "consistent", Message: message}}
}

// admitConsistent moves a request to the slots of consistent look-ups, so that its wait delays no other query.
// Its refusal is not [retryable], or HTTP requests would queue in the node.
func (s *services) admitConsistent(ctx context.Context) (release func(), err error) {
	if !s.consistentSlots.TryAcquire(1) {
		return nil, api.Errorf(http.StatusServiceUnavailable, errorUnavailable,
			"%d consistent look-ups are already waiting on this node: retry, or omit consistent", consistentMax)
	}
	releaseSlot(ctx)
	return func() { s.consistentSlots.Release(1) }, nil
}

// awaitUser waits until a user's state and stored transitions reflect all that their log has now. Unlike
// [services.awaitLogEnd], it gives a merge the whole of catchUpMax, and never waits for later messages.
func (s *services) awaitUser(ctx context.Context, n *actors.Node, key membership.UserKey) error {
	began := time.Now()
	now := s.node.conn.Now()
	settled := s.merges.settledUntil(now) // first, so that the log's end includes what that pass has stored
	end, err := s.logEnd(ctx, s.partition(ownerQuery{key: key}))
	if err != nil {
		return err
	}
	for attempt := 0; ; attempt++ {
		user, err := n.Hasten(ctx, key, end, now.UnixMilli())
		switch {
		case err != nil:
			return err
		case user.OverdueSince > settled:
			s.merges.request()
			return fmt.Errorf("%w: the user's identity merge is overdue", actors.ErrUnavailable)
		case user.Progress == actors.CaughtUp:
			return nil
		case time.Since(began) > catchUpMax:
			return fmt.Errorf("%w: the user's messages were not evaluated within %v", actors.ErrUnavailable, catchUpMax)
		}
		if err := retry.Sleep(ctx, retry.Backoff(attempt, consistentPollMin, consistentPollMax)); err != nil {
			return err
		}
	}
}
