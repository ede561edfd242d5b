// Package memory is an in-memory [partition.Bus], for the simulation and for tests.
//
// A [Bus] is deterministic and driven by one goroutine. Every callback runs before its call returns, and an
// appended message reaches every reader before the append returns. To delay, lose or reorder responses, wrap
// the callbacks. Time comes from the caller's clock. [Shared] makes a bus safe for many goroutines, such as a
// node's actors.
package memory
