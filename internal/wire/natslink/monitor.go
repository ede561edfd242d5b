package natslink

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/retry"
)

// ElectionMax is how long NATS may store nothing before a process reports that it is not ready. An election
// takes 4 to 9 s and affects all processes alike, so a load balancer would have none left.
const ElectionMax = 15 * time.Second

// failuresMax is the number of failed checks in a row after which a monitor tries the other servers.
const failuresMax = 2

// ErrMinority means that the connected server has not reached the cluster's leader for [ElectionMax].
var ErrMinority = errors.New("the NATS server does not reach a majority of its cluster")

// MonitorConfig configures a [Monitor].
type MonitorConfig struct {
	// Check, if not nil, tests what else the process must reach through a connection, besides the leader.
	Check  func(context.Context, *nats.Conn) error
	Logger *slog.Logger // default: none
}

// Monitor moves a connection away from a server that is cut off from its cluster. It moves only to a server
// that passes the checks while the present one still fails them, so neither an election nor an outage of the
// whole cluster makes it reconnect. The connection's user must be allowed to publish on $JS.API.INFO.
type Monitor struct {
	nc         *nats.Conn
	cfg        MonitorConfig
	leaderSeen atomic.Pointer[time.Time]
	cancel     context.CancelFunc
	running    sync.WaitGroup
}

// StartMonitor checks a connection at each [PingInterval], until [Monitor.Stop].
func StartMonitor(nc *nats.Conn, cfg MonitorConfig) *Monitor {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	m := &Monitor{nc: nc, cfg: cfg, cancel: cancel}
	m.leaderSeen.Store(new(time.Now()))
	m.running.Go(func() { m.run(ctx) })
	return m
}

// Stop ends the checks, and leaves the connection open.
func (m *Monitor) Stop() {
	m.cancel()
	m.running.Wait()
}

// Err returns [ErrMinority] or nil. It sends no request.
func (m *Monitor) Err() error {
	if time.Since(*m.leaderSeen.Load()) > ElectionMax && m.clustered() {
		return ErrMinority
	}
	return nil
}

// clustered is false while the connection is down.
func (m *Monitor) clustered() bool { return m.nc.ConnectedClusterName() != "" }

func (m *Monitor) run(ctx context.Context) {
	failures := 0
	for range retry.Ticks(ctx, PingInterval) {
		if !m.clustered() || m.check(ctx, m.nc) == nil {
			failures = 0
			continue
		}
		failures++
		if failures >= failuresMax {
			m.tryOthers(ctx)
			failures = 0
		}
	}
}

// check tests the monitored connection, or a trial connection to another server.
func (m *Monitor) check(ctx context.Context, nc *nats.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, PingInterval)
	defer cancel()
	if err := askLeader(ctx, nc); err != nil {
		return fmt.Errorf("reach the cluster's leader: %w", err)
	}
	if nc == m.nc {
		m.leaderSeen.Store(new(time.Now()))
	}
	if m.cfg.Check == nil {
		return nil
	}
	return m.cfg.Check(ctx, nc)
}

// askLeader sends a request that only the cluster's leader serves. A server that knows of none returns an error.
func askLeader(ctx context.Context, nc *nats.Conn) error {
	m, err := nc.RequestWithContext(ctx, "$JS.API.INFO", nil)
	if err != nil {
		return err
	}
	var response struct{ Error *jetstream.APIError }
	if err := json.Unmarshal(m.Data, &response); err != nil {
		return err
	}
	if response.Error != nil {
		return response.Error
	}
	return nil
}

// tryOthers moves the connection to a server that passes the checks, if there is one. The order is random, so
// that the clients of one server do not all move to the same other one.
func (m *Monitor) tryOthers(ctx context.Context) {
	urls := slices.Clone(m.nc.Opts.Servers)
	for _, i := range rand.Perm(len(urls)) {
		name, works := m.try(ctx, urls[i])
		if !works {
			continue
		}
		cause := m.check(ctx, m.nc)
		if cause == nil || ctx.Err() != nil { // an election has ended meanwhile
			return
		}
		m.cfg.Logger.Warn("moving to another NATS server", "from", m.nc.ConnectedServerName(), "to", name, "cause", cause)
		urls[0], urls[i] = urls[i], urls[0]
		if m.nc.SetServerPool(urls) == nil { // both calls fail only if the connection is closed
			_ = m.nc.ForceReconnect()
		}
		return
	}
}

// try reports whether url leads to another server that passes the checks, and that server's name.
func (m *Monitor) try(ctx context.Context, url string) (name string, works bool) {
	if ctx.Err() != nil {
		return "", false
	}
	options := m.nc.Opts
	options.Servers = []string{url}
	options.AllowReconnect = false
	options.NoCallbacksAfterClientClose = true
	options.DisconnectedErrCB = nil
	trial, err := options.Connect()
	if err != nil {
		return "", false
	}
	defer trial.Close()
	if trial.ConnectedServerId() == m.nc.ConnectedServerId() {
		return "", false
	}
	return trial.ConnectedServerName(), m.check(ctx, trial) == nil
}
