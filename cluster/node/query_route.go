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
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A client sends a query about a user to any node, and need not know where that user is.
//
// Only the owner of a user's partition has the user's state. Any node accepts a query and forwards it to the
// owner, at most once: a node never forwards a forwarded query. During a rebalance or failover the response
// tells the client to retry.

// The timeouts of one attempt. They are needed because a frozen or dead node sends no error.
const (
	queryTimeout = time.Second
	eraseTimeout = 10 * time.Second
)

// ownerRoute is a kind of request that a partition's owner serves.
type ownerRoute struct {
	name    string
	timeout time.Duration
	decode  func(body []byte) (ownerQuery, error)
}

// ownerQuery is a decoded request for a partition's owner.
type ownerQuery struct {
	key       membership.UserKey // empty for a request about a partition
	partition int
	at        int64         // the time that is asked about; 0 for now
	timeout   time.Duration // overrides the route's timeout
	serve     func(context.Context, *actors.Node) (any, error)
	// admit, if set, applies a limit of its own on each node that the query passes.
	admit func(context.Context) (release func(), err error)
}

// keyRoute returns a route for requests about one key.
func keyRoute[R any](name string, keyOf func(*R) membership.UserKey, serve func(context.Context, *actors.Node, *R) (any, error)) ownerRoute {
	return ownerRoute{name, queryTimeout, func(body []byte) (ownerQuery, error) {
		var r R
		if err := json.Unmarshal(body, &r); err != nil {
			return ownerQuery{}, fmt.Errorf("%w: want {\"key\": ...}: %w", errRequest, err)
		}
		return keyQuery(keyOf(&r), func(ctx context.Context, n *actors.Node) (any, error) { return serve(ctx, n, &r) })
	}}
}

// keyQuery returns a query about one key, or an error if the key is invalid.
func keyQuery(key membership.UserKey, serve func(context.Context, *actors.Node) (any, error)) (ownerQuery, error) {
	_, err := subject.Encode(string(key))
	return ownerQuery{key: key, serve: serve}, err
}

// decodedAs returns a [keyRoute] for one request that the caller has decoded. Only another node decodes it again.
func (route ownerRoute) decodedAs(key membership.UserKey, serve func(context.Context, *actors.Node) (any, error)) ownerRoute {
	route.decode = func([]byte) (ownerQuery, error) { return keyQuery(key, serve) }
	return route
}

func requestedKey(r *keyRequest) membership.UserKey { return r.Key }

// handler returns a handler that decodes a request, and calls serve within the route's timeout.
func (route ownerRoute) handler(serve func(ctx context.Context, q ownerQuery, body []byte) (any, error)) handler {
	return func(ctx context.Context, body []byte) (any, error) {
		q, err := route.decode(body)
		if err != nil {
			return nil, err
		}
		if q.admit != nil {
			release, err := q.admit(ctx)
			if err != nil {
				return nil, err
			}
			defer release()
		}
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(q.timeout, route.timeout))
		defer cancel()
		return serve(ctx, q, body)
	}
}

// routed returns a handler that sends a route's requests to the partition's owner, which must list the route in
// [services.listen].
func (s *services) routed(route ownerRoute) handler {
	return route.handler(func(ctx context.Context, q ownerQuery, body []byte) (any, error) {
		answer, err := s.attempt(ctx, route, q, body)
		if err == nil {
			answer, err = s.resolveMerge(ctx, q, answer)
		}
		if err != nil && retryable(err) {
			err = s.unavailable(q, err)
		}
		return answer, err
	})
}

// attempt sends a query to its partition's current owner, once.
func (s *services) attempt(ctx context.Context, route ownerRoute, q ownerQuery, body []byte) (any, error) {
	m := s.node.term.Load()
	if m == nil {
		return nil, errNoMember
	}
	if peers := m.successors.Load(); peers != nil && q.key != "" {
		return s.askSuccessors(ctx, *peers, route.name, body)
	}
	owner := m.member.Owner(s.partition(q))
	switch owner.ID {
	case "":
		return nil, fmt.Errorf("%w: it has no owner", actors.ErrUnavailable)
	case m.member.ID():
		return s.local(ctx, m, q)
	default:
		return s.forward(ctx, owner, route.name, body)
	}
}

// askSuccessors serves a query on a node that has left the cluster, and so no longer learns the owners. It asks
// each of the remaining nodes, of which all but the owner refuse.
func (s *services) askSuccessors(ctx context.Context, peers []cluster.Peer, request string, body []byte) (any, error) {
	for _, peer := range peers {
		answer, err := s.forward(ctx, cluster.Ownership{ID: peer.ID, Owner: peer.Name}, request, body)
		if err == nil || !retryable(err) {
			return answer, err
		}
	}
	return nil, errNoMember
}

// partition returns the partition that a query concerns.
func (s *services) partition(q ownerQuery) int {
	if q.key == "" {
		return q.partition
	}
	return rules.KeyGroup(q.key, s.node.installation.Partitions)
}

// local serves a query on this node. The response is valid only if the partition's owner has not changed
// meanwhile. [actors.Node] checks the lease.
func (s *services) local(ctx context.Context, m *memberTerm, q ownerQuery) (any, error) {
	p := s.partition(q)
	before := m.member.Owner(p)
	if before.ID != m.member.ID() {
		return nil, actors.ErrElsewhere
	}
	answer, err := q.serve(ctx, m.actors)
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
	if err := responseError(m); err != nil {
		return nil, err
	}
	return json.RawMessage(m.Data), nil
}

// unavailable returns a retryable error that names the partition, its owner and the remedy.
func (s *services) unavailable(q ownerQuery, err error) error {
	owner := "nobody"
	p := s.partition(q)
	if m := s.node.term.Load(); m != nil && m.member.Owner(p).Owner != "" {
		owner = m.member.Owner(p).Owner
	}
	message := fmt.Sprintf("partition %d, owned by %s, is not responding (%v): retry, and check `usher status`", p, owner, err)
	if q.key != "" {
		message += "; a request also waits while `usher forget` erases its user"
	}
	return unavailableError(message)
}

// listen serves the requests that other nodes address to this membership.
func (s *services) listen(m *memberTerm) error {
	answers := map[string]handler{
		"status":     s.ownReport,
		"ping":       func(context.Context, []byte) (any, error) { return struct{}{}, nil },
		"count":      decoding(s.pollJob),
		"candidates": s.candidatesHandler(m),
		"pace":       func(ctx context.Context, _ []byte) (any, error) { return awaitBacklog(ctx, m.actors), nil },
	}
	maps.Copy(answers, memberHandlers(m.actors))
	for _, route := range []ownerRoute{
		inspectRoute(), s.explainRoute(), s.erasureRoute(), memberRoute(), reconcileRoute(), s.unsavedRoute(), s.transitionProgressRoute(),
		profileRoute(false), profileRoute(true), s.transferProgressRoute(), s.contactRoute(), addressesRoute(), s.addressRecordRoute(), guestRoute(),
		s.consistentRoute(memberRoute()), s.consistentRoute(profileRoute(false)), s.consistentRoute(profileRoute(true)),
		recordsRoute(),
	} {
		answers[route.name] = route.handler(func(ctx context.Context, q ownerQuery, _ []byte) (any, error) { return s.local(ctx, m, q) })
	}
	var err error
	m.requests, err = s.nc.Subscribe(subject.NodeRequest(m.member.ID(), "*"), func(r *nats.Msg) {
		answer := answers[r.Subject[strings.LastIndexByte(r.Subject, '.')+1:]]
		if answer == nil {
			return // a request from a newer version
		}
		s.begin(s.forwardedSlots, func(ctx context.Context) { s.logSendError(r.Subject, respond(ctx, r, answer)) })
	})
	if err != nil {
		return fmt.Errorf("answer other nodes: %w", err)
	}
	return nil
}

func respond(ctx context.Context, r *nats.Msg, answer handler) error {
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

// decoding returns a handler that passes the decoded request to serve.
func decoding[R any](serve func(context.Context, *R) (any, error)) handler {
	return func(ctx context.Context, body []byte) (any, error) {
		var r R
		if err := json.Unmarshal(body, &r); err != nil {
			return nil, fmt.Errorf("%w: %w", errRequest, err)
		}
		return serve(ctx, &r)
	}
}

// call sends a request to a handler, and returns its response.
func call[A any](ctx context.Context, handle handler, request any) (*A, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	return typed[A](handle(ctx, body))
}

// typed converts a handler's response, which is JSON if it came from another node.
func typed[A any](found any, err error) (*A, error) {
	if err != nil {
		return nil, err
	}
	switch found := found.(type) {
	case json.RawMessage:
		a := new(A)
		return a, json.Unmarshal(found, a)
	case *A:
		return found, nil
	case A:
		return &found, nil
	default:
		return nil, errors.ErrUnsupported
	}
}
