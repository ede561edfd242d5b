// Package rules evaluates audience definitions for one user, from that user's messages in log order.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// [Compile] turns a set of [audience.Definition] values into an immutable [RuleSet], in which equal
// conditions are shared. A [State] holds one user's data. An [Evaluator] applies inputs to a State, and
// reports the memberships that changed and the next deadline. SPEC.md defines the semantics.
//
// The package is pure: it uses no clock, I/O or randomness, and no result depends on map order. The same
// inputs in the same order give the same changes on every machine.
//
// To follow one event, read state.go for what a user has, and then evaluate.go for what the event does to it.
//
// # Terms
//
//   - A key is a user id, an anonymous id, or an entity's "NAME:ID". Each key has its own State.
//   - A scope is the users, or one entity. Each key, audience and attribute belongs to one.
//   - A condition is one distinct leaf of the definitions, such as a count or a trait comparison.
//   - A decision is an audience or a held condition: a tree of conditions with a stored result.
//   - An input touches a condition, which is then recomputed. A changed result marks decisions, which are
//     then made again.
//   - An occurrence is an event that a condition retains. Its moment is its position in event-time order.
//   - An instant is a time in Unix milliseconds.
//   - A history is the part of a State that an identity merge moves to another key.
//
// # One event
//
// An index finds conditions by event name, property value and numeric bound. Each matching condition records
// the event, recomputes its result and sets its next deadline. Audiences whose conditions changed are then
// decided in dependency order. For a widely shared condition ("has not ordered"), only audiences whose
// guard, a necessary and rarely true condition, holds are visited.
//
// # Design
//
// A session is the bound at its start; only the newest two can still move or merge. The state keeps a day of
// sessions, and the newest eight. While a sequence with lasts can still need older sessions, their bounds
// stay in an archive, which merges and backfills include. Beyond 32 occurrences, a condition also keeps an
// in-memory summary (a running sum or an index), which is never stored.
//
// An attribute or carried field has no result and no deadline, and is computed when a transition, a profile or
// a condition needs it. So late events, merges and edits need no second mechanism, and idle users no timers.
// A held-out member's transitions leave the step separately, so no reader of memberships needs to filter them.
//
// Results derived from a large value (selected rows, parts of formulas, its JSON) are cached in memory.
// Values are immutable, so a cached result is valid while its inputs are the same objects, and an event does
// not pay for values that it leaves unchanged.
//
// An input that is not the user's own (a change of definitions, an import, a first sync) leaves its cause in
// the record of each audience that it brings closer to an entry. The delayed entry reports that cause, so
// triggers need no state to skip it.
//
// Enrollments and goal events travel with snapshots and merge transfers. An enrolled user's snapshot is not
// purged: a deadline at expiry reduces it to the enrollments.
//
// Anonymous visitors expire at an instant that follows from their state. It becomes a timer only for a
// member, an enrolled visitor or one with a later deadline. The others are found expired by their next
// message, and the daily sweep purges their snapshots.
//
// # Files
//
// A file's name begins with its topic:
//
//   - compile, cel, index: from definitions to a RuleSet
//   - decode: from a message to an Event
//   - input: what a step receives
//   - evaluate: one step, with its event, traits or deadline; the audience lifecycle, and caps
//   - condition: one kind of condition each
//   - value, attribute: comparisons; attributes and carried fields
//   - state: user state, the trait cache, and the snapshot format
//   - edit: state migration and backfill after a change of definitions
//   - merge: identity merges
//   - consent, channel, slot: consents, the channels that need them, and the slots of caps
//   - entity: scopes, and the copies of events for entities
//   - model: shared tables, which events and conditions read
//   - import: historical events
//   - measurement: holdouts and goals
//   - explain, lint: explanations and warnings
//   - deprecated: released names that have plainer successors
package rules
