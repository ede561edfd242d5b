package usher

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natslink"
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
	// confirmTimeout is the wait for the response to an acknowledgement or a ping.
	confirmTimeout = time.Second
	acknowledgeFor = 30 * time.Second
	// nodeGoneAfter exceeds the time that a node needs to reconnect to another server.
	nodeGoneAfter = 3 * time.Second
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
	w.leaveAfterReconnects(requesting)

	grace := time.AfterFunc(shutdownGrace, interrupt)
	defer grace.Stop()
	w.leave()
	stopLeaving := retry.Every(leaveEvery, func(time.Time) { w.leave() })
	running.Wait()
	stopLeaving()
	w.acknowledging.Wait()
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

	acknowledging sync.WaitGroup
}

// run handles one transition at a time, until requesting ends or a retry is pointless.
func (w *worker) run(requesting, handling context.Context) error {
	in, err := newWorkInbox(w.client.nc)
	if err != nil {
		return classify(err)
	}
	defer in.close()
	for failures := 0; requesting.Err() == nil; {
		m, err := w.request(handling, in)
		if err == nil && m.Header.Get(headerErrorCode) == "" {
			failures = 0
			w.handle(handling, m)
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

// request asks for a transition, but only on a working connection: requests that piled up during an outage would each
// take a transition afterwards. Meanwhile it handles those that answer earlier requests.
func (w *worker) request(handling context.Context, in *workInbox) (*nats.Msg, error) {
	if err := w.checkConnection(in.unanswered); err != nil {
		return nil, err
	}
	request := &nats.Msg{Subject: work.Next(w.group), Reply: in.newReply(), Header: nats.Header{work.HeaderWorker: {w.id}}}
	if err := w.client.nc.PublishMsg(request); err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(workRequestTimeout); ; {
		m, err := in.next(deadline)
		in.unanswered = err != nil
		switch {
		case err != nil:
			return nil, err
		case m.Subject != request.Reply:
			w.handle(handling, m)
		case m.Header.Get("Status") == "503":
			return nil, nats.ErrNoResponders
		default:
			return m, nil
		}
	}
}

// checkConnection returns an error unless the client is connected. With ping, the server must also respond.
func (w *worker) checkConnection(ping bool) error {
	switch nc := w.client.nc; {
	case nc.IsClosed():
		return nats.ErrConnectionClosed
	case !nc.IsConnected():
		return nats.ErrDisconnected
	case ping:
		ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout)
		defer cancel()
		return roundTrip(ctx, nc)
	}
	return nil
}

// permanent returns why a failed request must not be repeated, or nil.
func (w *worker) permanent(response *nats.Msg, err error) error {
	denial := natslink.Denial(w.client.nc, work.Next(w.group))
	switch {
	case err == nil && response.Header.Get(headerErrorName) == work.CodeNoGroup:
		return fmt.Errorf("%w: apply a destination of that name with `to: workers`", ErrNoGroup)
	case errors.Is(err, nats.ErrConnectionClosed):
		return classify(err)
	case errors.Is(err, nats.ErrTimeout) && denial != nil:
		return denial
	}
	return nil
}

// leave has the waiting requests answered at once.
func (w *worker) leave() {
	_ = w.client.nc.Publish(work.Leave(w.group), []byte(w.id)) // if lost, they expire
}

// leaveAfterReconnects withdraws the waiting requests after each reconnection, until ctx ends. Across accounts, a
// response to one of them is lost with the server that carried it.
func (w *worker) leaveAfterReconnects(ctx context.Context) {
	connected := w.client.nc.StatusChanged(nats.CONNECTED)
	defer w.client.nc.RemoveStatusListener(connected)
	for {
		select {
		case <-connected:
			w.leave()
		case <-ctx.Done():
			return
		}
	}
}

// handle calls the handler if a response has a transition. The acknowledgement is confirmed in the background,
// because the node keeps each user's order.
func (w *worker) handle(ctx context.Context, m *nats.Msg) {
	to := m.Header.Get(work.HeaderAck)
	if to == "" {
		return
	}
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
	w.acknowledging.Go(func() { w.acknowledge(ctx, to, ack) })
}

// acknowledge repeats an acknowledgement until the node responds, for at most acknowledgeFor. It is lost if the
// worker's or the node's server restarts, and the transition would be handled again. Once ctx has ended, or without a
// node for nodeGoneAfter, it makes no further attempt.
func (w *worker) acknowledge(ctx context.Context, to, ack string) {
	var absence absence
	for n, began := 0, time.Now(); time.Since(began) < acknowledgeFor; n++ {
		_, err := w.client.nc.Request(to, []byte(ack), confirmTimeout)
		if err == nil || w.client.nc.IsClosed() || absence.lasts(err) {
			return
		}
		if retry.Sleep(ctx, retry.Backoff(n, retryWaitMin, retryWaitMax)) != nil {
			return
		}
	}
}

// absence tells a node that is gone from one that is reconnecting.
type absence struct{ since time.Time }

// lasts notes a request's result, and reports whether there have been no responders for nodeGoneAfter.
func (a *absence) lasts(err error) bool {
	if !errors.Is(err, nats.ErrNoResponders) {
		a.since = time.Time{}
		return false
	}
	if a.since.IsZero() {
		a.since = time.Now()
	}
	return time.Since(a.since) >= nodeGoneAfter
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
	var absence absence
	for ctx.Err() == nil {
		next := time.Now().Add(every)
		attempt, cancel := context.WithDeadline(ctx, next)
		m, err := w.client.nc.RequestWithContext(attempt, to, []byte(work.InProgress))
		cancel()
		refused := err == nil && m.Header.Get(headerErrorName) == work.CodeAckExpired
		if refused || absence.lasts(err) {
			return
		}
		_ = retry.Sleep(ctx, time.Until(next)) // the loop checks ctx
	}
}
