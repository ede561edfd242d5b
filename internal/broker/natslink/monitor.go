package natslink

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// ElectionMax is how long NATS may store nothing before a process reports that it is not ready. An election
// takes 4 to 9 s and affects all processes alike, so a load balancer would have none left.
const ElectionMax = 15 * time.Second

// Monitor checks a connection, and calls [Move] after two failures in a row.
type Monitor struct {
	nc      *nats.Conn
	log     *slog.Logger
	due     func() Check
	passed  atomic.Pointer[time.Time] // when the connection last passed a check
	cancel  context.CancelFunc
	running sync.WaitGroup

	localTried  time.Time // when returnToLocal last ran
	localPasses int       // consecutive checks that the local server has passed
}

// StartMonitor monitors a connection until [Monitor.Stop]. At each [PingInterval] it calls due, which returns
// the check to run, or nil. It does nothing on a server that is not in a cluster. The logger may be nil.
func StartMonitor(nc *nats.Conn, log *slog.Logger, due func() Check) *Monitor {
	ctx, cancel := context.WithCancel(context.Background())
	m := &Monitor{nc: nc, log: log, due: due, cancel: cancel}
	m.passed.Store(new(time.Now()))
	m.running.Go(func() { m.run(ctx) })
	return m
}

// Always makes a check due at every interval.
func Always(check Check) func() Check {
	return func() Check { return check }
}

// Stop ends the checks, and leaves the connection open.
func (m *Monitor) Stop() {
	m.cancel()
	m.running.Wait()
}

// CutOff reports whether the connection is up, but has passed no check for [ElectionMax]. It sends no request.
func (m *Monitor) CutOff() bool {
	return time.Since(*m.passed.Load()) > ElectionMax && m.clustered()
}

// clustered is false while the connection is down.
func (m *Monitor) clustered() bool { return m.nc.ConnectedClusterName() != "" }

func (m *Monitor) run(ctx context.Context) {
	for range retry.Ticks(ctx, PingInterval) {
		if m.nc.IsClosed() {
			return
		}
		check := m.due()
		if check == nil || !m.clustered() {
			continue
		}
		if m.verify(ctx, check) == nil {
			m.returnToLocal(ctx, check)
			continue
		}
		if leaderDenied(m.nc) {
			return // the server would log a violation for each further check
		}
		if retry.Sleep(ctx, PingInterval/2) == nil && m.verify(ctx, check) != nil {
			Move(ctx, m.nc, m.log, check)
		}
	}
}

// verify runs a check on the monitored connection.
func (m *Monitor) verify(ctx context.Context, check Check) error {
	err := check.run(ctx, m.nc)
	if err == nil {
		m.passed.Store(new(time.Now()))
	}
	return err
}
