package natslink

import (
	"context"
	"log/slog"
	"math/rand/v2"

	"github.com/nats-io/nats.go"
)

// Move reconnects a connection that has failed a check to another of its servers, and reports whether it did.
//
// It moves only to a server that passes the check while the present one still fails it, so neither an election
// nor an outage of the whole cluster causes a reconnect. The order of the trials is random, so that the clients
// of one server do not all move to the same other one. The logger may be nil.
func Move(ctx context.Context, nc *nats.Conn, log *slog.Logger, check Check) bool {
	if nc.ConnectedClusterName() == "" {
		return false
	}
	urls := configuredServers(nc)
	for _, i := range rand.Perm(len(urls)) {
		if ctx.Err() != nil {
			return false
		}
		name, works := try(ctx, nc, urls[i], check)
		if !works {
			continue
		}
		cause := check.run(ctx, nc)
		if cause == nil || ctx.Err() != nil { // an election has ended meanwhile
			return false
		}
		if log != nil {
			log.Warn("moving to another NATS server", "from", nc.ConnectedServerName(), "to", name, "err", cause)
		}
		urls[0], urls[i] = urls[i], urls[0]
		return reconnect(ctx, nc, urls)
	}
	return false
}

// LeaveMinority moves a new connection if it has landed on a server that does not reach the cluster's leader. It
// is for commands that end before a [Monitor] would act.
func LeaveMinority(ctx context.Context, nc *nats.Conn) {
	if len(configuredServers(nc)) < 2 || nc.ConnectedClusterName() == "" {
		return
	}
	if Check(ReachLeader).run(ctx, nc) != nil && !leaderDenied(nc) {
		Move(ctx, nc, nil, ReachLeader)
	}
}

// try reports whether url leads to another server than nc's that passes the check, and that server's name.
func try(ctx context.Context, nc *nats.Conn, url string, check Check) (name string, works bool) {
	options := nc.Opts
	options.Url = ""
	options.Servers = []string{url}
	options.AllowReconnect = false
	options.RetryOnFailedConnect = false
	// The handlers belong to nc.
	options.ConnectedCB = nil
	options.DisconnectedErrCB = nil
	options.DisconnectedCB = nil
	options.ClosedCB = nil
	trial, err := options.Connect()
	if err != nil {
		return "", false
	}
	defer trial.Close()
	if trial.ConnectedServerId() == nc.ConnectedServerId() {
		return "", false
	}
	return trial.ConnectedServerName(), check.run(ctx, trial) == nil
}

// reconnect starts over with the first of urls, and waits briefly for the new connection.
func reconnect(ctx context.Context, nc *nats.Conn, urls []string) bool {
	connected := nc.StatusChanged(nats.CONNECTED)
	defer nc.RemoveStatusListener(connected)
	if nc.SetServerPool(urls) != nil || nc.ForceReconnect() != nil { // the connection is closed
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, PingInterval)
	defer cancel()
	select {
	case <-connected:
	case <-ctx.Done():
	}
	return true
}
