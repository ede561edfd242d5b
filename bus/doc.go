// Package bus stores all of Usher's state in NATS JetStream: the partitions' logs, membership records
// (registers, in exported names), snapshots, checkpoints and audience definitions.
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
package bus
