package bustest

import "testing"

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
