// Package jsclient is the JetStream client of package bus. It knows the kinds of Usher's requests, but no stream's name
// or record's format.
//
// The NATS library has only blocking calls for most of JetStream's API, and its ordered consumer resumes by itself,
// which can hide lost messages. A partition needs thousands of requests in flight, and must learn of every gap.
//
// # Requests
//
// A [Client] has one [Requester] for each kind of request, which limits those in flight and sets their timeout. A
// request fails as soon as the connection breaks. The adaptive timeout restarts while the server still answers earlier
// requests, so that a long queue does not cause retries. Methods with a context wait for the response. The others
// pass it to a callback, which must not block, because all responses arrive on one goroutine.
//
// A write that fails may have been stored nevertheless, so the caller decides whether to repeat it. [Retry] repeats an
// idempotent operation while its error [IsTransient].
//
// # Reading a stream
//
// Each of these is built on the one before it:
//
//   - A [Pull] follows a stream through one consumer, and fails if that skips a message or falls silent.
//   - [Client.Read] reads up to a sequence. The consumer may live on a replica that lags, so the stream's leader must
//     confirm the end.
//   - [Client.Scan] also outlasts its consumers: it continues after the last message that it has visited.
package jsclient
