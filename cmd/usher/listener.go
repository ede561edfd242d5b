package main

import (
	"fmt"
	"log/slog"
	"net"

	"github.com/usher-audiences/usher/cluster/node"
	webconsole "github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/server/listener"
)

// listen binds the address that a flag names, without serving it yet, so that a port in use is found before
// anything else starts.
func listen(flag, address string) (*listener.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, &problem{fmt.Errorf("--%s: %w", flag, err), fmt.Sprintf("the port may be in use; choose another address with --%s, or disable it with --%s ''", flag, flag)}
	}
	return &listener.Listener{Listener: l}, nil
}

// consoleConfig configures a node's console on a listener. Open means that NATS lets anonymous clients change
// audiences, so the console need not be stricter.
func deskOf(n *node.Node, log *slog.Logger, at *listener.Listener, open bool) webconsole.Config {
	_, port, _ := net.SplitHostPort(at.Addr().String()) // a listener's address has a port
	return webconsole.Config{Node: n, Log: log, Port: port, Open: open}
}
