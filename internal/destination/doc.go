// Package destination delivers transitions to other systems, at least once and
// in order per user.
//
// An [Engine] reads one destination's durable consumer and writes batches to a
// preset.Sender. Any number of processes may run the same engine: NATS pins the
// consumer to one of them, and the others take over when it stops pulling. A
// [Service] runs the engines of the stored destinations on a node.
//
// docs/internals/delivery.md follows one transition through the code. "Rule N" refers to docs/internals/protocol.md.
//
// All durable state is in NATS and none of it is personal data. The position is the
// consumer's, counters are in its metadata, and a dead letter is the server's
// advisory that names a stream sequence. A stored destination's outcomes are also
// kept by sequence. A subscriber's permissions therefore suffice. The exception is
// a removal, which an erasure stores in TRANSITIONS on a subject that only its
// destination reads.
//
// A batch waits up to 50 ms to fill and holds one transition per user. A failed batch is
// halved until the failing transitions are alone. First attempts have priority, and retries
// use at most half of the concurrency. NATS's max_ack_pending also bounds the window, and
// once pending bodies total 16 MB, further ones are read again for each attempt. A pending
// transition that is erased or displaced counts as a dead letter for a moment, until a node has
// deleted the server's advisory; a redrive counts it as superseded.
//
// In an outage, a probe takes the newest untried user, known users first: 32 quickly, and
// then two a second. Without one it takes a failed user, with backoff up to 30 seconds.
//
// # Where to look
//
// An ordinary transition passes through puller.go, subscription.go, scheduler.go, request.go and filter.go, and is
// acknowledged in engine.go.
//
// Which node sends (rules 34 and 40):
//
//	service.go          Service       loads the stored destinations, and builds their engines
//	runner.go           runner        keeps an engine running for each; deletes what none needs
//	engine.go           Engine        creates the consumer, and acknowledges to it
//	puller.go           puller        the pull requests, which keep the pin
//	subscription.go     term          receives and holds messages; releases the pin
//	takeover.go                       the poll: a term's recovery, lease and window, and its end when idle
//	balance.go                        moves a busy destination to a node with fewer
//	host.go             host          the memory that a node's destinations share
//	edit.go                           an edit that changes the consumer's subjects
//	switch.go           switchCheck   pause, resume and skip; the check for them before an attempt
//	channel_pause.go                  the same commands for a channel
//
// When a transition is sent (rule 35):
//
//	delivery.go         delivery      a transition on its way, its outcome, and the reasons to skip it
//	scheduler.go        scheduler     lanes, batches, retries and probes
//	request.go                        one attempt: check, encode, send, and judge the response
//	parts.go            parts         a delivery with a request for each of several addresses
//	breaker.go          breaker       tells an outage from failing users
//	pacer.go            pacer         a destination's rate, configured or learned from 429s
//	rate.go             channelRate   a channel's rate, which the nodes share
//	spacer.go           spacer        the time between two requests for one membership
//
// Whether it is sent, and with what (rules 37 and 38):
//
//	filter.go           filter        the checks on arrival, and before each attempt
//	barrier.go          barrier       a trigger's wait for the user's partition
//	gap.go                            a trigger's hold after a gap
//	members.go                        the load of from: members
//	merge.go                          the exit and the entry of an identity merge
//	address.go                        the exits of a mirror that is keyed by address
//	removal.go                        a mirror's removal of an erased user
//	recipient.go        Recipient     reads the user whom a trigger reaches
//	rename.go           renamer       carried fields whose names have changed
//
// Worker groups (rule 36):
//
//	group.go                          how a term starts to serve workers
//	group_scheduler.go                runs a request as a job; holds back the users of earlier jobs
//	job.go              nodeJobs      a node's jobs, and its wait for them when it stops
//	job_handover.go     claim         how a term learns of earlier jobs, follows and adopts them
//	readahead.go        readAhead     one check for erasure for many waiting transitions
//
// Campaigns (rule 32):
//
//	channel.go          Slot          a message's place in a recipient's limit
//	open.go             openEntries   retries the entries that lack an address or consent
//	open_queue.go       openEntry     which of them is checked next
//	open_takeover.go                  how a new term finds them; the summons
//
// Dead letters (rule 39):
//
//	redrive.go          redrive       attempts them again, in rounds
//	group_redrive.go    groupRedrive  a group's redrive, which outlasts its call
//	discard.go                        removes them unsent
//	advisories.go                     deletes the false ones, which the server has terminated
//
// Commands:
//
//	manage.go                         their subjects, authorization and audit records
//	delegate.go                       leaves a redrive or a test to a node that may send
//	trial.go                          a test request
//	trial_example.go                  its invented transition
//	drops.go            Drop          what a planned edit or deletion would drop
//
// Reports:
//
//	report.go           report        the state and counts in the consumer's metadata
//	status.go           Status        a destination's progress
//	status_rule.go                    a campaign whose audience is paused
//	gap_report.go                     what holds a trigger; retiring a forwarder
//	load.go             Workers       counts a group's waiting and busy workers
//	consumers.go        Consumer      the clients' consumers, which belong to no destination
//	outcome_log.go      outcomeLog    stores outcomes by sequence
//	outcome_page.go                   their encoding
//	outcome_report.go   Outcomes      the outcomes of an audience's entries
//	deliveries.go       Delivery      one user's transitions at each destination
//	doctor.go                         doctor's findings, with doctor_addresses.go and doctor_members.go
//
// Package workers speaks to a group's workers, and package outbound to receivers. Package preset is the contract of a
// sender, and has a package for each vendor. Package catalog reads the documents, mapping evaluates their formulas, and
// example invents the values of a test.
package destination
