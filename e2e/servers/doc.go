// Package servers runs real nats-server processes for tests: one, or three as
// a cluster, with the shipped configuration in deploy/nats, on free loopback
// ports. Each version of the server in go.mod is built once, into the
// repository's bin folder.
//
//	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 4})
//	node := program.StartNode(t, program.NodeConfig{Binary: usher, NATS: c.URL()})
//	c.Server(1).Kill()        // SIGKILL
//	c.Server(1).Start()       // on the same port and files
//	c.AwaitReady(t)           // all have caught up, every stream has a leader
//	c.StepDown(t, "LOG_0")    // another leader
//
// Every user's password is its name: "usher" (the nodes), "producer",
// "subscriber", "operator" and "system".
//
// A [Proxy] injects network faults. [Cluster.NewLink] puts one between a client
// and each server, so that one node can be cut off while the others keep
// running. [Config].ProxyRoutes puts one between any two servers:
//
//	link := c.NewLink(t)
//	... "--nats", link.URL() ...
//	link.Cut()                                      // as if the cable were pulled
//	link.Heal()
//	link.Server(0).Set(servers.Downstream, servers.Fault{Delay: 50 * time.Millisecond})
//	link.Server(0).Set(servers.Downstream, servers.Fault{Lose: servers.Acks(rand.New(rand.NewPCG(1, 2)), 0.01)})
//	c.Isolate(2)                                    // from the other servers
//	c.Rejoin(2)
//
// All processes end with the test, even if it panics, and on Linux if it is
// killed. The log of each server is printed when the test fails.
//
// A Proxy forwards in order and loses nothing that it is not told to lose. It
// is written here rather than taken from a library because losing single
// acknowledgements needs to know where one message of the protocol ends.
package servers
