// Package sim is a deterministic simulation. It drives the partition machines and user states through faults
// on one thread, and has the auditor check the stored transitions.
//
// A seed determines the audiences, the traffic, the faults and the schedule. The same seed gives the same
// trace, byte for byte.
//
// In one run, producers append messages to the logs, and owners process them with the real machines, while
// faults such as crashes interrupt them. At the end the auditor (package audit), which shares no evaluation code
// with the engine, derives the transitions from the stored logs alone. The stored ones must be the same: none
// lost, and none twice.
//
// # Running it
//
//	go test ./e2e/sim -run TestSimulation -seeds 10000 -timeout 3h
//	go test ./e2e/sim -run TestSimulation -seed 307 -v     # one seed, traced
//	go test ./e2e/sim -run TestSignIns -links 5000         # identity merges
//	go test ./e2e/sim -run TestSignIns -timing             # schedules in every seed
//	go test ./e2e/sim -run TestEntities -entities 5000     # copies, owners and their erasure
//	go test ./e2e/sim -run TestBlankVisitors -seeds 1000   # early expiry, in 300 runs
//	go test ./e2e/sim -run TestLoads -loads 1000           # models, in 4,000 runs
//	go test ./e2e/sim -run TestLosses -losses 1000         # lost stream tails
//	go test ./e2e/sim -run TestDifferential -cases 100000          # differential test
//	go test ./e2e/sim -run TestDifferential -case 533 -v           # one case, shrunk
//	go test ./e2e/sim -run TestProperty -properties 100000 -timeout 12h
//
// # Tests
//
// TestSimulation checks that each membership record's stored transitions equal the auditor's for the stored
// log, in order, and that every invalid message is rejected.
//
// TestSignIns adds identity merges, within and across partitions. A single-threaded reference that reads the
// same logs must find the same transitions and transfers, and a ledger checks that each marker event belongs
// to the right key and counts once. In every other seed no key is erased, and the auditor checks all logs
// together, except for records that depend on state that a merge could not transfer in full (see
// audit.Verdict.Certain).
//
// TestEntities adds shared and owned entities to those runs. In every seed the auditor checks the copies and the
// entities' transitions, and that no entity outlives the erasure of its owner.
//
// TestBlankVisitors draws audiences and traffic under which anonymous visitors expire early, and purges their
// snapshots.
//
// TestFinalize begins at an older release's level, and raises it once or twice. From level 23, it has schedules.
//
// Each seventh seed of the other tests also has schedules, announcements and enter_during, unless it has blank
// visitors. Beside the auditor, check_timing.go then checks that a sale's start and end cause no live
// transition, and that no key is announced to twice.
//
// TestLoads adds rules that read models, and stores loads at random steps: news, silent ones, and ones that bring
// columns. Each user whom a load's sweep skips is compared with one who gets the full evaluation.
//
// TestLosses removes a stream's tail and checks the guarantees that remain.
//
// TestEachRuleMatters disables the rules of docs/internals/protocol.md one at a time, and requires a seed to fail.
// For rule 11 it covers erasure and the expiry of idle keys, but not of old exits; for rule 13, damaged snapshots,
// but not queue lengths.
//
// The TestDifferential tests compare user states alone with the auditor, or entities with the same events re-keyed
// by their sender.
//
// The TestProperty tests check user states and the auditor, for any audiences and events:
//
//   - arrival order does not matter;
//   - duplicates count once;
//   - no deadline is missing;
//   - a negation is the opposite;
//   - a merged user is like one who had a single id throughout, even on a shared device.
//
// # Files
//
// A file's name begins with its topic:
//
//   - world: the schedule of a run
//   - owner: the actors and the bus around a machine
//   - fault: the faults
//   - traffic: the messages
//   - check: the verification of the results
//   - driver: user states alone, for the differential and property tests
package sim
