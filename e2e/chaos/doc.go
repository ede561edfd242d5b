// Package chaos tests a cluster under faults: three NATS servers, three nodes, producers that retry, and a
// durable consumer. The auditor then checks that every transition was stored exactly once.
//
// A seed determines a scenario's faults and their times, but not how the processes react, so two runs of one
// seed differ.
package chaos
