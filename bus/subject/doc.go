// Package subject names everything that Usher puts on NATS: subjects, streams, buckets and headers. It also
// encodes a user's key as part of such a name.
//
// A key may hold any character; a subject token may not. [Encode] turns a key into a [Token], and [Decode]
// turns it back. A token's [Partition] equals the result of the server's subject mapping, so any NATS client
// that publishes on events.<key>, the Go SDK and the HTTP gateway all put a user's messages into the same
// log.
//
// The package has no state and no connection. Names are defined only here, and can never change, because they
// are stored.
package subject
