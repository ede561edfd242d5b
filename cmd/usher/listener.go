package main

import (
	"fmt"
	"log/slog"
	"net"

	"github.com/usher-audiences/usher/cluster/node"
	webconsole "github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/server/listener"
)

// listen takes the address that a flag names, and answers nobody yet: a used
// port is found before anything else is started.
func listen(flag, address string) (*listener.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, &problem{fmt.Errorf("--%s: %w", flag, err), fmt.Sprintf("the port may be in use; choose another address with --%s, or disable it with --%s ''", flag, flag)}
	}
	return &listener.Listener{Listener: l}, nil
}

// deskOf is the console of a node at a listener. Open says that whoever reaches the
// NATS server may change audiences there, so that the console asks for no more.
func deskOf(n *node.Node, log *slog.Logger, at *listener.Listener, open bool) webconsole.Config {
	_, port, _ := net.SplitHostPort(at.Addr().String()) // it has one
	return webconsole.Config{Node: n, Log: log, Port: port, Open: open}
}
