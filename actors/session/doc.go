// Package session is the state machine of one user: Step(Input) Output.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// A [Session] is the whole user state, not one visit: the browsing sessions, traits, identity links, recent
// messageIds, the state of each condition, and the memberships. [Session.Step] first fires every deadline at
// or before the input's ingestion time, in order, and stamps each evaluation with its exact deadline. It then
// applies the input, and returns the transitions of both and the next deadline.
//
// session.go has the state, and step.go the path of an ordinary event. The other step files have the deadlines,
// the other kinds of input, the transitions and the rollback.
//
// An identity merge involves two keys, usually in different partitions, whose states exchange transfers
// through the logs. The user sends a link to the anonymous id and defers its decisions (merge_wait.go). The
// anonymous id responds with its history up to the link (merge.go), and the user is then evaluated once.
//
// An account or an order is a key too, to which users' steps send copies of their events (entity.go).
//
// The package is pure: it does no I/O, never blocks, and knows nothing of subjects or of a transition's
// number n. It guarantees that:
//
//   - the same inputs from the same state give the same output and state;
//   - an input at or before the applied position changes nothing;
//   - a step that panics leaves the state unchanged.
package session
