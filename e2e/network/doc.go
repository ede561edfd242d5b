// Package network cuts a cluster apart by silently dropping packets, and checks that the healthy side keeps
// working while the fault lasts. Run it with `make network`, as root on Linux, with iproute2 and nftables.
//
// The cluster comes from `usher cluster init`. Each of its three hosts is a network namespace with a NATS
// server and a node. The test's own namespace routes between them, applies the faults, and holds the clients:
// gateways, the Go SDK, the CLI and the destinations' receiver. TestMain restarts the tests in new network,
// mount and process namespaces, so they reach nothing else and leave nothing behind.
//
// The tests wait for conditions, and only log how long each took. At the end, the auditor recomputes all
// transitions, and a model of the customers judges the messages of a trigger and the members of a mirror.
package network
