package partition

// Bus carries out the storage effects. Every method starts its work and returns at once. It calls its
// callback once, from any goroutine, or never if the bus's context has ended. Operations without an [Outcome]
// are retried until they succeed. Packages bus (NATS) and bus/memory implement it, and both pass the
// conformance suite in bus/bustest.
type Bus interface {
	// Read delivers LogOpened and then each Message in order, until the reader is stopped. Reading waits
	// while deliver runs. A *Message is valid only during that call.
	Read(p int, r Read, deliver func(Input)) Reader
	// ReadRange reads one batch of stored messages.
	ReadRange(p int, r ReadRange, done func(RangeRead))
	AppendTick(p int, t AppendTick, done func(TickAppended))
	AppendRules(p int, r AppendRules, done func(RulesAppended))
	AppendTransfer(t AppendTransfer, done func(TransferStored))
	Reject(p int, r Reject, done func(RejectStored))

	// Membership records are read from the leader of the transitions stream.
	Publish(p Publish, done func(Published))
	ReadRegister(r ReadRegister, done func(RegisterRead))
	CheckTransition(c CheckTransition, done func(TransitionChecked))

	ReadSnapshot(p int, r ReadSnapshot, done func(SnapshotRead))
	SaveSnapshot(p int, s SaveSnapshot, done func(SnapshotSaved))
	ScanSnapshots(p int, s ScanSnapshots, each func(SnapshotsScanned))
	CompareRegisters(p int, c CompareRegisters, each func(RegistersCompared))

	ReadCheckpoint(p int, done func(CheckpointRead))
	SaveCheckpoint(p int, s SaveCheckpoint, done func(CheckpointSaved))

	ReadRuleSet(r ReadRuleSet, done func(RuleSetRead))
	// Watch reports the newest revision of the definitions, now and at every change, until stop is called.
	Watch(each func(RevisionAvailable)) (stop func())

	// Erase deletes a key's log messages, membership records and snapshots.
	Erase(p int, e Erase, done func(Erased))
}

// Reader controls one consumer of a log.
type Reader interface {
	// Pause stops the delivery until Resume; some messages may still come.
	Pause()
	Resume()
	// Stop ends the consumer. Messages in transit may still be delivered.
	Stop()
	// End returns the log's last known sequence. Any goroutine may call it.
	End() uint64
}
