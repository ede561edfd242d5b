// Package journal reads the logs for people to browse: one user's events and transitions, the latest events
// of all users, and a catalog of event names.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// The logs have no index by user, because evaluation needs only user state. A user's events are found by
// reading their partition's log backwards in batches. Each response says how far it has read and where to
// continue.
//
// A server stores nothing in a log while it serves a batch from it. So batches are short, about a
// millisecond, and ingestion continues between them.
package journal
