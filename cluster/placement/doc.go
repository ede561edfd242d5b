// Package placement assigns partitions to nodes.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// The assignment is a pure function of the nodes' names and the current owners, so nodes with the same view
// agree without coordination. Correctness does not depend on it: two nodes may briefly have different views
// and run the same partition. Placement only keeps that rare and short.
//
// [Assign] guarantees that the nodes' partition counts differ by at most one, that a join or leave moves only
// the partitions that the node gains or had, and that the order and repetition of names do not matter.
package placement
