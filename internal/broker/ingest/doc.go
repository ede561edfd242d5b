// Package ingest stores events and trait updates in the logs, for every producer.
//
// A message that crosses from a producer's NATS account into the nodes' account costs the
// server more than storing it. Under load a [Sender] therefore sends many messages as one
// batch to a node, whose [Receiver] stores each of them from the nodes' account. Lone
// messages and retries are plain publishes, as is everything while no node accepts batches.
// docs/reference/nats-api.md has the wire format.
package ingest
