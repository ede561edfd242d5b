// Package workers hands the transitions of a destination with `to: workers` to the NATS clients that request them.
//
// Any node receives a worker's request. Unless it serves the group, it passes the request on to the node that does,
// which responds to the worker directly. One node at a time has a request, so that no transition is sent in response
// to one that has been answered.
//
// hub.go receives and forwards a request, and queue.go keeps it waiting. sender.go responds with a transition, and
// receives the acknowledgement. transfer.go moves that last step to another node, when this one stops.
package workers

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/work"
)

const (
	// WaitingMax bounds a group's waiting requests at a node.
	WaitingMax = 1024
	// forwardingMax bounds the requests, of all groups, for which a node seeks the serving node.
	forwardingMax = 8 * WaitingMax
	// workerIDMax is how many bytes of a worker's id count.
	workerIDMax = 64

	// forwardPrefix and a group's name are the subject on which the serving node takes requests from the others.
	forwardPrefix = "usher.destinations.workers."
	// While no node serves a group, a request is offered again with this backoff.
	forwardWaitMin = 10 * time.Millisecond
	forwardWaitMax = 500 * time.Millisecond
)

// Hub is a node's end of the protocol, for all groups.
type Hub struct {
	nc      *nats.Conn
	id      string // in the subjects of acknowledgements
	exists  func(ctx context.Context, group string) (bool, error)
	running sync.WaitGroup // the calls of forward

	// mu guards the fields below, and every queue.
	mu sync.Mutex
	// queues has the groups that have had a Sender. None is removed.
	queues map[string]*queue
	// attempts has those without a result, by the subject of their acknowledgements. They outlast [Sender.Serve], so
	// a worker can still acknowledge here after the pin has moved (rule 36a of docs/internals/protocol.md).
	attempts map[string]*attempt
	// forwarding has the requests that seek the serving node, by group. No inner map is empty.
	forwarding map[string]map[*request]context.CancelFunc
	forwarded  int // the number of requests in forwarding
	// transferred has the attempts that another node has adopted. It responds to their workers.
	transferred map[string]bool
}

// request is a worker's request for a transition.
type request struct {
	Reply  string        `json:"reply"`
	Worker string        `json:"worker,omitempty"`
	Wait   time.Duration `json:"wait"` // what is left of work.Wait

	expiry *time.Timer // set while it is in a queue
}

// NewHub returns a hub. It starts nothing.
func NewHub(nc *nats.Conn, exists func(ctx context.Context, group string) (bool, error)) *Hub {
	return &Hub{
		nc:          nc,
		id:          rand.Text(),
		exists:      exists,
		queues:      make(map[string]*queue),
		attempts:    make(map[string]*attempt),
		forwarding:  make(map[string]map[*request]context.CancelFunc),
		transferred: make(map[string]bool),
	}
}

// Start receives the workers' messages until stop is called. Call that after the last Write has returned.
func (h *Hub) Start() (stop func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	requests, requestsErr := h.nc.QueueSubscribe(work.Next("*"), subject.Queue, func(m *nats.Msg) { h.next(ctx, m) })
	acks, acksErr := h.nc.Subscribe(work.AckSubject("*", h.id, "*"), h.acknowledge)
	leaves, leavesErr := h.nc.Subscribe(work.Leave("*"), h.leave)
	stop = func() {
		for _, sub := range []*nats.Subscription{requests, acks, leaves} {
			_ = sub.Drain() // it fails only without a subscription or a connection
		}
		h.mu.Lock() // so that next starts no forwarding once the wait has begun
		cancel()
		h.mu.Unlock()
		h.running.Wait()
	}
	return stop, errors.Join(requestsErr, acksErr, leavesErr)
}

// Serves reports whether this node hands out a group's transitions.
func (h *Hub) Serves(group string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.queues[group].served()
}

// Load returns how many of a group's workers wait at this node, and how many hold a transition from it.
func (h *Hub) Load(group string) (waiting, busy int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	waiting = len(h.forwarding[group])
	if q := h.queues[group]; q != nil {
		waiting += len(q.waiting)
	}
	for ack := range h.attempts {
		if work.GroupOf(ack) == group {
			busy++
		}
	}
	return waiting, busy
}

func workerID(text string) string { return text[:min(len(text), workerIDMax)] }

// next receives a worker's request. It waits here if this node serves the group, and is otherwise forwarded.
func (h *Hub) next(ctx context.Context, m *nats.Msg) {
	if !subject.IsInbox(m.Reply) {
		return
	}
	group := work.GroupOf(m.Subject)
	r := &request{Reply: m.Reply, Worker: workerID(m.Header.Get(work.HeaderWorker)), Wait: work.Wait}
	h.mu.Lock()
	defer h.mu.Unlock()
	q := h.queues[group]
	crowded := len(h.forwarding[group]) >= WaitingMax || h.forwarded >= forwardingMax
	switch {
	case q.served():
		q.add(r)
	case !work.ValidGroup(group):
		h.respond(r.Reply, errNoGroup(group))
	case ctx.Err() != nil: // the hub has stopped, and the worker will ask another
		h.respond(r.Reply, nil)
	case crowded:
		h.respond(r.Reply, errCrowded())
	default:
		h.startForwarding(ctx, group, r)
	}
}

// startForwarding forwards a request in the background. The caller holds h.mu.
func (h *Hub) startForwarding(ctx context.Context, group string, r *request) {
	ctx, cancel := context.WithTimeout(ctx, work.Wait)
	if h.forwarding[group] == nil {
		h.forwarding[group] = make(map[*request]context.CancelFunc)
	}
	h.forwarding[group][r] = cancel
	h.forwarded++
	h.running.Go(func() {
		defer cancel()
		h.forward(ctx, group, *r)
		h.endForwarding(group, r)
	})
}

func (h *Hub) endForwarding(group string, r *request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forwarded--
	delete(h.forwarding[group], r)
	if len(h.forwarding[group]) == 0 {
		delete(h.forwarding, group)
	}
}

// forward passes a request to the node that serves its group, or responds to it if none does before ctx ends.
func (h *Hub) forward(ctx context.Context, group string, r request) {
	deadline, _ := ctx.Deadline()
	for n := 0; ctx.Err() == nil; n++ {
		r.Wait = time.Until(deadline)
		body, _ := json.Marshal(r) // it has no value that can fail
		// A silent node may have the request, so this one does not respond before the request has expired.
		_, err := h.nc.Request(forwardPrefix+group, body, r.Wait+forwardWaitMax)
		if err == nil {
			return
		}
		if n == 0 && h.unknown(ctx, group) {
			h.respond(r.Reply, errNoGroup(group))
			return
		}
		_ = retry.Sleep(ctx, retry.Backoff(n, forwardWaitMin, forwardWaitMax)) // the loop checks ctx
	}
	h.respond(r.Reply, nil)
}

// unknown reports whether a group is sure not to exist.
func (h *Hub) unknown(ctx context.Context, group string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	exists, err := h.exists(ctx, group)
	return err == nil && !exists
}

// leave ends a worker's waiting requests. Every node receives it.
func (h *Hub) leave(m *nats.Msg) {
	group, worker := work.GroupOf(m.Subject), workerID(string(m.Data))
	if worker == "" {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for r, cancel := range h.forwarding[group] {
		if r.Worker == worker {
			cancel()
		}
	}
	if q := h.queues[group]; q != nil {
		q.dismiss(func(r *request) bool { return r.Worker == worker })
	}
}

// respond sends a response without a body, if the message asked for one.
func (h *Hub) respond(reply string, refusal *api.Error) {
	if !subject.IsInbox(reply) {
		return
	}
	m := &nats.Msg{Subject: reply}
	if refusal != nil {
		m.Header = nats.Header{
			micro.ErrorHeader:     {refusal.Detail},
			micro.ErrorCodeHeader: {strconv.Itoa(refusal.Status)},
			"Usher-Error-Code":    {refusal.Code},
		}
	}
	_ = h.nc.PublishMsg(m) // if lost, the worker times out
}

func errNoGroup(group string) *api.Error {
	return api.Errorf(http.StatusNotFound, work.CodeNoGroup,
		"there is no worker group %.80q: apply a destination of that name with `to: workers`", group)
}

func errCrowded() *api.Error {
	return api.Errorf(http.StatusServiceUnavailable, api.CodeUnavailable,
		"too many workers are waiting (the limit is %d for a group): retry later, or run fewer", WaitingMax)
}
