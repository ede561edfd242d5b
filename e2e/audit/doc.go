// Package audit derives the transitions that a partition must have stored from its log and definitions, and
// compares them with the stored ones.
//
// It is a second, independent implementation of SPEC.md, simple and slow on purpose. It shares only the
// parsed documents, the time zone database and the CEL library with the engine. It keeps a key's whole
// history and recomputes every condition from it, at each of the key's messages and at each instant at which
// time alone could change a result. It has no counters, queues or indexes, so it cannot share their bugs.
//
// The engine retains less than the whole history, so some identity merges have no single right result. The
// auditor marks the affected membership records as uncertain; see [Verdict.Certain].
//
// Memory is bounded by one partition's messages, and the work by the square of one key's.
//
// The files are named by topic: log_ decodes the input, user_ holds one key's state, condition_ and value_
// evaluate, edit_ applies rule changes, merge_ applies identity merges, entity_ derives copies and owners, model_
// reads the rows of models, and compare.go compares the results.
package audit
