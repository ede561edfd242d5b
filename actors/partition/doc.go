// Package partition is the state machine of one partition's owner.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
//
// A [Machine] reads the partition's log, feeds each user's actor, stores the resulting
// transitions, and saves snapshots and checkpoints. It only decides. Its driver carries out each
// [Effect] and responds with the [Input] that the effect names. Responses may be late and in any
// order; one for abandoned work is ignored.
//
// The package is pure: it has no I/O, goroutines or clock (see [Clock]), and the same inputs give
// the same effects. "Rule N" refers to docs/internals/protocol.md. The simulation can disable a [Rule] to
// confirm that seeds then fail.
//
// # Where to look
//
// An ordinary event passes through log.go, cache.go, publish.go, cache_save.go and checkpoint.go, in that order.
// Each job is a type, whose comment explains it. Files with the same prefix continue the topic.
//
//	machine.go            Machine       routes inputs (input.go) and collects effects (effect.go)
//	machine_rare.go                     the inputs that an ordinary event does not need
//	takeover.go                         how an owner starts from the checkpoint
//	log.go                logReader     a message's path
//	log_flight.go         flight        when a message is done; backpressure
//	log_reject.go                       invalid messages
//	cache.go              userCache     how an input reaches its user, and what follows the step
//	cache_load.go                       how a new or stored user is activated
//	cache_save.go                       how a user is saved
//	cache_evict.go                      how a user leaves memory
//	cache_pack.go                       compressed snapshots of passivated users
//	cache_rebuild.go      rebuilder     recovery from an undecodable snapshot
//	publish.go            publisher     how a transition is stored exactly once
//	publish_defer.go                    how old members' transitions take turns
//	publish_reconcile.go  reconciler    repair of membership records after data loss
//	publish_details.go    detailFiller  what an upgrade adds to snapshots for pages
//	merge.go              merger        how identity merges and copies cross partitions
//	edit.go               editor        how a change of definitions reaches a stored user
//	edit_append.go        appender      which revision the log gets next
//	edit_ruleset.go       ruleSetCache  compiled revisions
//	edit_sweep.go         sweeper       the pass over all users after a change
//	edit_order.go                       how a sweep serves members first
//	edit_skip.go                        how a sweep skips unaffected users
//	edit_backfill.go      backfiller    history for new conditions
//	edit_backfill_store.go              how a backfill outlives its owner, in bounded memory
//	edit_dormant.go                     how a backfill skips unrelated messages
//	edit_upgrade.go       upgrader      a new evaluation version
//	timer.go              timers        deadlines, ticks and ingestion time
//	timer_index.go        timerIndex    whose deadline fires next
//	checkpoint.go         checkpointer  checkpoint rounds
//	checkpoint_pace.go                  when a round starts, and how fast it saves
//	snapshot.go                         the stored format of a user
//	snapshot_scan.go      scanner       deadlines and keys of stored users
//	erasure.go            eraser        erasure and tombstones
//	erasure_owned.go                    how an erasure reaches the user's entities
//	drain.go              drainer       handing the partition over
//
// A job's onX methods handle an input, or a notice from another job. Its pump method runs after
// every input and starts whatever work has become possible.
//
// # Sweeps
//
// A change that only adds audiences which need a new event condition loads just the users with such events,
// if they are few. Any other change of up to 500 audiences is tried on each scanned snapshot without an actor,
// and loads and saves only the users whose state it changes. A larger one loads and saves every user. The members
// of a paused or deleted audience come from the member index, and leave before any pending sweep ends. A sweep
// begins with the users who probably enter or exit.
//
// # Memory
//
// A live event or its copy makes a user a visitor. A saved one is compressed after 10 idle seconds; the latest
// 2,048 per partition after an hour. A lookup starts no actor: a compressed user keeps their place in the cache, and a
// stored one stays only while visitors leave room. A user who is loaded for anything else (a trait update, an import,
// an event with context.active false, a deadline, an edit) is transient: stepped without an actor, saved and dropped. A
// partition holds up to 1,024 of them beside its visitors. The indexes of members and timers are sorted blocks
// of packed keys, which the garbage collector need not scan.
//
// Reading pauses while the unfinished messages, transitions and evictions reach a quarter of the partition's
// share of --sessions-max (512 to 8,192).
//
// Under backpressure, due deadlines fire only as far as there is capacity, so a backlog waits in the log. A
// snapshot scan waits for its partition's actor.
//
// The timer heap orders blocks by their earliest deadline; an active user's timer is outside the blocks. The
// key index has a hash of each key with a snapshot, so a new user costs no read, and a deadline of an
// evicted user costs one. Once it has grown by a quarter, and at most daily, a scan rebuilds it without
// expired keys.
//
// # Terms in exported names
//
//	Session       a user's state, or the actor that holds it
//	Register      a membership record: one user's subject for one audience in TRANSITIONS
//	LogTime       ingestion time: the log's timestamps, made monotonic
//	Taken         the last transfer that was accepted from another partition
//	Nobody        a key that was erased without an erasure list
//	Served        how far the messages after an unfinished rule change are done and saved
//	Replay        a backfill
//	Recall        a backfill's copy of anonymous history into the user's log
//	Place         the ID of a marker: a tick that gives an erasure or reconciliation a log position
//	Life          an owner's start time, which identifies it
package partition
