// Package bus stores all of Usher's state in NATS JetStream: the partitions' logs, membership records
// (registers, in exported names), snapshots, checkpoints and audience definitions.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// [Connect] opens a connection, [Conn.Install] creates an installation's streams, [Conn.Open] returns a
// [partition.Bus], and [Conn.Definitions] applies definitions.
//
// The methods of a [partition.Bus] never block. A request whose result has no outcome is retried until it
// succeeds. A write with an outcome is tried once, and is reported as in doubt unless the server confirms or
// refuses it. Membership records, checkpoints and the message at a cursor are read from the stream's leader,
// because another replica may lag. A consumer may live on such a replica, so the leader must confirm that a
// consumer has reached the end.
//
// Package partition interprets the messages; this package only stores and reads them.
//
// To follow one event, read install_streams.go for the streams that it passes, log_reader.go for how an owner
// receives it, and transition_publish.go for how its transition is stored once.
//
// # Storage
//
// A large snapshot is stored in parts, <p>.<key>.<id>.<n>, and its main record last.
//
// The migration to snapshot shards copies records in order, each with its expected sequence, so a shard's
// length is the resume point and a late writer is refused. Its lease only avoids duplicate work.
//
// The local copy needs no general key-value store: a takeover reads every record anyway, and an erasure can
// overwrite each of a user's records. Nodes follow each shard with an unfiltered consumer; on a single
// server they skip their own saves.
//
// A periodic purge deletes expired exits, entries first. A TTL would expose the older entry below the expired
// exit.
//
// # Files
//
// Two internal packages lie below this one. Package jsclient sends the requests to JetStream, with their limits and
// timeouts, and reads streams through consumers. Package recordfile is the file format of the local copy.
//
// Here, a file's name begins with its topic:
//
//   - conn, bus, errors: the connection, its retries and the servers' clock; the [partition.Bus] on it
//   - install: the streams, buckets and stored settings of an installation
//   - log: appending to, reading and purging the partitions' logs; rejected messages
//   - transition: membership records, their retention, and their consumers
//   - snapshot: saved users and checkpoints
//   - file_turns: the order of requests for old records, which transitions and snapshots share
//   - shard: the streams that hold snapshots, and the migration to them
//   - cleaning: removing expired and replaced snapshots from a shard's old end
//   - local: a node's copy of its partitions' snapshots, on its own disk
//   - backfill: the stored pages of a backfill
//   - definitions: revisions of the audiences, and their history
//   - records: accounts, write keys, the state of syncs and other small records
//   - erasure: removing a user from every stream, and the erasure list
//   - scan: reading a range of a stream for other packages
//   - doctor: checks of the servers, the streams and the nodes
//   - trace: spans from a log's message to its transitions
package bus
