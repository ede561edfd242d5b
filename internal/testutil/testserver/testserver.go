// Package testserver runs an embedded NATS server, without a node, for a test.
package testserver

import (
	"cmp"
	"sync"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil"
)

// Server is a running server. Its methods fail the test on an error.
type Server struct {
	*embedded.Server
	tb      testing.TB
	stopped sync.Once
}

// Start starts a server, which stops when the test ends. By default it has a temporary directory, a free
// loopback port and two partitions.
func Start(tb testing.TB, c embedded.Config) *Server {
	tb.Helper()
	if c.Data == "" {
		c.Data = tb.TempDir()
	}
	c.Listen = cmp.Or(c.Listen, "127.0.0.1:0")
	c.Partitions = cmp.Or(c.Partitions, 2)
	server, err := embedded.Start(c)
	testutil.Must(tb, err)
	s := &Server{Server: server, tb: tb}
	tb.Cleanup(s.Stop)
	return s
}

// Connect returns a new connection with a node's permissions. It is closed when the test ends, so do not close it.
func (s *Server) Connect() *bus.Conn {
	s.tb.Helper()
	login := s.Credentials()
	conn, err := bus.Connect(s.tb.Context(), bus.Config{InProcess: s.InProcess(), User: login.User, Password: login.Password, Token: login.Token})
	testutil.Must(s.tb, err)
	s.tb.Cleanup(conn.Close)
	return conn
}

// Stop shuts the server down and releases its directory. Further calls do nothing.
func (s *Server) Stop() {
	s.stopped.Do(func() {
		if err := s.Shutdown(); err != nil {
			s.tb.Errorf("stop the server: %v", err)
		}
	})
}
