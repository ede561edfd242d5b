package node

import (
	"context"
	"net"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/rules/membership"
)

// connect connects to the configured server, or starts an embedded one.
func (n *Node) connect(ctx context.Context) error {
	if n.config.NATS != nil {
		return n.dial(ctx, *n.config.NATS)
	}
	server := n.config.Server
	if err := n.startServer(ctx, server); err != nil {
		return err
	}
	existing, err := n.conn.Partitions(ctx)
	if err != nil || existing == 0 || existing == partitionsOrDefault(server.Partitions) || n.config.Installation.Partitions != 0 {
		return err // Install reports a mismatch of the partition count
	}
	// The data directory has another partition count, and none was configured. Restart the server with the
	// stored count.
	server.Partitions = existing
	return n.restartServer(ctx, server)
}

func partitionsOrDefault(partitions int) int {
	if partitions == 0 {
		return 16
	}
	return partitions
}

func (n *Node) startServer(ctx context.Context, server embedded.Config) error {
	if err := checkPort(server.Listen); err != nil {
		return err
	}
	var err error
	if n.server, err = embedded.Start(server); err != nil {
		return err
	}
	// No URL: a TLS scheme would make this in-process connection verify a certificate that may be issued for
	// other names.
	self := n.server.Credentials()
	err = n.dial(ctx, bus.Config{
		InProcess: n.server.InProcess(),
		User:      self.User, Password: self.Password, Token: self.Token, Logger: server.Logger,
	})
	if err != nil {
		return err
	}
	if recovered, err := n.conn.Recover(ctx, n.server.Unread()); recovered == 0 || err != nil {
		return err
	}
	return n.restartServer(ctx, server) // so that it loads the consumers of the recovered streams
}

// restartServer restarts the embedded server and reconnects.
func (n *Node) restartServer(ctx context.Context, server embedded.Config) error {
	if err := n.disconnect(); err != nil {
		return err
	}
	n.conn, n.server = nil, nil
	return n.startServer(ctx, server)
}

func (n *Node) dial(ctx context.Context, c bus.Config) error {
	c.Name = bus.NodeName
	c.Acknowledged = func(t *membership.Transition, stored int64) { n.instruments.acknowledged(t, stored, n.conn.Now()) }
	if n.config.Tracer != nil {
		c.Tracer = n.config.Tracer
	}
	n.connConfig = c
	var err error
	n.conn, err = bus.Connect(ctx, c)
	return err
}

// checkPort fails at once for an address in use, where the server would only time out.
func checkPort(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return listener.Close()
}

// storageFailed delivers the reason when the embedded server stops storing data.
func (n *Node) storageFailed() <-chan string {
	if n.server == nil {
		return nil
	}
	return n.server.Broken()
}

// disconnect closes the connection and stops the embedded server.
func (n *Node) disconnect() error {
	if n.conn != nil {
		n.conn.Close()
	}
	if n.server == nil {
		return nil
	}
	return n.server.Shutdown()
}
