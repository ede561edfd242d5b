// Package sim drives partitions and sessions through faults on one thread,
// from a seed, and has the stored transitions judged by the auditor.
//
// A seed gives the audiences, the traffic, the faults and the order in which
// everything happens, and the same seed gives the same trace byte for byte.
//
//	go test ./e2e/sim -run TestSimulation -seeds 10000 -timeout 3h
//	go test ./e2e/sim -run TestSimulation -seed 307 -v     # one seed, traced
//	go test ./e2e/sim -run TestSignIns -links 5000         # keys that sign in
//	go test ./e2e/sim -run TestLosses -losses 1000         # lost tails
//	go test ./e2e/sim -run TestTwin -cases 100000          # sessions alone
//	go test ./e2e/sim -run TestTwin -case 533 -v           # one case, made small
//	go test ./e2e/sim -run TestLaw -laws 100000 -timeout 12h
//
// Laws hold for any audiences and events, and are demanded of the sessions and
// of the auditor: the order in which messages arrive does not matter, twice is
// once, no instant is missing at which time changes something, a negation is the
// opposite, and who signs in is as if she had had one id throughout, also where
// two people share a device.
//
// TestSimulation demands equality: each register's stored transitions, in the
// order in which they are stored, are the auditor's over the stored log, and
// each message that cannot be used is rejected. TestSignIns has keys hand their
// past on, within a partition and between them: one thread that reads the same
// logs must find the same transitions and transfers, and in a ledger each of some
// events must be one key's, the right one's, and counted once. Of every other seed,
// in which nothing is erased, the auditor judges the logs of all partitions together,
// but for registers that depend on what a key could not give away whole (see
// audit.Verdict.Certain). TestLosses takes the tail of
// a stream away and demands what is then left to demand. TestEachRuleMatters
// takes the rules of docs/protocol.md out one at a time and
// demands that a seed turns red. Of rule 11 (forgetting) that is the erasing
// of a key and the forgetting of silent ones, not that of old exits, and of rule
// 13 (bounds) the damaged snapshot, not the length of queues.
package sim
