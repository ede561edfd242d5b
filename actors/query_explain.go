package actors

import (
	"context"
	"errors"
	"fmt"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// explained is an explanation with a copy of the user's state.
type explained struct {
	explanation *membership.Explanation
	session     *session.Session // nil unless it was requested
	err         error
}

// ErrScope is returned for a query about a key and an audience of different scopes, such as a user and an
// audience of accounts. Such a key is neither a member nor a non-member.
var ErrScope = errors.New("wrong scope")

// Absent returns why a rule set has no such audience for a key. The error wraps [ErrScope] or [ErrAudience].
func Absent(set *rules.RuleSet, key membership.UserKey, audience membership.AudienceKey) error {
	if err := set.CheckScope(key, audience); err != nil {
		return fmt.Errorf("%w: %w", ErrScope, err)
	}
	return fmt.Errorf("%w: %q", ErrAudience, audience)
}

// Explain explains a membership as of the instant at, in Unix milliseconds, after every message that the
// user's partition has read. The instant is clamped to the time between the user's last message and next
// deadline with an output. The error wraps [ErrAudience] if the audience does not exist, or [ErrScope]; the others are those of
// [Node.Inspect].
func (n *Node) Explain(ctx context.Context, key membership.UserKey, audience membership.AudienceKey, at int64) (*membership.Explanation, error) {
	x, _, err := n.explain(ctx, key, audience, at, false)
	return x, err
}

// ExplainCopy is like [Node.Explain], and also returns a copy of the user's state, which the caller may step
// to predict transitions.
func (n *Node) ExplainCopy(ctx context.Context, key membership.UserKey, audience membership.AudienceKey, at int64) (*membership.Explanation, *session.Session, error) {
	return n.explain(ctx, key, audience, at, true)
}

func (n *Node) explain(ctx context.Context, key membership.UserKey, audience membership.AudienceKey, at int64, copied bool) (*membership.Explanation, *session.Session, error) {
	read := func(a *userActor, m *inspectUser) any {
		x, ok := a.state.Explain(at, audience, a.shared.evaluator)
		if !ok {
			return explained{err: Absent(a.state.Rules(), key, audience)}
		}
		x.Partition = m.partition
		if x.Since != nil {
			x.Since = new(m.enteredAt(audience, *x.Since))
		}
		if !copied {
			return explained{explanation: &x}
		}
		clone, err := a.state.Copy()
		if err != nil {
			return explained{err: fmt.Errorf("copy the state of %q: %w", key, err)}
		}
		return explained{explanation: &x, session: clone}
	}
	r, err := responseAs[explained](n.queryUser(ctx, &userQuery{key: key, read: read}))
	if err != nil {
		return nil, nil, fmt.Errorf("explain %q for %q: %w", audience, key, err)
	}
	return r.explanation, r.session, r.err
}
