package actors

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// explainQuestion asks why a key is, or is not, a member of an audience.
type explainQuestion struct {
	audience membership.AudienceKey
	at       int64
	copied   bool // answer with an explained
}

// explained is an explanation with a copy of the session that it is about.
type explained struct {
	explanation *membership.Explanation
	session     *session.Session
}

// noAudience answers an explainQuestion about an audience that the rule set
// in force does not have.
type noAudience struct{}

// Explain explains a membership as of the instant at, Unix milliseconds, after
// every message that the key's partition has read. An instant outside of the
// time between the last message and the next deadline counts as the nearest
// in it. The error wraps [ErrAudience] if the audience does not exist, and is
// otherwise as for [Node.Inspect].
func (n *Node) Explain(ctx context.Context, key membership.UserKey, audience membership.AudienceKey, at int64) (*membership.Explanation, error) {
	answer, err := n.ask(ctx, &question{key: key, explain: &explainQuestion{audience: audience, at: at}})
	if err != nil {
		return nil, fmt.Errorf("explain %q for %q: %w", audience, key, err)
	}
	switch answer := answer.(type) {
	case *membership.Explanation:
		return answer, nil
	case noAudience:
		return nil, fmt.Errorf("%w: %q", ErrAudience, audience)
	default:
		return nil, fmt.Errorf("explain %q for %q: unexpected response %T", audience, key, answer)
	}
}

// ExplainCopy is [Node.Explain] with a copy of the session, to see what would become
// of it.
func (n *Node) ExplainCopy(ctx context.Context, key membership.UserKey, audience membership.AudienceKey, at int64) (*membership.Explanation, *session.Session, error) {
	answer, err := n.ask(ctx, &question{key: key, explain: &explainQuestion{audience: audience, at: at, copied: true}})
	if err != nil {
		return nil, nil, fmt.Errorf("explain %q for %q: %w", audience, key, err)
	}
	switch answer := answer.(type) {
	case explained:
		return answer.explanation, answer.session, nil
	case noAudience:
		return nil, nil, fmt.Errorf("%w: %q", ErrAudience, audience)
	case error:
		return nil, nil, fmt.Errorf("copy the session of %q: %w", key, answer)
	default:
		return nil, nil, fmt.Errorf("explain %q for %q: unexpected response %T", audience, key, answer)
	}
}

func explanation(s *session.Session, m *inspectSession, by *rules.Evaluator) any {
	x, ok := s.Explain(m.explain.at, m.explain.audience, by)
	if !ok {
		return noAudience{}
	}
	x.Partition = m.partition
	if !m.explain.copied {
		return &x
	}
	alike, err := s.Copy()
	if err != nil {
		return err
	}
	return explained{&x, alike}
}
