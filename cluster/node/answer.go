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

// questionsMax bounds the requests that a node answers at a time, and again
// those that other nodes pass on to it. Beyond it they wait in the
// subscription.
const questionsMax = 64

// answerMax bounds the answering of one request.
const answerMax = reconcileMax + 2*time.Second

// services answers requests on NATS for the whole cluster: what another node
// knows it asks there.
type services struct {
	ctx    context.Context // ends the answering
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

	stopping  sync.Mutex           // excludes that something begins while stop waits
	countings map[string]*counting // under stopping: by the asker's name for it

	slots   chan struct{} // of requests
	passed  chan struct{} // of those that other nodes pass on: none waits for a slot of another node
	running sync.WaitGroup
}

// answerFunc reads a request's body and returns what to answer.
type answerFunc = api.Handler

// errRequest is returned for a request that cannot be read.
var errRequest = errors.New("invalid request")

// startServices begins to answer, until stop.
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

// stop ends the answering. Who still waits for an answer, or comes until the
// connection is closed, is told to ask again.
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

// answering runs each request on a goroutine of its own, since one may wait
// for a partition that is being taken over.
func (s *services) answering(answer answerFunc) nats.MsgHandler {
	return func(r *nats.Msg) {
		s.begin(s.slots, func(ctx context.Context) { s.answered(r.Subject, respond(ctx, r, answer)) })
	}
}

// begin runs a request once there is a slot. After the end of the answering it
// runs at once and finds that its context has ended.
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
