// Package rules evaluates audience definitions for one user, from that user's messages in log order.
//
// [Compile] turns a set of [audience.Definition] values into an immutable [RuleSet], in which equal
// conditions are shared. A [State] holds one user's data. An [Evaluator] applies inputs to a State, and
// reports the memberships that changed and the next deadline. SPEC.md defines the semantics.
//
// The package is pure: it uses no clock, I/O or randomness, and no result depends on map order. The same
// inputs in the same order give the same changes on every machine.
//
// # Terms
//
//   - A key is a user id or an anonymous id. Each key has its own State.
//   - A condition is one distinct leaf of the definitions, such as a count or a trait comparison.
//   - A decision is an audience or a held condition: a tree of conditions with a stored result.
//   - An occurrence is an event that a condition retains. Its moment is its position in event-time order.
//   - An instant is a time in Unix milliseconds.
//   - Exported names say Visit for a session, and Past for the history that an identity merge transfers.
//
// # Files
//
//   - compile, cel, index: from definitions to a RuleSet
//   - decode: from a message to an Event
//   - evaluate: one step, and the audience lifecycle
//   - condition: one kind of condition each
//   - value, attribute: comparisons; attributes and carried fields
//   - state: user state and its snapshot format
//   - edit: state migration and backfill after a change of definitions
//   - merge: identity merges
//   - import: historical events
//   - measurement: holdouts and goals
//   - explain, lint: explanations and warnings
package rules
