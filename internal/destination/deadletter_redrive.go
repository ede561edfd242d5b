package destination

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// redriveMax is how many dead letters are in memory at a time.
	redriveMax = 256
	// redriveFailuresMax is how many dead letters may fail, without a success,
	// before a redrive gives up.
	redriveFailuresMax = 10_000
	// deadLetterAckWait is how long a fetched dead letter is kept from other callers.
	deadLetterAckWait = 30 * time.Second
)

// deadLetter is the server's advisory about a terminated delivery. It has none of the user's data (rule 39a).
type deadLetter struct {
	Seq    uint64 `json:"stream_seq"`
	Reason string `json:"reason"`
}

// redrive is one pass over the dead letters. It needs no pin, so a term may deliver meanwhile, and the redrive must
// undo none of that (rule 39 of docs/internals/protocol.md):
//
//  1. feed fetches a chunk of dead letters, and load reads the transition of each again.
//  2. The redrive's own scheduler attempts each once, unless the filter finds it superseded.
//  3. settle removes the dead letters that were sent or skipped, and corrects what a request may have overwritten.
//  4. After the last chunk, releaseUnsettled leaves the others to a later redrive.
//
// deadletter_rounds.go repeats such passes, and deadletter_redrive_group.go runs one for a worker group.
type redrive struct {
	// These do not change once it runs.
	*Engine
	letters   jetstream.Consumer
	scheduler *scheduler
	began     uint64        // see beganKey
	idle      chan struct{} // has a value when open falls to 0
	tried     []uint64      // the sequences that failed in earlier rounds, sorted
	// busyElsewhere has the users who had a job on another node when a group's redrive began.
	busyElsewhere map[usher.UserKey]bool

	leftOut atomic.Bool // one of those users has a dead letter

	// mu guards the fields below, and is taken before the scheduler's. Between two chunks no request is in flight, so
	// feed then reads result and sets open without it.
	mu     sync.Mutex
	result Redriven
	open   int // the deliveries that the scheduler has and has not settled, corrections included
	// unsettled has the reply subjects of the dead letters that were fetched and remain, by their transition's sequence.
	unsettled map[uint64]string
}

// Redrive makes one more attempt at each dead letter that is still the last transition of its membership, and
// drops the others. When ctx ends it returns the counts so far. The error is about NATS; failed deliveries
// are in the result. The tried ones have failed in an earlier round, and count as failed without an attempt.
func (e *Engine) Redrive(ctx context.Context, tried ...uint64) (Redriven, error) {
	r, err := e.newRedrive(ctx, tried)
	if err != nil {
		return Redriven{}, err
	}
	r.scheduler.extend(time.Now().AddDate(1, 0, 0))
	err = r.run(ctx)
	return r.result, err
}

// newRedrive returns a redrive of the dead letters that exist now. Its scheduler has no lease yet.
func (e *Engine) newRedrive(ctx context.Context, tried []uint64) (*redrive, error) {
	letters, err := e.deadLetters(ctx)
	if err != nil {
		return nil, err
	}
	info := letters.CachedInfo()
	r := &redrive{Engine: e, letters: letters, idle: make(chan struct{}, 1), unsettled: make(map[uint64]string)}
	r.tried = slices.Sorted(slices.Values(tried))
	if err := r.readMetadata(ctx); err != nil {
		return nil, err
	}
	r.result.Skipped = make(map[Skip]int)
	r.result.Untried = int(info.NumPending) + info.NumAckPending
	r.scheduler = e.newScheduler(policy{attempts: 1}, new(tally), r.settle)
	r.scheduler.redrive = true
	r.scheduler.spacer.interval = 0 // a correction that waited would be lost at the end of the round
	return r, nil
}

// run attempts the dead letters until ctx ends, and then releases those that remain.
func (r *redrive) run(ctx context.Context) error {
	stopOutcomes := r.outcomes.start(ctx)
	defer stopOutcomes()
	running, stop := context.WithCancel(ctx)
	var scheduling sync.WaitGroup
	scheduling.Go(func() { r.scheduler.run(running) })
	err := r.feed(ctx)
	stop()
	scheduling.Wait()
	if r.result.Deferred > 0 {
		_ = r.storeSummons() // if lost, the next scan or the poll of an idle campaign finds them
	}
	r.releaseUnsettled()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// releaseUnsettled lets the next caller fetch the dead letters that remain.
func (r *redrive) releaseUnsettled() {
	r.mu.Lock()
	for _, reply := range r.unsettled {
		_ = r.nc.Publish(reply, []byte("-NAK")) // if lost, the ack wait releases it
	}
	clear(r.unsettled)
	r.mu.Unlock()
	_ = r.nc.FlushTimeout(callTimeout)
}

// deadLetters returns the consumer of the dead letters. Acknowledging one removes it.
func (e *Engine) deadLetters(ctx context.Context) (jetstream.Consumer, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	consumer, err := e.js.CreateOrUpdateConsumer(ctx, subject.StreamParked, jetstream.ConsumerConfig{
		Durable: e.durable, FilterSubjects: subject.ParkedBy(e.durable),
		AckPolicy: jetstream.AckExplicitPolicy, AckWait: deadLetterAckWait, MaxAckPending: -1,
	})
	if err != nil {
		return nil, fmt.Errorf("open the dead letters: %w", err)
	}
	return consumer, nil
}

// readMetadata reads where the initial sync ended, and which entries a webhook skips.
func (r *redrive) readMetadata(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	consumer, err := r.js.Consumer(ctx, subject.StreamTransitions, r.durable)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the destination's position: %w", err)
	}
	r.readSwitch(consumer.CachedInfo())
	r.began, _ = strconv.ParseUint(consumer.CachedInfo().Config.Metadata[beganKey], 10, 64) // 0 if absent
	return nil
}

// feed passes the dead letters to the scheduler, a chunk at a time.
func (r *redrive) feed(ctx context.Context) error {
	for r.result.Untried > 0 && !r.onlyFails() {
		chunk, fetched, err := r.fetchChunk(ctx)
		if err != nil {
			return err
		}
		if fetched == 0 {
			return nil // the rest is with another caller
		}
		r.open = len(chunk)
		if r.open == 0 {
			continue
		}
		r.scheduler.add(chunk...)
		select {
		case <-r.idle:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func (r *redrive) onlyFails() bool {
	return r.result.Sent == 0 && len(r.result.tried) >= redriveFailuresMax
}

// fetchChunk fetches the next dead letters, and returns the deliveries of those that need an attempt.
func (r *redrive) fetchChunk(ctx context.Context) (chunk []*delivery, fetched int, err error) {
	batch, err := r.letters.Fetch(min(r.result.Untried, redriveMax), jetstream.FetchMaxWait(2*time.Second))
	if err != nil {
		return nil, 0, fmt.Errorf("read the dead letters: %w", err)
	}
	for m := range batch.Messages() { // also after an error, so that the others are released
		fetched++
		d, failed := r.load(ctx, m)
		err = cmp.Or(err, failed)
		if d != nil {
			chunk = append(chunk, d)
		}
	}
	return chunk, fetched, cmp.Or(err, batch.Error())
}

// load reads a dead letter's transition again, and returns a delivery that is sent only if it is still current
// (rule 39a). It returns nil if no attempt is needed.
func (r *redrive) load(ctx context.Context, m jetstream.Msg) (*delivery, error) {
	var letter deadLetter
	if err := json.Unmarshal(m.Data(), &letter); err != nil {
		return nil, fmt.Errorf("decode a dead letter: %w", err)
	}
	d := &delivery{reply: m.Reply(), onlyCurrent: true, initial: letter.Seq <= r.began}
	if !r.take(letter.Seq, d.reply) {
		return nil, nil // it has had its attempt
	}
	transition, err := r.filter.read(ctx, query{Seq: letter.Seq})
	if err != nil {
		return nil, err
	}
	d.record = cmp.Or(transition, &record{seq: letter.Seq})
	if skip := r.reasonToSkip(transition); skip != "" {
		return nil, r.count(ctx, []outcome{{delivery: d, skip: skip}})
	}
	if r.busyElsewhere[d.Key] { // the dead letter stays untried, or a second worker would get the user (rule 39c)
		r.leftOut.Store(true)
		return nil, nil
	}
	return d, nil
}

// reasonToSkip makes the checks that need no further read. The transition is nil if it is no longer stored.
func (r *redrive) reasonToSkip(transition *record) Skip {
	if transition == nil {
		return SkipSuperseded // displaced by later transitions, or erased
	}
	skip := r.filter.onArrival(transition)
	if skip == skipIgnored {
		return SkipLeft // every dead letter is counted
	}
	return skip
}

// take notes a fetched dead letter, and reports whether it is untried. One that has failed in this round is fetched
// again once the ack wait has passed.
func (r *redrive) take(seq uint64, reply string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, again := r.unsettled[seq]; again {
		return false
	}
	r.unsettled[seq] = reply
	if _, tried := slices.BinarySearch(r.tried, seq); tried { // rule 39d
		r.result.Untried--
		r.result.Failed++
		return false
	}
	return true
}

// settle receives the outcomes of a request from the scheduler, and wakes feed after a chunk's last.
func (r *redrive) settle(ctx context.Context, outcomes []outcome) {
	err := r.count(ctx, outcomes)
	corrections, failed := r.corrections(ctx, outcomes)
	err = errors.Join(err, failed)

	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.result.LastError = err.Error()
		r.result.Err = err
	}
	r.scheduler.add(corrections...)
	r.open += len(corrections) - len(outcomes)
	if r.open == 0 {
		r.idle <- struct{}{}
	}
}

// corrections returns the last transition of each membership that has changed during its request. A term may have
// delivered that one first, so sending it again restores the order (rule 39b).
func (r *redrive) corrections(ctx context.Context, outcomes []outcome) (corrections []*delivery, err error) {
	if r.cfg.Destination.Mode == preset.Trigger || r.cfg.group() {
		return nil, nil // a trigger has no order to keep, and a group's user has one job at a time
	}
	for _, o := range outcomes {
		delivered := o.skip == "" && o.failure == ""
		if !delivered {
			continue
		}
		last, failed := r.filter.read(ctx, query{Last: o.subject})
		err = errors.Join(err, failed)
		if last != nil && last.seq != o.seq {
			corrections = append(corrections, &delivery{record: last})
		}
	}
	return corrections, err
}

// count records outcomes, and removes the dead letters that did not fail.
func (r *redrive) count(ctx context.Context, outcomes []outcome) error {
	r.outcomes.add(outcomes...)
	if slices.ContainsFunc(outcomes, defers) && !r.outcomes.sync(ctx) { // those dead letters remain (rule 32e)
		outcomes = slices.DeleteFunc(slices.Clone(outcomes), defers)
	}
	done := r.addToResult(outcomes)
	if len(done) == 0 {
		return nil
	}
	return r.acknowledge(ctx, done)
}

// addToResult returns the outcomes whose dead letters were sent, deferred or skipped.
func (r *redrive) addToResult(outcomes []outcome) (done []outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range outcomes {
		if o.failure != "" {
			r.result.LastError = o.failure
			r.result.Err = cmp.Or(o.err, errors.New(o.failure))
		}
		if o.reply == "" {
			continue // a correction has no dead letter
		}
		r.result.Untried--
		switch {
		case o.failure != "":
			r.result.Failed++
			r.result.tried = append(r.result.tried, o.seq)
			continue
		case defers(o):
			r.result.Deferred++
		case o.skip != "":
			r.result.Skipped[o.skip]++
		default:
			r.result.Sent++
		}
		delete(r.unsettled, o.seq)
		done = append(done, o)
	}
	return done
}
