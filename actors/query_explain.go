package actors

import (
	"context"
	"errors"
	"fmt"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// explainQuery asks why a key is, or is not, a member of an audience.
type explainQuery struct {
	audience membership.AudienceKey
	at       int64
	copied   bool // also return a copy of the user's state
}

// explained is an explanation with a copy of the user's state.
type explained struct {
	explanation *membership.Explanation
	session     *session.Session
}

// noAudience is the response to a query about an audience that the active rule set lacks for the key.
type noAudience struct {
	scope error // nil if the audience does not exist
}

// ErrScope is returned for a query about a key and an audience of different scopes, such as a user and an
// audience of accounts. Such a key is neither a member nor a non-member.
var ErrScope = errors.New("wrong scope")

// Absent returns why a rule set has no such audience for a key. The error wraps [ErrScope] or [ErrAudience].
func Absent(set *rules.RuleSet, key membership.UserKey, audience membership.AudienceKey) error {
	return noAudience{set.CheckScope(key, audience)}.err(audience)
}

func (r noAudience) err(audience membership.AudienceKey) error {
	if r.scope != nil {
		return fmt.Errorf("%w: %w", ErrScope, r.scope)
	}
	return fmt.Errorf("%w: %q", ErrAudience, audience)
}

// Explain explains a membership as of the instant at, in Unix milliseconds, after every message that the
// user's partition has read. The instant is clamped to the time between the user's last message and next
// deadline. The error wraps [ErrAudience] if the audience does not exist, or [ErrScope]; the others are those of
// [Node.Inspect].
func (n *Node) Explain(ctx context.Context, key membership.UserKey, audience membership.AudienceKey, at int64) (*membership.Explanation, error) {
	response, err := n.queryUser(ctx, &userQuery{key: key, explain: &explainQuery{audience: audience, at: at}})
	if err != nil {
		return nil, fmt.Errorf("explain %q for %q: %w", audience, key, err)
	}
	switch response := response.(type) {
	case *membership.Explanation:
		return response, nil
	case noAudience:
		return nil, response.err(audience)
	default:
		return nil, fmt.Errorf("explain %q for %q: unexpected response %T", audience, key, response)
	}
}

// ExplainCopy is like [Node.Explain], and also returns a copy of the user's state, which the caller may step
// to predict transitions.
func (n *Node) ExplainCopy(ctx context.Context, key membership.UserKey, audience membership.AudienceKey, at int64) (*membership.Explanation, *session.Session, error) {
	response, err := n.queryUser(ctx, &userQuery{key: key, explain: &explainQuery{audience: audience, at: at, copied: true}})
	if err != nil {
		return nil, nil, fmt.Errorf("explain %q for %q: %w", audience, key, err)
	}
	switch response := response.(type) {
	case explained:
		return response.explanation, response.session, nil
	case noAudience:
		return nil, nil, response.err(audience)
	case error:
		return nil, nil, fmt.Errorf("copy the state of %q: %w", key, response)
	default:
		return nil, nil, fmt.Errorf("explain %q for %q: unexpected response %T", audience, key, response)
	}
}

func explanation(s *session.Session, m *inspectUser, by *rules.Evaluator) any {
	x, ok := s.Explain(m.explain.at, m.explain.audience, by)
	if !ok {
		return noAudience{s.Rules().CheckScope(s.Key(), m.explain.audience)}
	}
	x.Partition = m.partition
	if !m.explain.copied {
		return &x
	}
	clone, err := s.Copy()
	if err != nil {
		return err
	}
	return explained{&x, clone}
}
