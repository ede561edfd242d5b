// Package node runs an Usher node inside a Go program, and queries the nodes of an installation.
//
// [Start] does the work of `usher serve`: it starts an embedded NATS server or connects to an external one,
// creates the installation if needed, and joins the cluster. The [Node] then runs its share of the
// partitions, rejoins if it is evicted, and serves queries on NATS, until [Node.Stop] hands its partitions
// over. Package [github.com/usher-audiences/usher/cluster/node/nodeconfig] configures definition files,
// destinations and syncs.
//
// [Inspect], [Explain], [Forget], [Status] and the other client functions send a query to any node. Retries
// are the client's job: on NATS, a node makes one attempt and reports whether a retry may succeed.
//
// The package wires actors, bus and cluster together, and evaluates no audiences itself. Process-wide
// concerns (flags, signals, memory, cores, HTTP listeners) are left to the program.
//
// # Queries that only Usher sends
//
//   - usher.admin.unsaved {partition}, for exports: hashes of the users whose snapshots are out of date.
//   - usher.lookup.caught-up {key, anonymous}, for triggers: behind is absent if the user's stored transitions
//     reflect the whole log, and otherwise user, partition or others. revision is the one that they reflect.
//   - usher.lookup.recipient {key, entity, require, attributes}, for triggers: the recipient's userId and
//     attributes, or skip, or behind.
//   - usher.import.entity {name}, for syncs: responds once every partition knows the entity.
//   - usher.import.columns {entity, paths}, for syncs: a warning about traits that definitions spell differently.
//   - usher.import.refused {after}, for syncs: hashes of the users whose trait updates were too large since a sequence of REJECTED.
//   - usher.import.installation, for forwarders: the installation's id and name.
//   - usher.import.forward-report {stream, consumer, reason, count, sequences}, for forwarders: stores the report in REJECTED.
//   - usher.import.forward-position {stream, consumer, from}, for forwarders: stores the position for backups.
//   - usher.import.pace, which a bulk load sends after each burst: responds once no node has a backlog, or
//     after 250 ms.
package node
