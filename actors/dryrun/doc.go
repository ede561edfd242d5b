// Package dryrun evaluates a recorded log offline. It runs the same user state machine as a live node, in
// virtual time and without actors or storage.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// A [Run] takes messages in log order. Before each, it fires all deadlines up to the message's ingestion
// time, ordered by deadline and key. Transitions are emitted with their number n, ordered by position (a
// deadline precedes a message of the same instant), then by key, then by evaluation.
//
// [ParseLine] and [AppendTransition] convert messages and transitions from and to JSON lines. [Check] runs
// the test blocks of a definition.
//
// The package reads no clock or file, and publishes nothing. The same log and rule set always give the same
// transitions: those that a live installation would have stored for that log.
package dryrun
