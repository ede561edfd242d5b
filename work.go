package usher

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/work"
)

// ErrNoGroup is returned by [Client.Work] when no destination with `to: workers` has the given name.
var ErrNoGroup = errors.New("there is no such worker group")

const (
	// workRequestTimeout exceeds a node's wait, because a transition that is sent to an abandoned request is delayed.
	workRequestTimeout = work.Wait + 2*time.Second
	// progressEveryMax lets a worker notice the loss of its node before another node hands the transition out again.
	progressEveryMax = 2 * time.Second
	// leaveEvery is how often stopping workers withdraw their requests. One may be on its way between two nodes.
	leaveEvery = 100 * time.Millisecond
)

// WorkOption configures [Client.Work].
type WorkOption func(*workConfig)

type workConfig struct{ workers int }

// WithWorkers runs n workers, so that the handler is called for up to n different users at once. The default and the
// minimum are 1.
func WithWorkers(n int) WorkOption {
	return func(c *workConfig) { c.workers = max(1, n) }
}

// Work joins a worker group, which is a destination with `to: workers`, and calls do for its share of the group's
// transitions until ctx ends; then it returns nil. Any number of processes can work for a group at once.
//
// Delivery is at-least-once and ordered per user; deduplicate by [Transition.ID]. After an error or a panic in do, any
// worker gets the transition again, with backoff, while other users' transitions continue. After the group's last
// attempt, or at once if the error wraps [ErrPark], it becomes a dead letter. The error's text is not stored, so log
// it in do. A panic is logged with [log/slog].
//
// The handler may take any time. Its context ends if the group has taken the transition back, as after the loss of a
// node, and 10 s after ctx. Work waits for running handlers.
//
// Work retries while NATS or the nodes are unavailable. It returns [ErrNoGroup] if the group does not exist or is
// deleted, [ErrClosed] if the connection is closed, and [nats.ErrPermissionViolation] if the group is denied.
func (c *Client) Work(ctx context.Context, name string, do func(context.Context, Transition) error, options ...WorkOption) error {
	cfg := workConfig{workers: 1}
	for _, o := range options {
		o(&cfg)
	}
	if !work.ValidGroup(name) {
		return fmt.Errorf("work for %q: %w: a name has 1 to 64 letters, digits and dashes", name, ErrNoGroup)
	}
	c.doubts.listens.Store(true)
	w := &worker{client: c, group: name, id: rand.Text(), handler: do}
	requesting, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	handling, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	defer interrupt()
	var running sync.WaitGroup
	for range cfg.workers {
		running.Go(func() { fail(w.run(requesting, handling)) })
	}
	<-requesting.Done()

	grace := time.AfterFunc(shutdownGrace, interrupt)
	defer grace.Stop()
	w.leave()
	stopLeaving := retry.Every(leaveEvery, func(time.Time) { w.leave() })
	running.Wait()
	stopLeaving()
	if c.nc.IsConnected() {
		_ = c.nc.FlushTimeout(attemptTimeout) // a lost acknowledgement causes a redelivery
	}
	if ctx.Err() == nil {
		return fmt.Errorf("work for %s: %w", name, context.Cause(requesting))
	}
	return nil
}

// worker is what the goroutines of one call of Work share.
type worker struct {
	client    *Client
	group, id string
	handler   func(context.Context, Transition) error
}

// run handles one transition at a time, until requesting ends or a retry is pointless. It never abandons a request.
func (w *worker) run(requesting, handling context.Context) error {
	request := &nats.Msg{Subject: work.Next(w.group), Header: nats.Header{work.HeaderWorker: {w.id}}}
	failures := 0
	for requesting.Err() == nil {
		m, err := w.client.nc.RequestMsg(request, workRequestTimeout)
		if err == nil && m.Header.Get(headerErrorCode) == "" {
			failures = 0
			if m.Header.Get(work.HeaderAck) != "" {
				w.handle(handling, m)
			}
			continue
		}
		if err := w.permanent(m, err); err != nil {
			return err
		}
		_ = retry.Sleep(requesting, retry.Backoff(failures, retryWaitMin, retryWaitMax)) // the loop checks the context
		failures++
	}
	return nil
}

// permanent returns why a failed request must not be repeated, or nil.
func (w *worker) permanent(response *nats.Msg, err error) error {
	last := w.client.nc.LastError()
	denied := errors.Is(last, nats.ErrPermissionViolation) && strings.Contains(last.Error(), work.Next(w.group))
	switch {
	case err == nil && response.Header.Get(headerErrorName) == work.CodeNoGroup:
		return fmt.Errorf("%w: apply a destination of that name with `to: workers`", ErrNoGroup)
	case errors.Is(err, nats.ErrConnectionClosed):
		return classify(err)
	case errors.Is(err, nats.ErrTimeout) && denied:
		return last
	}
	return nil
}

// leave has the waiting requests answered at once.
func (w *worker) leave() {
	_ = w.client.nc.Publish(work.Leave(w.group), []byte(w.id)) // if lost, they expire
}

// handle calls the handler and acknowledges. It awaits no confirmation, because the node keeps each user's order.
func (w *worker) handle(ctx context.Context, m *nats.Msg) {
	ack := work.Term // if it is unreadable, a later version can redrive it
	if t, err := w.client.decode(m.Subject, m.Data, m.Header); err == nil {
		held, release := w.hold(ctx, m.Header)
		err := callHandler(held, w.handler, t)
		release()
		if err == nil {
			ack = work.Ack
		} else if !errors.Is(err, ErrPark) {
			ack = work.Nak
		}
	}
	_ = w.client.nc.Publish(m.Header.Get(work.HeaderAck), []byte(ack)) // if lost, it is redelivered
}

// hold asks for more time until release is called. The context ends if the transition has been taken back.
func (w *worker) hold(ctx context.Context, header nats.Header) (held context.Context, release func()) {
	every := progressEveryMax
	if ms, err := strconv.Atoi(header.Get(work.HeaderAckWait)); err == nil && ms > 0 {
		every = min(every, time.Duration(ms)*time.Millisecond/3)
	}
	held, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	reports := time.AfterFunc(every, func() { // a quick handler needs no goroutine
		defer close(done)
		defer cancel()
		w.reportProgress(held, header.Get(work.HeaderAck), every)
	})
	return held, func() {
		cancel()
		if !reports.Stop() {
			<-done
		}
	}
}

// reportProgress returns when ctx ends, or the node refuses a report or is gone.
func (w *worker) reportProgress(ctx context.Context, to string, every time.Duration) {
	for ctx.Err() == nil {
		next := time.Now().Add(every)
		attempt, cancel := context.WithDeadline(ctx, next)
		m, err := w.client.nc.RequestWithContext(attempt, to, []byte(work.InProgress))
		cancel()
		refused := err == nil && m.Header.Get(headerErrorName) == work.CodeAckExpired
		if refused || errors.Is(err, nats.ErrNoResponders) {
			return
		}
		_ = retry.Sleep(ctx, time.Until(next)) // the loop checks ctx
	}
}
