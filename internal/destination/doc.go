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
// An ordinary transition passes through term_puller.go, term.go, send_scheduler.go, send_request.go and filter.go, and is
// acknowledged in engine.go.
//
// Which node sends (rules 34 and 40):
//
//	service.go                   Service       loads the stored destinations, and builds their engines
//	service_runner.go            runner        keeps an engine running for each; deletes what none needs
//	engine.go                    Engine        creates the consumer, and acknowledges to it
//	term_puller.go               puller        the pull requests, which keep the pin
//	term.go                      term          receives and holds messages; releases the pin
//	term_review.go                             the poll: a term's recovery, lease and window, and its end when idle
//	service_balance.go                         moves a busy destination to a node with fewer
//	service_host.go              host          the memory that a node's destinations share
//	engine_edit.go                             an edit that changes the consumer's subjects
//	engine_switch.go             switchCheck   pause, resume and skip; the check for them before an attempt
//
// When a transition is sent (rule 35):
//
//	send_delivery.go             delivery      a transition on its way, its outcome, and the reasons to skip it
//	send_scheduler.go            scheduler     lanes, batches, retries and probes
//	send_request.go                            one attempt: check, encode, send, and judge the response
//	send_parts.go                parts         a delivery with a request for each of several addresses
//	send_breaker.go              breaker       tells an outage from failing users
//	send_pacer.go                pacer         a destination's rate, configured or learned from 429s
//	send_channel_rate.go         channelRate   a channel's rate, which the nodes share
//	send_spacer.go               spacer        the time between two requests for one membership
//
// Whether it is sent, and with what (rules 37 and 38):
//
//	filter.go                    filter        the checks on arrival, and before each attempt
//	filter_barrier.go            barrier       a trigger's wait for the user's partition
//	filter_delivered.go                        ignores the entries that an earlier term has delivered
//	filter_gap.go                              a trigger's hold after a gap
//	filter_rows.go               rowGate       a trigger's wait for a model's rows
//	service_models.go            modelCache    what a trigger needs of the models in each revision
//	filter_members.go                          the load of from: members
//	filter_merge.go                            the exit and the entry of an identity merge
//	filter_address.go                          the exits of a mirror that is keyed by address
//	filter_removal.go                          a mirror's removal of an erased user
//	filter_recipient.go          Recipient     reads the user whom a trigger reaches
//	filter_hours.go                            a channel's send_during
//	filter_renamed_fields.go     renamer       carried fields whose names have changed
//
// Worker groups (rule 36):
//
//	group.go                                   how a term starts to serve workers
//	group_scheduler.go                         runs a request as a job; holds back the users of earlier jobs
//	group_job.go                 nodeJobs      a node's jobs, and its wait for them when it stops
//	group_handover.go            claim         how a term learns of earlier jobs, follows and adopts them
//	group_peers.go                             the nodes' requests and responses about their jobs
//	group_readahead.go           readAhead     one check for erasure for many waiting transitions
//
// Campaigns (rule 32):
//
//	campaign_slot.go             Slot          a message's place in a recipient's limit
//	campaign_open.go             openEntries   retries the entries that lack an address or consent
//	campaign_open_queue.go       openEntry     which of them is checked next
//	campaign_open_recover.go                   how a new term finds them; the summons
//	campaign_deferred.go                       sends the entries that have waited for the morning
//
// Dead letters (rule 39):
//
//	deadletter_redrive.go        redrive       attempts them again
//	deadletter_rounds.go         Redriven      repeats a redrive, and sums its results
//	deadletter_redrive_group.go  groupRedrive  a group's redrive, which outlasts its call
//	deadletter_discard.go                      removes them unsent
//	deadletter_advisories.go                   deletes the false ones, which the server has terminated
//
// Commands:
//
//	command.go                                 their subjects, authorization and audit records
//	command_delegate.go                        leaves a redrive or a test to a node that may send
//	command_pause_channel.go                   pause, resume and skip for a channel
//	command_trial.go                           a test request
//	command_trial_example.go                   its invented transition
//	command_edit_losses.go       Drop          what a planned edit or deletion would drop
//
// Reports:
//
//	status_metadata.go           report        the state and counts in the consumer's metadata
//	status.go                    Status        a destination's progress
//	status_rule.go                             a campaign whose audience is paused
//	status_gap.go                              what holds a trigger; retiring a forwarder
//	status_rows.go               RowsWait      which model and sync a trigger waits for
//	status_waiting.go            mornings      counts the deferred messages; the choice after a restore
//	status_workers.go            Workers       counts a group's waiting and busy workers
//	status_consumers.go          Consumer      the clients' consumers, which belong to no destination
//	outcome_log.go               outcomeLog    stores outcomes by sequence
//	outcome_page.go                            their encoding
//	outcome_deferred.go                        finds and keeps the pages that have deferred entries
//	outcome_report.go            Outcomes      the outcomes of an audience's entries
//	outcome_user.go              Delivery      one user's transitions at each destination
//	doctor.go                                  doctor's findings, with the other doctor_ files
//
// Package workers speaks to a group's workers, and package outbound to receivers. Package preset is the contract of a
// sender, and has a package for each vendor. Package catalog reads the documents, mapping evaluates their formulas, and
// example invents the values of a test.
package destination
