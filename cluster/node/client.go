package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/membership"
)

// keyRequest names one user, for example on usher.session and usher.forget.
type keyRequest struct {
	Key membership.UserKey `json:"key"`
}

var (
	// ErrNobody is returned when no node is subscribed to the request's subject.
	ErrNobody = errors.New("no Usher node is running")
	// ErrNoAnswer is returned when a node is subscribed, but no response arrives in time.
	ErrNoAnswer = errors.New("no node responded in time")
)

// Inspect returns a user's state. While the partition moves, it retries for up to 10 s or until ctx ends.
func Inspect(ctx context.Context, nc *nats.Conn, key membership.UserKey) (*actors.Inspection, error) {
	return ask[actors.Inspection](ctx, nc, subject.RequestSession, keyRequest{key}, quickTimeouts())
}

// Explain returns why a user is or is not a member of an audience. It retries as [Inspect] does. The error
// wraps [actors.ErrAudience] if there is no such audience.
func Explain(ctx context.Context, nc *nats.Conn, key membership.UserKey, audience membership.AudienceKey) (*membership.Explanation, error) {
	return ExplainMore(ctx, nc, past.Question{Key: key, Audience: audience})
}

// replayTimeout bounds an explanation that reads a log.
const replayTimeout = time.Minute

// ExplainMore is [Explain] for a past time, a projection or a hypothetical event. A query that needs the log
// takes about a second for every few hundred thousand messages in the user's partition, and at most a minute.
// The error wraps [past.ErrThen] if the hypothetical event is invalid.
func ExplainMore(ctx context.Context, nc *nats.Conn, q past.Question) (*membership.Explanation, error) {
	return askExplanation(ctx, nc, subject.RequestExplain, q)
}

// ExplainWithNearMisses is [ExplainMore] with each condition's [membership.NearMiss]. It omits them if the connection
// lacks an operator's permissions, or the nodes are too old.
func ExplainWithNearMisses(ctx context.Context, nc *nats.Conn, q past.Question) (*membership.Explanation, error) {
	x, err := askExplanation(ctx, nc, requestNearMisses, q)
	if errors.Is(err, nats.ErrPermissionViolation) || errors.Is(err, ErrNobody) {
		return ExplainMore(ctx, nc, q)
	}
	return x, err
}

func askExplanation(ctx context.Context, nc *nats.Conn, subj string, q past.Question) (*membership.Explanation, error) {
	p := quickTimeouts()
	if q.Recorded() {
		p = timeouts{attempt: replayTimeout / 4, total: replayTimeout}
	}
	x, err := ask[membership.Explanation](ctx, nc, subj, q, p)
	if err == nil && q.At > 0 && x.At != q.At {
		err = fmt.Errorf("%s: the responding node is too old to explain a past time", subj)
	}
	return x, err
}

// Forget erases a user from the log, the membership records and the snapshots. It returns when that is done,
// or fails after 30 s and may then be called again.
func Forget(ctx context.Context, nc *nats.Conn, key membership.UserKey) error {
	_, err := ask[struct{}](ctx, nc, subject.RequestForget, keyRequest{key}, timeouts{attempt: eraseTimeout + 2*time.Second, total: 3 * eraseTimeout})
	return err
}

// partitionRequest names one partition, for example on usher.reconcile. reconcileAnswer has the number of
// membership records that were repaired.
type partitionRequest struct {
	Partition int `json:"partition"`
}

type reconcileAnswer struct {
	Ended int `json:"ended"`
}

// Reconcile compares every membership record with its user's state, and repairs each difference with a
// transition. It returns their number.
func Reconcile(ctx context.Context, nc *nats.Conn) (ended int, err error) {
	s, err := Status(ctx, nc)
	if err != nil {
		return 0, err
	}
	// All at once, so that they share one read of the records.
	answers, err := parallel.Map(len(s.Partitions), len(s.Partitions), func(p int) (*reconcileAnswer, error) {
		return ask[reconcileAnswer](ctx, nc, subject.RequestReconcile, partitionRequest{s.Partitions[p].Partition},
			timeouts{attempt: reconcileTimeout + 2*time.Second, total: 3 * reconcileTimeout})
	})
	for _, answer := range answers {
		if answer != nil {
			ended += answer.Ended
		}
	}
	return ended, err
}

// Status returns the status of the installation's nodes and partitions.
func Status(ctx context.Context, nc *nats.Conn) (*ClusterStatus, error) {
	return ask[ClusterStatus](ctx, nc, subject.RequestStatus, struct{}{}, quickTimeouts())
}

// Counts returns the size of each audience. It retries as [Inspect] does.
func Counts(ctx context.Context, nc *nats.Conn) (*AllCounts, error) {
	return ask[AllCounts](ctx, nc, subject.RequestMembers, membersRequest{}, quickTimeouts())
}

// AwaitRevision waits until every partition has activated the revision or a later one, and returns the status
// at that time. The error wraps [ErrNobody] if no node is running, in which case the revision takes effect
// when one starts, or [nats.ErrPermissionViolation] if the user may not query the status.
func AwaitRevision(ctx context.Context, nc *nats.Conn, revision uint64) (*ClusterStatus, error) {
	return awaitStatus(ctx, nc, func(s *ClusterStatus) bool { return s.InForce(revision) })
}

// AwaitApplied is [AwaitRevision], but also waits until the revision's transitions are stored.
func AwaitApplied(ctx context.Context, nc *nats.Conn, revision uint64) (*ClusterStatus, error) {
	return awaitStatus(ctx, nc, func(s *ClusterStatus) bool { return s.Applied() >= revision })
}

// AwaitChange is [AwaitApplied] for a stored change. A pause or deletion does not wait for earlier backfills.
func AwaitChange(ctx context.Context, nc *nats.Conn, change *bus.Change) (*ClusterStatus, error) {
	return awaitStatus(ctx, nc, func(s *ClusterStatus) bool {
		_, applied := s.Reached(change)
		return applied
	})
}

func awaitStatus(ctx context.Context, nc *nats.Conn, reached func(*ClusterStatus) bool) (*ClusterStatus, error) {
	for attempt := 0; ; attempt++ {
		s, err := Status(ctx, nc)
		if err == nil && reached(s) {
			return s, nil
		}
		if errors.Is(err, ErrNobody) || errors.Is(err, nats.ErrPermissionViolation) {
			return s, err
		}
		if err := retry.Sleep(ctx, retry.Backoff(attempt, retryDelay, 5*retryDelay)); err != nil {
			return nil, err
		}
	}
}

// timeouts are the wait for a response before a query is sent again, and the limit for all attempts.
type timeouts struct{ attempt, total time.Duration }

// quickTimeouts are for queries that are answered at once or not at all. The server keeps routing queries to
// a frozen or partitioned node until it notices, so the client resends early and takes the first response.
func quickTimeouts() timeouts { return timeouts{attempt: queryTimeout / 2, total: 10 * time.Second} }

// retryDelay is the wait after a retryable error.
const retryDelay = 20 * time.Millisecond

// ask sends a query to any node and decodes the response.
func ask[A any](ctx context.Context, nc *nats.Conn, subj string, request any, p timeouts) (*A, error) {
	data, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, p.total)
	defer cancel()
	m, err := firstResponse(ctx, nc, subj, data, p.attempt)
	switch {
	case errors.Is(err, nats.ErrNoResponders):
		err = ErrNobody
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%w: %w", ErrNoAnswer, err)
	case err == nil:
		err = responseError(m)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", subj, err)
	}
	answer := new(A)
	if err := json.Unmarshal(m.Data, answer); err != nil {
		return nil, fmt.Errorf("%s: invalid response: %w", subj, err)
	}
	return answer, nil
}

// firstResponse sends a query until it gets a final response. It resends after attempt without a response,
// and after retryDelay for a retryable error. All queries are idempotent, and the attempts share one inbox,
// so a late response to an earlier attempt counts. At ctx's deadline it returns the last retryable response,
// if there was one.
func firstResponse(ctx context.Context, nc *nats.Conn, subj string, data []byte, attempt time.Duration) (*nats.Msg, error) {
	query := &nats.Msg{Subject: subj, Reply: nc.NewInbox(), Data: data}
	before := nc.LastError()
	responses, err := newInbox(nc, query.Reply)
	if err != nil {
		return nil, err
	}
	defer responses.close()
	var last *nats.Msg
	for {
		if err := publish(ctx, nc, query, attempt, before); err != nil {
			return nil, err
		}
		m, err := responses.next(ctx, attempt)
		for err == nil && m.Header.Get(micro.ErrorCodeHeader) == statusUnavailable {
			last = m
			m, err = responses.next(ctx, retryDelay)
		}
		switch {
		case err == nil:
			return m, nil
		case ctx.Err() != nil && last != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded):
			return last, nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case !errors.Is(err, context.DeadlineExceeded):
			return nil, err
		}
	}
}

// publish sends a query and detects a permission violation. The server reports that asynchronously, but
// before it answers a later ping. Earlier and unrelated errors of the connection are ignored.
func publish(ctx context.Context, nc *nats.Conn, query *nats.Msg, wait time.Duration, before error) error {
	if err := nc.PublishMsg(query); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if nc.FlushWithContext(ctx) != nil {
		return nil // the wait for the response reports the failure
	}
	last := nc.LastError()
	if last == before || !errors.Is(last, nats.ErrPermissionViolation) { //nolint:errorlint // compares identity
		return nil
	}
	if text := last.Error(); strings.Contains(text, `"`+query.Subject+`"`) || strings.Contains(text, `"`+query.Reply+`"`) {
		return last
	}
	return nil
}

// inboxMax bounds the unread responses to the attempts of one query.
const inboxMax = 64

// inbox receives the responses to a query. A synchronous subscription would allocate a
// channel of 512 KB for them.
type inbox struct {
	sub       *nats.Subscription
	responses chan *nats.Msg
	closed    chan struct{}
}

func newInbox(nc *nats.Conn, subject string) (*inbox, error) {
	in := &inbox{responses: make(chan *nats.Msg, inboxMax), closed: make(chan struct{}, 1)}
	var err error
	if in.sub, err = nc.ChanSubscribe(subject, in.responses); err != nil {
		return nil, err
	}
	in.sub.SetClosedHandler(func(string) {
		select {
		case in.closed <- struct{}{}:
		default:
		}
	})
	return in, nil
}

func (in *inbox) close() { _ = in.sub.Unsubscribe() } // fails only if the connection is closed

// next returns the next response, or [context.DeadlineExceeded] if none arrives in time.
func (in *inbox) next(ctx context.Context, wait time.Duration) (*nats.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	select {
	case m := <-in.responses:
		if len(m.Data) == 0 && m.Header.Get("Status") == "503" {
			return nil, nats.ErrNoResponders
		}
		return m, nil
	case <-in.closed:
		return nil, nats.ErrConnectionClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Ask sends a query to any node and decodes the response. It repeats the request after a
// quarter of timeout without a response, and at once while a partition moves. The error
// wraps [ErrNobody] if no node serves the subject; see also [ErrorCode].
func Ask[Resp any](ctx context.Context, nc *nats.Conn, subj string, request any, timeout time.Duration) (*Resp, error) {
	return ask[Resp](ctx, nc, subj, request, timeouts{attempt: timeout / 4, total: timeout})
}

// ErrorCode returns the code of a query's error, such as "audience_not_found".
func ErrorCode(err error) string {
	_, code := classify(err)
	return code
}
