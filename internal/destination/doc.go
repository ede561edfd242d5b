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
// kept by sequence. A subscriber's permissions therefore suffice. The exception is
// a removal, which an erasure stores in TRANSITIONS on a subject that only its
// destination reads.
//
// A batch waits up to 50 ms to fill and holds one transition per user. A failed batch is
// halved until the failing transitions are alone. First attempts have priority, and retries
// use at most half of the concurrency. NATS's max_ack_pending also bounds the window, and
// once pending bodies total 16 MB, further ones are read again for each attempt. A pending
// transition that is erased or displaced counts as a dead letter for a moment, until a node has
// deleted the server's advisory; a redrive counts it as superseded.
//
// In an outage, a probe takes the newest untried user, known users first: 32 quickly, and
// then two a second. Without one it takes a failed user, with backoff up to 30 seconds.
//
// A newly pinned engine briefly shortens the consumer's ack wait, to collect
// everything that is unacknowledged. An engine that is idle for 5 seconds, without open entries, releases
// the pin and leaves one long pull request, so the next transition pins a node. It
// polls again only when the cluster's nodes change. A worker group's engine keeps the pin.
package destination
