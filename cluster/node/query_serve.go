package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/semaphore"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/api/visible"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/report/why"
	"github.com/usher-audiences/usher/rules"
)

// The SDK, the CLI, gateways and other nodes send their requests over NATS. This file subscribes to them, bounds how
// many run at once, and tells the senders to retry when the node stops. The other query files have the handlers.

// requestsMax bounds a node's concurrent requests from clients, and separately those from other nodes.
// Further requests wait in the subscription.
const requestsMax = 64

// requestTimeout bounds the handling of one request.
const requestTimeout = reconcileTimeout + 2*time.Second

// services serves queries on NATS for the whole cluster, and asks other nodes where necessary.
type services struct {
	ctx           context.Context // ends when the services stop
	cancel        context.CancelFunc
	node          *Node
	nc            *nats.Conn
	log           *slog.Logger
	logs          *journal.Journal
	past          *past.Reader
	subscriptions []*nats.Subscription

	batches *ingest.Receiver

	previewer   previewer
	doctorCache doctorCache
	replays     why.Replays
	compiled    atomic.Pointer[rules.RuleSet] // by rulesSince, for a revision that no partition of this node has
	erasures    erasureJobs
	erased      erasedEvents
	transfers   transferCheck
	merges      *settler
	visibility  *visible.Reader

	nameReads parallel.SharedRead[*flagNames]
	names     *flagNames // the result of the last read, for the next one

	stopping    sync.Mutex             // keeps new work from starting while stop waits
	previewJobs map[string]*previewJob // by the client's job name; guarded by stopping

	slots          *semaphore.Weighted // limits requests from clients
	forwardedSlots *semaphore.Weighted // limits forwarded requests separately, so that two nodes cannot deadlock
	running        sync.WaitGroup
	nextRequest    chan func() // to a worker that waits

	consistentSlots *semaphore.Weighted // limits consistent look-ups, which give up their other slot
}

// handler decodes a request's body and returns the response.
type handler = api.Handler

// startServices subscribes to all queries and commands.
func startServices(n *Node) (*services, error) {
	nc := n.conn.NATS()
	s := &services{
		node: n, nc: nc, log: n.log,
		slots: semaphore.NewWeighted(requestsMax), forwardedSlots: semaphore.NewWeighted(requestsMax), previewJobs: make(map[string]*previewJob),
		merges:    newSettler(),
		erasures:  erasureJobs{byID: make(map[string]*erasureJob)},
		previewer: previewer{slot: semaphore.NewWeighted(1), backtestSlot: semaphore.NewWeighted(1)}, doctorCache: newDoctorCache(n),
	}
	s.consistentSlots = semaphore.NewWeighted(consistentMax)
	s.nextRequest = make(chan func())
	var err error
	if s.logs, err = journal.New(nc, n.installation.Partitions); err != nil {
		return nil, err
	}
	s.past = past.New(n.conn.Definitions(), n.activeRules, s.logs, recorded.SessionConfig(&n.installation))
	if s.batches, err = receiveBatches(n); err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.visibility = visible.NewReader(s.ctx, nc, queryTimeout)
	n.destinations = destination.NewService(n.conn, destination.ServiceConfig{
		Open: n.config.OpenDestination, Secrets: n.secrets, Recipient: s.recipient, Peers: n.peerIDs, Self: n.ownID, Logger: n.log,
		ModelSyncs: n.syncs.ByModel,
	})
	commands := append(s.commands(), destinationCommands(n.destinations)...)
	commands = append(commands, syncPreviewCommand(n.syncs), n.setSecretCommand())
	if err := errors.Join(s.subscribe(s.queries()), s.subscribe(commands), n.conn.OfferConsumers(), n.conn.RefuseStrays(), s.listen(n.term.Load())); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	// Other connections find no responder until the server has the subscriptions. If the flush fails, a
	// reconnection sends them.
	_ = nc.FlushTimeout(queryTimeout)
	s.running.Go(func() { n.conn.RejectStrays(s.ctx, n.installation.Partitions, func() { n.strays.Add(1) }) })
	s.running.Go(func() { s.merges.run(s.ctx, s.transferRound) })
	health := newHealthCollector()
	n.metrics.MustRegister(health)
	s.running.Go(func() { health.run(s.ctx, n.health) })
	return s, nil
}

// stop stops serving. Pending requests, and those that arrive before the connection closes, get a retryable
// error.
func (s *services) stop() error {
	var err error
	s.stopping.Lock()
	for _, sub := range s.subscriptions {
		err = errors.Join(err, sub.Drain())
	}
	s.cancel()
	s.stopping.Unlock()
	s.running.Wait()
	s.batches.Close()
	return err
}

// concurrently runs each request on a worker of its own, because one may wait for a partition's takeover.
func (s *services) concurrently(answer handler) nats.MsgHandler {
	return func(r *nats.Msg) {
		s.begin(s.slots, func(ctx context.Context) { s.logSendError(r.Subject, respond(ctx, r, answer)) })
	}
}

// begin runs a request once a slot is free. After stop, it runs the request at once with a cancelled context.
func (s *services) begin(slots *semaphore.Weighted, run func(context.Context)) {
	s.stopping.Lock()
	if s.ctx.Err() != nil {
		s.stopping.Unlock()
		run(s.ctx)
		return
	}
	s.running.Add(1)
	s.stopping.Unlock()
	if slots.Acquire(s.ctx, 1) != nil {
		defer s.running.Done()
		run(s.ctx)
		return
	}
	request := func() {
		defer s.running.Done()
		release := sync.OnceFunc(func() { slots.Release(1) })
		defer release()
		ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
		defer cancel()
		run(context.WithValue(ctx, slotKey{}, release))
	}
	select {
	case s.nextRequest <- request:
	default:
		s.running.Go(func() { s.work(request) })
	}
}

// work runs a request, and then further ones until the services stop. A new goroutine for each would have to grow
// its stack, which takes a tenth of a look-up's time. The slots bound the workers.
func (s *services) work(request func()) {
	for {
		request()
		select {
		case request = <-s.nextRequest:
		case <-s.ctx.Done():
			return
		}
	}
}

// slotKey is the context key of the function that releases a request's slot.
type slotKey struct{}

// releaseSlot frees the slot that [services.begin] took for a request, which another limit must bound from then on.
// An HTTP request has no slot.
func releaseSlot(ctx context.Context) {
	if release, ok := ctx.Value(slotKey{}).(func()); ok {
		release()
	}
}

func (s *services) logSendError(subject string, err error) {
	if err != nil {
		s.log.Warn("could not send a response", "subject", subject, "err", err)
	}
}

func (s *services) subscribe(queries []api.Query) error {
	s.stopping.Lock()
	defer s.stopping.Unlock()
	for _, q := range queries {
		sub, err := s.nc.QueueSubscribe(q.Subject, subject.Queue, s.concurrently(q.Serve))
		if err != nil {
			return fmt.Errorf("answer %s: %w", q.Subject, err)
		}
		s.subscriptions = append(s.subscriptions, sub)
	}
	return nil
}
