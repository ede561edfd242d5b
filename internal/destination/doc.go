// Package destination delivers transitions to other systems, at least once and
// in order per user.
//
// An [Engine] reads one destination's durable consumer and writes batches to a
// preset.Sender. Any number of processes may run the same engine: NATS pins the
// consumer to one of them, and the others take over when it stops pulling. A
// [Service] runs the engines of the stored destinations on a node.
//
// All state is in NATS and none of it is personal data. The position is the
// consumer's, counters are in its metadata, and a dead letter is the server's
// advisory that names a stream sequence. A stored destination's outcomes are also
// kept by sequence.
package destination
