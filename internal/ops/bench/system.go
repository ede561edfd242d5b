package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// startMax bounds the start of a system, and stallMax a wait in which nothing progresses.
	startMax = 5 * time.Minute
	stallMax = time.Minute
	// startsMax bounds the starts when other programs take ports that were chosen as free.
	startsMax    = 3
	pollInterval = 10 * time.Millisecond
)

// system is one running set-up: servers, a consumer, and this process's clients.
type system struct {
	ctx    context.Context // ends when a child does; ending it kills all children
	cancel context.CancelCauseFunc
	dir    string

	children sync.WaitGroup
	servers  []*process // none if the consumer embeds the server
	consumer *process
	stopped  bool // by stopNode
	urls     []string
	password string     // of every user; empty with an embedded server
	access   bus.Config // the nodes'

	closers    []func()
	producer   workload.Producer
	subscriber *workload.Subscriber
	sent       int
}

// startSystem sets up a system in a new directory in scratch. The caller must stop it.
func startSystem(ctx context.Context, scratch string, start func(*system) error) (*system, error) {
	for attempt := 1; ; attempt++ {
		dir, err := os.MkdirTemp(scratch, "")
		if err != nil {
			return nil, err
		}
		s := &system{dir: dir}
		s.ctx, s.cancel = context.WithCancelCause(ctx) //nolint:fatcontext // each attempt derives its own from ctx
		timeout := time.AfterFunc(startMax, func() { s.cancel(fmt.Errorf("not ready after %v", startMax)) })
		err = start(s)
		timeout.Stop()
		if err == nil {
			return s, nil
		}
		if err = s.stop(err); attempt == startsMax || !strings.Contains(err.Error(), "bind: ") {
			return nil, err
		}
	}
}

func (s *system) start(r *run, consumer role) (err error) {
	if r.Replicas > 1 {
		if err := s.startServers(r.Replicas, r.Partitions); err != nil {
			return err
		}
		s.access = bus.Config{URL: s.urls[0], User: "usher", Password: s.password}
	}
	s.consumer, err = s.spawn(&spec{
		Role: consumer, URL: s.access.URL, Password: s.password, Partitions: r.Partitions, Transitions: r.expected,
		Gateway: r.Producer == Browser, NoKeyOptions: r.NoKeyOptions,
	}, nil)
	if err != nil {
		return err
	}
	if r.Replicas == 1 {
		s.urls, s.access.URL = []string{s.consumer.url}, s.consumer.url
	}
	// In a cluster, the consumer, the producer and the subscriber each use another server.
	nc, err := s.connect("subscriber", 2)
	if err != nil {
		return err
	}
	if s.subscriber, err = workload.Subscribe(nc); err != nil {
		return err
	}
	if r.Producer == Browser {
		browser := workload.NewBrowser(s.ctx, s.consumer.gateway.Address, s.consumer.gateway.WriteKey)
		s.producer, s.closers = browser, append(s.closers, browser.Close)
		return nil
	}
	if nc, err = s.connect("producer", 1); err != nil {
		return err
	}
	if r.Producer == Plain {
		s.producer, err = workload.Plain(nc)
		return err
	}
	client, err := usher.FromConn(nc)
	if err != nil {
		return err
	}
	s.producer, s.closers = workload.Async(client), append(s.closers, client.Close)
	return nil
}

// connect connects as a user of deploy/nats. A lost connection fails the run.
func (s *system) connect(user string, server int) (*nats.Conn, error) {
	options := []nats.Option{
		nats.NoReconnect(), nats.Timeout(stallMax),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { s.cancel(fmt.Errorf("%s: %w", user, err)) }),
	}
	if s.password != "" {
		options = append(options, nats.UserInfo(user, s.password))
	}
	nc, err := nats.Connect(s.urls[server%len(s.urls)], natslink.Options(options...)...)
	if err != nil {
		return nil, fmt.Errorf("connect as %s: %w", user, err)
	}
	s.closers = append(s.closers, nc.Close)
	return nc, nil
}

// stop kills the children and deletes their files. It returns the root cause of err: a failed
// request may only be the symptom of a child's exit or of an interrupt.
func (s *system) stop(err error) error {
	unexplained := false
	if err != nil {
		select {
		case <-s.ctx.Done():
			err = context.Cause(s.ctx)
		case <-time.After(time.Second):
			unexplained = true
		}
	}
	s.cancel(nil)
	s.children.Wait()
	if unexplained && s.consumer != nil {
		err = fmt.Errorf("%w%s", err, s.consumer.log.lines())
	}
	s.disconnect()
	return errors.Join(err, os.RemoveAll(s.dir))
}

// disconnect closes this process's clients.
func (s *system) disconnect() {
	for _, closeClient := range slices.Backward(s.closers) {
		closeClient()
	}
	s.closers = nil
}

// publish sends events at full speed and awaits them.
func (s *system) publish(events []workload.Event) error {
	if err := workload.Publish(s.ctx, s.producer, events); err != nil {
		return err
	}
	return s.await(len(events))
}

// await waits until that many further events are evaluated, and their transitions received.
func (s *system) await(events int) error {
	s.sent += events
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	var best status
	for progressed := time.Now(); ; <-poll.C {
		now, err := s.consumer.status()
		if err != nil {
			return err
		}
		received := s.subscriber.Len()
		switch {
		case now.Events >= s.sent && now.Pending == 0 && received >= now.Transitions:
			return nil
		case now.Events != best.Events || now.Pending < best.Pending:
			best, progressed = now, time.Now()
		case time.Since(progressed) > stallMax:
			return fmt.Errorf("no progress for %v: %d of %d events were read, %d events and transitions are pending, %d transitions were stored and %d received",
				stallMax, now.Events, s.sent, now.Pending, now.Transitions, received)
		}
	}
}

// cpu returns the CPU time used so far, in microseconds and without a total.
func (s *system) cpu() (CPU, error) {
	own, err := cpuTime()
	if err != nil {
		return CPU{}, err
	}
	consumer, err := s.consumer.status()
	if err != nil {
		return CPU{}, err
	}
	used := CPU{Producer: float64(own.Microseconds()), Node: float64(consumer.CPU.Microseconds())}
	for _, p := range s.servers {
		server, err := p.status()
		if err != nil {
			return CPU{}, err
		}
		used.Servers += float64(server.CPU.Microseconds())
	}
	return used, nil
}

// cpuPerEvent runs a phase of that many events, and returns its CPU time for each.
func (s *system) cpuPerEvent(events int, phase func() error) (CPU, error) {
	before, err := s.cpu()
	if err != nil {
		return CPU{}, err
	}
	if err := phase(); err != nil {
		return CPU{}, err
	}
	after, err := s.cpu()
	n := float64(events)
	cpu := CPU{
		Servers:  (after.Servers - before.Servers) / n,
		Node:     (after.Node - before.Node) / n,
		Producer: (after.Producer - before.Producer) / n,
	}
	cpu.Total = cpu.Servers + cpu.Node + cpu.Producer
	return cpu, err
}

// stopNode has the node save all its users and stop. Its process stays.
func (s *system) stopNode() error {
	s.stopped = true
	_, err := s.consumer.request(&spec{Stop: true})
	return err
}

// connectAsNode returns a connection that may read the logs. If their server has stopped with the node,
// this process serves its data.
func (s *system) connectAsNode(partitions int) (*bus.Conn, error) {
	access := s.access
	if s.stopped && len(s.servers) == 0 {
		data := filepath.Join(s.dir, dataDir)
		server, err := embedded.Start(embedded.Config{Data: data, Listen: "127.0.0.1:0", Partitions: partitions})
		if err != nil {
			return nil, err
		}
		s.closers = append(s.closers, func() { _ = server.Shutdown() }) // its data is deleted next
		access.URL = server.ClientURL()
	}
	return bus.Connect(s.ctx, access)
}
