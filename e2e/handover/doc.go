// Package handover measures latency during a rebalance, when a node joins or leaves, and during a failover,
// when one is killed. It also checks that every event causes its transition exactly once. The figures are
// printed but not asserted, because they depend on the machine.
package handover
