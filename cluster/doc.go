// Package cluster manages a node's cluster membership and partition ownership, and locates protoactor-go's
// virtual actors.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// A [Source] stores the node records and the partitions' owner records: in two NATS buckets, or only in
// memory for a node that runs [Alone]. Each stored heartbeat extends the node's lease. The other nodes evict
// a silent node. A node that finds its record gone is fenced: it stops its partitions, and its process may
// rejoin as a new [Member]. Package placement chooses each partition's owner, and the choice takes effect
// once the owner record has been changed by compare-and-set. A [placement.Holder] is told which partitions to
// take, hand over and drop.
//
// A virtual actor's identity hashes, as a subject token, to a partition. Its address is that of the
// supervisor on the partition's recorded owner, which routes the messages.
//
// Correctness does not depend on this package: two nodes may briefly run the same partition. It knows nothing
// about users or their messages, and carries no traffic between nodes: protoactor sees only this node, and
// its gRPC listener, on a free loopback port, refuses every call.
//
// The decisions are in two pure state machines, membership (membership.go) and coordinator (ownership.go).
// One goroutine (loop.go) drives them, and the nats files carry out their effects. A bucket watch
// restarts with a full listing after a gap, a reconnect or missed heartbeats. A listing counts only if it
// contains the node's own last heartbeat, because replicas can lag.
//
// # Leases and placement
//
// Each node has a record, keyed by its name, with an id that changes on every join. Heartbeats are
// compare-and-set writes, every quarter of --lease (1 s). The lease ends one period after the last stored
// heartbeat was sent, and is valid only while connected.
//
// Eviction deletes the record by compare-and-set, so a stale view cannot evict a live node. It follows 1.25
// leases of silence, during which the evictor must have seen four of its own heartbeats. With the shipped
// NATS configuration it also follows 100 ms after a server reports the client's disconnect, unless that
// server is shutting down.
//
// Records expire after 10 leases (at least 5 minutes, to outlast elections). An embedded server clears them
// at start.
//
// A node with a valid lease claims a free or orphaned partition at once. It waits 1.25 leases for an owner
// that it has never seen, and overrules a live owner that does not hand over within 10 s.
//
// In a rebalance, the owner saves dirty users while still serving, stops reading, saves the last 32 or fewer
// and the checkpoint, then names the new owner. Two partitions move at a time, four when leaving. A new
// partition stays for half a lease, so that it is not passed back.
package cluster
