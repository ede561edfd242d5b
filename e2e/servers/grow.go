package servers

import "testing"

// Grow adds a server to a running cluster without TLS, and waits until it is ready. As after a repeated
// `usher cluster init`, only the new server's configuration lists it.
func (c *Cluster) Grow(t testing.TB) {
	t.Helper()
	root, err := repository()
	if err != nil {
		t.Fatal(err)
	}
	index := len(c.servers)
	for range startsMax {
		s := c.newServer(t, index, c.config.folder(t, root), t.TempDir())
		t.Cleanup(s.Kill) // before its directory is removed
		c.servers = append(c.servers[:index], s)
		s.env = append(cleanEnv(), s.environment(c.routesOf(t, s))...)
		s.Start()
		if !c.portTaken(t) {
			c.AwaitReady(t)
			return
		}
	}
	t.Fatalf("a server was started %d times, and every time another process took an address of its own", startsMax)
}
