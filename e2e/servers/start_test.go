package servers

import (
	"net"
	"testing"
)

// TestStartElsewhere occupies each of a server's addresses before it starts.
func TestStartElsewhere(t *testing.T) {
	for name, address := range map[string]func(*Cluster) string{
		"clients":    func(c *Cluster) string { return c.servers[1].address },
		"monitoring": func(c *Cluster) string { return c.servers[2].monitor },
		"routes":     func(c *Cluster) string { return c.servers[0].route },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var overtaken string
			c := start(t, Config{Servers: 3, Partitions: 1}, func(c *Cluster) {
				if overtaken != "" {
					return
				}
				overtaken = address(c)
				var listener net.Listener
				// A process that is being forked may still hold the socket that found the address free.
				c.awaitEach(t, overtaken+" is free", func(*Server) bool {
					if listener == nil {
						listener, _ = net.Listen("tcp", overtaken) // nil after a failure
					}
					return listener != nil
				})
				t.Cleanup(func() { _ = listener.Close() }) // nothing was accepted
			})
			if got := address(c); got == overtaken {
				t.Errorf("the server is said to be at %s, where another listens", got)
			}
			c.Connect(t, "operator")
		})
	}
}
