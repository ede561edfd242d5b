// Package bustest is the conformance suite of [partition.Bus], which both the NATS and the in-memory bus must
// pass.
//
// A bus may call back inline, on the caller's goroutine. A bus that makes progress only when driven supplies
// [Fixture.Pump].
package bustest
