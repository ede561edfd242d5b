package bustest

import (
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Run runs the whole suite. It calls open once per test for a new fixture, which may register its teardown
// with t.Cleanup.
func Run(t *testing.T, open func(t *testing.T) *Fixture) {
	for _, c := range []struct {
		name string
		run  func(*tester)
	}{
		{"LogReadsFromBeginning", logReadsFromBeginning},
		{"LogReadsNewMessages", logReadsNewMessages},
		{"LogReadsAfterCursor", logReadsAfterCursor},
		{"LogOfPartitionsIsApart", logOfPartitionsIsApart},
		{"LogPausesAndResumes", logPausesAndResumes},
		{"LogStops", logStops},
		{"LogPurgedBeyondCursor", logPurgedBeyondCursor},
		{"LogPurgedToCursor", logPurgedToCursor},
		{"LogLostItsTail", logLostItsTail},
		{"LogLostItsTailWhileRead", logLostItsTailWhileRead},
		{"LogCarriesTicksAndRules", logCarriesTicksAndRules},
		{"TransfersInBatches", transfersInBatches},
		{"TransferComesAfterRules", transferComesAfterRules},
		{"TransferComesAfterPurgedRules", transferComesAfterPurgedRules},
		{"RangeIsRead", rangeIsRead},
		{"RangeOfLargeMessages", rangeOfLargeMessages},
		{"RangeOfPurgedLog", rangeOfPurgedLog},
		{"RangeBeginsByTime", rangeBeginsByTime},
		{"PendingRulesKeepTheLog", pendingRulesKeepTheLog},
		{"RejectsOnce", rejectsOnce},
		{"RegisterIsCompareAndSet", registerIsCompareAndSet},
		{"RegistersAreApart", registersAreApart},
		{"RegisterTellsItsLast", registerReturnsLast},
		{"TransitionIsChecked", transitionIsChecked},
		{"TransitionsLostTheirTail", transitionsLostTheirTail},
		{"RemovedIsNotLost", removedIsNotLost},
		{"RegistersAreCompared", registersAreCompared},
		{"SnapshotIsCompareAndSet", snapshotIsCompareAndSet},
		{"SnapshotsOfPartitionsAreApart", snapshotsOfPartitionsAreApart},
		{"SnapshotsAreScanned", snapshotsAreScanned},
		{"ScanTellsDamaged", scanReportsDamaged},
		{"SilentKeysAreForgotten", inactiveUsersExpire},
		{"CheckpointGoesForwardOnly", checkpointGoesForwardOnly},
		{"RuleSetsByRevision", ruleSetsByRevision},
		{"WatchTellsRevisions", watchReportsRevisions},
		{"ErasesKey", erasesKey},
		{"ErasesNumber", erasesNumber},
		{"ErasesTransfers", erasesTransfers},
		{"ErasesBefore", erasesBefore},
		{"ErasureListIsStored", erasureListIsStored},
		{"MissingCursorIsTold", missingCursorIsReported},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.run(&tester{T: t, Fixture: open(t)})
		})
	}
}

// Partitions is how many partitions the suite needs.
const Partitions = 3

// Fixture is a new, empty bus of [Partitions] partitions, with hooks for test setup. Every hook is required
// unless it says otherwise, and returns once its effect is visible through the bus.
type Fixture struct {
	Bus partition.Bus

	// Produce stores a message in p's log as a producer would, and returns its sequence.
	Produce func(p int, kind partition.MessageKind, enc membership.Encoding, payload []byte) uint64
	// Purge removes the messages of p's log below seq.
	Purge func(p int, below uint64)
	// Retain applies the retention to p's log, for messages stored before an instant in Unix nanoseconds.
	Retain func(p int, before int64)
	// ForgetKeys deletes the snapshots of p's expired users, given their inactivity period, and returns their
	// number.
	ForgetKeys func(p int, silent audience.Millis) int
	// Rejected returns the number of p's stored rejected messages.
	Rejected func(p int) int
	// Damage replaces the key's snapshot with invalid data.
	Damage func(p int, key membership.UserKey)
	// Define stores the next revision with these definitions, and returns its number.
	Define func(docs ...*audience.Definition) uint64
	// Mark saves the stored state. The returned function rolls the store back to it, like a power loss, while
	// the bus keeps running. It is called at most once.
	Mark func() (restore func())
	// Pump drives a bus that makes no progress by itself. It may be nil.
	Pump func()
}
