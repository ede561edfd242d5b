package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/rules/membership"
)

// Only the owner of a user's partition has the user's state. Any node accepts a query and forwards it to the
// owner, at most once: a node never forwards a forwarded query. During a rebalance or failover the response
// tells the client to retry.

// The timeouts of one attempt. They are needed because a frozen or dead node sends no error.
const (
	lookMax  = time.Second
	eraseMax = 10 * time.Second
)

// The HTTP-like statuses of error responses.
const (
	codeRequest     = "400"
	codeAudience    = "404" // there is no such audience
	codeUnavailable = "503"
)

// ownerRoute is a kind of request that a partition's owner serves.
type keyed struct {
	name  string
	bound time.Duration
	read  func(body []byte) (question, error)
}

// ownerQuery is a decoded request for a partition's owner.
type question struct {
	key       membership.UserKey // empty for a request about a partition
	partition int
	at        int64         // the time that is asked about; 0 for now
	bound     time.Duration // overrides the route's timeout
	ask       func(context.Context, *actors.Node) (any, error)
}

// inspectUser serves usher.session, and explainUser serves usher.explain.
func (s *services) session(ctx context.Context, body []byte) (any, error) {
	return s.routed(sessionRequest())(ctx, body)
}

func (s *services) why(ctx context.Context, body []byte) (any, error) {
	return s.routed(s.explanationRequest())(ctx, body)
}

func sessionRequest() keyed {
	return keyed{"session", lookMax, func(body []byte) (question, error) {
		request, err := readKey(body)
		return question{key: request.Key, ask: func(ctx context.Context, n *actors.Node) (any, error) {
			return n.Inspect(ctx, request.Key)
		}}, err
	}}
}

func (s *services) explanationRequest() keyed {
	return keyed{"explain", lookMax, func(body []byte) (question, error) {
		var request past.Question
		if err := json.Unmarshal(body, &request); err != nil {
			return question{}, fmt.Errorf("%w: want {\"key\": ..., \"audience\": ...}: %w", errRequest, err)
		}
		_, err := subject.Encode(string(request.Key))
		q := question{key: request.Key, at: request.At, ask: func(ctx context.Context, n *actors.Node) (any, error) { return s.explain(ctx, n, &request) }}
		if request.Recorded() {
			q.bound = recordedMax
		}
		if request.Draft != "" && request.At == 0 {
			err = fmt.Errorf("%w: a draft requires a past time in at", errRequest)
		}
		return q, err
	}}
}

// explain queries the user's state, and replays the log for a past time.
func (s *services) explain(ctx context.Context, n *actors.Node, q *past.Question) (any, error) {
	now := time.Now().UnixMilli()
	switch {
	case q.Plain():
		return n.Explain(ctx, q.Key, q.Audience, now)
	case q.Recorded():
		if q.At == 0 {
			q.At = now
		}
		if err := s.draft(ctx, q); err != nil {
			return nil, err
		}
		known, err := n.Inspect(ctx, q.Key)
		if err != nil {
			return nil, err
		}
		return s.past.Then(ctx, q, known)
	default:
		x, alike, err := n.ExplainCopy(ctx, q.Key, q.Audience, now)
		if err != nil {
			return nil, err
		}
		return s.past.Now(ctx, q, x, alike)
	}
}

// compileDraft sets q.Set if the query has a draft.
func (s *services) draft(ctx context.Context, q *past.Question) error {
	if q.Draft == "" {
		return nil
	}
	draft, err := oneOf(q.Draft)
	if err != nil {
		return err
	}
	installation, err := s.recorded(ctx)
	if err != nil {
		return err
	}
	q.Audience = draft.Audience
	q.Set, err = installation.Alone(ctx, draft)
	return refusedDraft(err)
}

func forgetRequest() keyed {
	return keyed{"forget", eraseMax, func(body []byte) (question, error) {
		request, err := readKey(body)
		return question{key: request.Key, ask: func(ctx context.Context, n *actors.Node) (any, error) {
			return struct{}{}, n.Forget(ctx, request.Key)
		}}, err
	}}
}

// reconcileTimeout bounds the reconciliation of a partition, which reads all membership records.
const reconcileMax = 2 * time.Minute

func reconcileRequest() keyed {
	return keyed{"reconcile", reconcileMax, func(body []byte) (question, error) {
		var request partitionRequest
		if err := json.Unmarshal(body, &request); err != nil || request.Partition < 0 || request.Partition >= subject.PartitionsMax {
			return question{}, fmt.Errorf("%w: want {\"partition\": ...}", errRequest)
		}
		return question{partition: request.Partition, ask: func(ctx context.Context, n *actors.Node) (any, error) {
			ended, err := n.Reconcile(ctx, request.Partition)
			return reconcileAnswer{ended}, err
		}}, nil
	}}
}

func readKey(body []byte) (keyRequest, error) {
	var request keyRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return request, fmt.Errorf("%w: want {\"key\": ...}: %w", errRequest, err)
	}
	_, err := subject.Encode(string(request.Key))
	return request, err
}

// retryable reports whether a retry of the query may succeed.
func again(err error) bool {
	var refused *refusal
	if errors.As(err, &refused) {
		return refused.code == codeUnavailable
	}
	return errors.Is(err, actors.ErrUnavailable) || errors.Is(err, actors.ErrElsewhere) ||
		errors.Is(err, nats.ErrNoResponders) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// routed returns a handler that sends a route's requests to the partition's owner.
func (s *services) routed(k keyed) answerFunc {
	return func(ctx context.Context, body []byte) (any, error) {
		q, err := k.read(body)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(q.bound, k.bound))
		defer cancel()
		answer, err := s.attempt(ctx, k, q, body)
		if err == nil {
			answer, err = s.signedIn(ctx, q, answer)
		}
		if err != nil && again(err) {
			err = s.unanswered(q, err)
		}
		return answer, err
	}
}

// attempt sends a query to its partition's current owner, once.
func (s *services) attempt(ctx context.Context, k keyed, q question, body []byte) (any, error) {
	m := s.node.current.Load()
	if m == nil {
		return nil, errNoMember
	}
	owner := m.member.Owner(s.partition(q))
	switch owner.ID {
	case "":
		return nil, fmt.Errorf("%w: it has no owner", actors.ErrUnavailable)
	case m.member.ID():
		return s.local(ctx, m, q)
	default:
		return s.forward(ctx, owner, k.name, body)
	}
}

// partition returns the partition that a query concerns.
func (s *services) partition(q question) int {
	if q.key == "" {
		return q.partition
	}
	token, err := subject.Encode(string(q.key))
	if err != nil {
		return 0 // unreachable: decoding has validated the key
	}
	return subject.Partition(token, s.node.installation.Partitions)
}

// local serves a query on this node. The response is valid only if the partition's owner has not changed
// meanwhile. [actors.Node] checks the lease.
func (s *services) local(ctx context.Context, m *tenure, q question) (any, error) {
	p := s.partition(q)
	before := m.member.Owner(p)
	if before.ID != m.member.ID() {
		return nil, actors.ErrElsewhere
	}
	answer, err := q.ask(ctx, m.actors)
	if err != nil {
		return nil, err
	}
	if after := m.member.Owner(p); after.ID != before.ID || after.Epoch != before.Epoch {
		return nil, fmt.Errorf("%w: it moved to another node", actors.ErrUnavailable)
	}
	return answer, nil
}

// forward sends a request to the owner over NATS.
func (s *services) forward(ctx context.Context, owner cluster.Ownership, request string, body []byte) (any, error) {
	m, err := s.nc.RequestWithContext(ctx, subject.NodeRequest(owner.ID, request), body)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", owner.Owner, err)
	}
	if err := refusalOf(m); err != nil {
		return nil, err
	}
	return json.RawMessage(m.Data), nil
}

// unavailable returns a retryable error that names the partition, its owner and the remedy.
func (s *services) unanswered(q question, err error) error {
	owner := "nobody"
	p := s.partition(q)
	if m := s.node.current.Load(); m != nil && m.member.Owner(p).Owner != "" {
		owner = m.member.Owner(p).Owner
	}
	message := fmt.Sprintf("partition %d, owned by %s, is not responding (%v): retry, and check `usher status`", p, owner, err)
	if q.key != "" {
		message += "; a request also waits while `usher forget` erases its user"
	}
	return &refusal{codeUnavailable, message}
}

// listen serves the requests that other nodes address to this membership.
func (s *services) listen(m *tenure) error {
	answers := map[string]answerFunc{
		"status": func(context.Context, []byte) (any, error) { return s.nodeAnswer(), nil },
		"count":  s.count,
	}
	maps.Copy(answers, rosterAnswers(m.actors))
	for _, k := range []keyed{
		sessionRequest(), s.explanationRequest(), s.erasureRequests(), memberRequest(), reconcileRequest(), s.unsavedRequest(),
		profileRequest("profile", false), publicProfileRequest(), s.userProgressRequest(), s.transferProgressRequest(),
	} {
		answers[k.name] = func(ctx context.Context, body []byte) (any, error) {
			q, err := k.read(body)
			if err != nil {
				return nil, err
			}
			ctx, cancel := context.WithTimeout(ctx, cmp.Or(q.bound, k.bound))
			defer cancel()
			return s.local(ctx, m, q)
		}
	}
	var err error
	m.asked, err = s.nc.Subscribe(subject.NodeRequest(m.member.ID(), "*"), func(r *nats.Msg) {
		answer := answers[r.Subject[strings.LastIndexByte(r.Subject, '.')+1:]]
		if answer == nil {
			return // a request from a newer version
		}
		s.begin(s.passed, func(ctx context.Context) { s.answered(r.Subject, respond(ctx, r, answer)) })
	})
	if err != nil {
		return fmt.Errorf("answer other nodes: %w", err)
	}
	return nil
}

func respond(ctx context.Context, r *nats.Msg, answer answerFunc) error {
	reply := &nats.Msg{Header: nats.Header{}}
	value, err := answer(ctx, r.Data)
	if err == nil {
		reply.Data, err = api.Marshal(value)
	}
	if err != nil {
		setError(reply.Header, err)
	}
	return bus.Answer(r, reply)
}
