// Package actors runs partitions and users as protoactor-go actors. It is the adapter between the pure state
// machines (packages partition and session) and the outside world, and makes no membership decisions itself.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// A [Node] joins the cluster and runs the partitions assigned to it, with three kinds of actor:
//
//   - The supervisor starts, stops and restarts partitions, and routes each query to the partition of
//     its user.
//   - A partition actor drives a [partition.Machine]. It executes the machine's effects through a
//     [partition.Bus], and receives the results as messages.
//   - A user actor (virtual actor kind [SessionKind]) is a child of its partition actor, and owns one
//     user's state, a [session.Session]. The machine decides when it is activated and passivated. A user who is
//     only loaded for bulk work, such as a trait update, is stepped without an actor.
//
// Messages flow as follows:
//
//	Node.Inspect, Node.Erase -> Cluster.Locate -> supervisor -> partition actor -> user actor
//	Bus                      <-      effects, results       ->  partition actor -> user actor
//
// A user's key resolves to the address of the supervisor, never to the user actor itself, because only the
// machine may activate a user actor, and because it runs on its partition's goroutine.
//
// The package guarantees:
//
//   - Effects are executed in the machine's order, and a user actor responds before the next effect.
//   - Actors never block or wait for I/O. Only the log reader and snapshot scans block, while the
//     partition's inbox is full.
//   - An actor name is reused only after the parent has handled the previous actor's termination.
//   - A panic in a user's step rejects that one message. Any other panic restarts the partition from
//     its checkpoint, under a new actor name so that late results cannot reach it. Repeated restarts
//     fail the node ([Node.Failed]).
//
// The files on an event's path are these:
//
//	supervisor.go         starts and stops partition actors
//	partition_inbox.go    queues the log's messages for a partition actor
//	partition_actor.go    feeds them to the machine; activates and passivates user actors
//	partition_effects.go  executes the machine's effects
//	user_actor.go         steps one user's state, and captures it for a snapshot
//	user_bookkeeping.go   metrics, indexes and live updates around a step
//
// Only this package and package cluster import protoactor-go, and its outdated dependencies are raised in go.mod.
// Its pitfalls are these:
//
//   - Stop drops queued messages, so a drain poisons each child and waits.
//   - Respawning a name before its Terminated is handled corrupts the parent.
//   - A member that drops out is blocked forever, so a fenced node builds a new actor system.
//   - Reading the member list in a topology handler deadlocks.
//   - A panic loses the actor's state, so each step recovers by itself.
//   - ReceiveTimeout races and costs memory, so the partition actor passivates users.
//   - An unknown message type on its gRPC transport ends the process.
package actors
