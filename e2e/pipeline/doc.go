// Package pipeline tests that ordinary operations repeat no work. A producer writes to a team's own stream, and two
// forwarders, two nodes and three NATS servers turn each message into a transition for workers in Go and Python.
// The Python worker is the program of docs/nats-clients.md with another handler.
//
// A seed draws the operations: rolling restarts, leaders that step down, cut links, edits, redrives and kills, and
// around the team's stream a new mapping or subject, a replay, and the loss of the consumer or the stream.
// It does not determine how the processes react, so two runs of one seed differ.
//
// The judge reads only a ledger that the test keeps: what the producer wrote, when each handler began and ended, and
// which processes were killed or cut off. Every event must count once, and every transition must be handled.
// A transition may be handled twice, and two of one user may overlap or swap, only if a worker or the node that
// handed one of them out was killed or cut off at that time. A failed handler also excuses a repeat.
// A killed server cuts off the clients that were connected to it.
//
// Meanwhile a mirror with from: members fills a slow list with 2,000 members, some of whom leave. The list must end
// equal to its audience, and must never get those who had left before.
//
//	make pipeline FIRST=7 SEEDS=1
//
// `make rolling` runs the same pipeline through an upgrade from the last release, a rollback and `usher finalize`.
//
// A failure prints the operations and the ledger's offending rows, and keeps every process's log.
package pipeline
