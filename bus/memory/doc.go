// Package memory is an in-memory [partition.Bus], for the simulation and for tests.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// A [Bus] is deterministic and driven by one goroutine. Every callback runs before its call returns, and an
// appended message reaches every reader before the append returns. To delay, lose or reorder responses, wrap
// the callbacks. Time comes from the caller's clock. [Shared] makes a bus safe for many goroutines, such as a
// node's actors.
package memory
