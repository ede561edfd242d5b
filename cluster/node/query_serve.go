package node

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/wire/ingest"
)

// requestsMax bounds a node's concurrent requests from clients, and separately those from other nodes.
// Further requests wait in the subscription.
const questionsMax = 64

// requestTimeout bounds the handling of one request.
const answerMax = reconcileMax + 2*time.Second

// services serves queries on NATS for the whole cluster, and asks other nodes where necessary.
type services struct {
	ctx    context.Context // ends when the services stop
	cancel context.CancelFunc
	node   *Node
	nc     *nats.Conn
	log    *slog.Logger
	logs   *journal.Journal
	past   *past.Reader
	asked  []*nats.Subscription

	batches *ingest.Receiver

	forecasts forecasts
	examined  examination
	erasures  erasureJobs
	transfers transferCheck
	flagNames atomic.Pointer[flagNames]

	stopping  sync.Mutex           // keeps new work from starting while stop waits
	countings map[string]*counting // by the client's job name; guarded by stopping

	slots   chan struct{} // limits requests from clients
	passed  chan struct{} // limits forwarded requests separately, so that two nodes cannot deadlock
	running sync.WaitGroup
}

// handler decodes a request's body and returns the response.
type answerFunc = api.Handler

// errRequest is returned for an invalid request.
var errRequest = errors.New("invalid request")

// startServices subscribes to all queries and commands.
func startServices(n *Node) (*services, error) {
	nc := n.conn.NATS()
	s := &services{
		node: n, nc: nc, log: n.log,
		slots: make(chan struct{}, questionsMax), passed: make(chan struct{}, questionsMax), countings: make(map[string]*counting),
		erasures:  erasureJobs{byID: make(map[string]*erasureJob)},
		forecasts: forecasts{free: make(chan struct{}, 1), past: make(chan struct{}, 1)}, examined: examination{free: make(chan struct{}, 1)},
	}
	var err error
	if s.logs, err = journal.New(nc, n.installation.Partitions); err != nil {
		return nil, err
	}
	s.past = past.New(n.conn.Definitions(), n.rules, s.logs, recorded.SessionConfig(&n.installation))
	if s.batches, err = receiveBatches(n); err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	commands := append(s.commands(), destinationCommands(n.destinations)...)
	commands = append(commands, syncPreviewCommand(n.syncs))
	if err := errors.Join(s.subscribe(s.queries()), s.subscribe(commands), n.conn.OfferConsumers(), n.conn.RefuseStrays(), s.listen(n.current.Load())); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	s.running.Go(func() { n.conn.RejectStrays(s.ctx, n.installation.Partitions, func() { n.strays.Add(1) }) })
	return s, nil
}

// stop stops serving. Pending requests, and those that arrive before the connection closes, get a retryable
// error.
func (s *services) stop() error {
	var err error
	s.stopping.Lock()
	for _, sub := range s.asked {
		err = errors.Join(err, sub.Drain())
	}
	s.cancel()
	s.stopping.Unlock()
	s.running.Wait()
	s.batches.Close()
	return err
}

// concurrently runs each request in its own goroutine, because one may wait for a partition's takeover.
func (s *services) answering(answer answerFunc) nats.MsgHandler {
	return func(r *nats.Msg) {
		s.begin(s.slots, func(ctx context.Context) { s.answered(r.Subject, respond(ctx, r, answer)) })
	}
}

// begin runs a request once a slot is free. After stop, it runs the request at once with a cancelled context.
func (s *services) begin(slots chan struct{}, run func(context.Context)) {
	s.stopping.Lock()
	if s.ctx.Err() != nil {
		s.stopping.Unlock()
		run(s.ctx)
		return
	}
	s.running.Add(1)
	s.stopping.Unlock()
	select {
	case slots <- struct{}{}:
	case <-s.ctx.Done():
		defer s.running.Done()
		run(s.ctx)
		return
	}
	go func() {
		defer s.running.Done()
		defer func() { <-slots }()
		ctx, cancel := context.WithTimeout(s.ctx, answerMax)
		defer cancel()
		run(ctx)
	}()
}

func (s *services) answered(subject string, err error) {
	if err != nil {
		s.log.Warn("could not send a response", "subject", subject, "err", err)
	}
}

func errorStatus(err error) string {
	var refused *refusal
	var declared *api.Error
	switch {
	case errors.As(err, &declared):
		return strconv.Itoa(declared.Status)
	case errors.As(err, &refused):
		return refused.code
	case errors.Is(err, actors.ErrAudience):
		return codeAudience
	case errors.Is(err, errRequest), errors.Is(err, past.ErrThen), errors.Is(err, subject.ErrNoKey), errors.Is(err, subject.ErrKeyTooLong):
		return codeRequest
	case again(err):
		return codeUnavailable
	default:
		return "500"
	}
}
