package destination

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// redriveMax is how many dead letters are in memory at a time.
	redriveMax = 256
	// redriveFailuresMax is how many dead letters may fail, without a success,
	// before a redrive gives up.
	redriveFailuresMax = 10_000
	// triedMax bounds the sequences that RedriveAll passes to a round, so that they fit a request.
	triedMax = 50_000
	// deadLetterAckWait is how long a fetched dead letter is kept from other callers.
	deadLetterAckWait = 30 * time.Second
	// quietRoundsMax is how many rounds in a row RedriveAll waits for workers, none of whom finishes.
	quietRoundsMax = 3
)

// Redriven is the result of a redrive.
type Redriven struct {
	Sent      int          `json:"sent" doc:"Dead letters that the destination accepted."`
	Skipped   map[Skip]int `json:"skipped,omitempty" doc:"Dead letters that were dropped without a request, by reason."`
	Failed    int          `json:"failed" doc:"Dead letters that failed again. They remain."`
	Untried   int          `json:"untried" doc:"Dead letters that were not reached, or have no result yet. They remain."`
	Running   int          `json:"running,omitempty" doc:"Those of the untried that a group's workers are handling. Each is removed when its worker succeeds."`
	LastError string       `json:"lastError,omitempty" doc:"The latest failure."`

	// Err is the cause of LastError.
	Err error `json:"-"`

	// tried has the sequences of the transitions that this redrive attempted, and that failed.
	tried []uint64
}

// RedriveRound is the response on [SubjectRedrive].
type RedriveRound struct {
	Redriven
	Tried []uint64 `json:"tried,omitempty" doc:"The dead letters that this request attempted, and that failed."`
}

// Round returns the result with what a later round needs.
func (r *Redriven) Round() *RedriveRound {
	return &RedriveRound{Redriven: *r, Tried: r.tried[:min(len(r.tried), triedMax)]}
}

// Unsent returns the rest of a summary that begins with the number sent, such as
// ", 1 skipped (1 superseded), 2 failed again".
func (r *Redriven) Unsent() string {
	var reasons []string
	skipped := 0
	for _, reason := range Skips() {
		if n := r.Skipped[reason]; n > 0 {
			reasons, skipped = append(reasons, fmt.Sprintf("%d %s", n, reason)), skipped+n
		}
	}
	text := ""
	if skipped > 0 {
		text += fmt.Sprintf(", %d skipped (%s)", skipped, strings.Join(reasons, ", "))
	}
	if r.Failed > 0 {
		text += fmt.Sprintf(", %d failed again", r.Failed)
	}
	if r.Running > 0 {
		text += fmt.Sprintf(", %d still running", r.Running)
	}
	if r.Untried > r.Running {
		text += fmt.Sprintf(", %d not tried", r.Untried-r.Running)
	}
	return text
}

// deadLetter is the server's advisory about a terminated delivery.
type deadLetter struct {
	Seq    uint64 `json:"stream_seq"`
	Reason string `json:"reason"`
}

// redrive is one pass over the dead letters.
type redrive struct {
	*Engine
	letters   jetstream.Consumer
	scheduler *scheduler
	began     uint64        // see beganKey
	idle      chan struct{} // has a value when open falls to 0
	tried     []uint64      // the sequences that failed in earlier rounds, sorted

	mu     sync.Mutex
	result Redriven
	open   int
	// unsettled has the reply subjects of the dead letters that were fetched and
	// remain, by the sequence of their transition.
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
	r.result.Skipped, r.result.Untried = make(map[Skip]int), int(info.NumPending)+info.NumAckPending
	r.scheduler = e.newScheduler(policy{attempts: 1}, new(tally), r.settle)
	r.scheduler.redrive = true
	r.scheduler.spacer.interval = 0 // a correction that waited would be lost at the end of the round
	return r, nil
}

// run attempts the dead letters until ctx ends, and then releases those that remain.
func (r *redrive) run(ctx context.Context) error {
	defer r.outcomes.start(ctx)()
	running, stop := context.WithCancel(ctx)
	var scheduling sync.WaitGroup
	scheduling.Go(func() { r.scheduler.run(running) })
	err := r.feed(ctx)
	stop()
	scheduling.Wait()
	r.mu.Lock()
	for _, reply := range r.unsettled {
		_ = r.nc.Publish(reply, []byte("-NAK")) // if lost, the ack wait releases it
	}
	clear(r.unsettled)
	r.mu.Unlock()
	_ = r.nc.FlushTimeout(callTimeout)
	if ctx.Err() != nil {
		return nil
	}
	return err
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
	} else if err != nil {
		return fmt.Errorf("read the destination's position: %w", err)
	}
	r.readSwitch(consumer.CachedInfo())
	r.began, _ = strconv.ParseUint(consumer.CachedInfo().Config.Metadata[beganKey], 10, 64) // 0 if absent
	return nil
}

// feed passes the dead letters to the scheduler, a chunk at a time.
func (r *redrive) feed(ctx context.Context) error {
	// Between chunks no request is in flight, so the result needs no lock.
	for r.result.Untried > 0 && (r.result.Sent > 0 || len(r.result.tried) < redriveFailuresMax) {
		batch, err := r.letters.Fetch(min(r.result.Untried, redriveMax), jetstream.FetchMaxWait(2*time.Second))
		if err != nil {
			return fmt.Errorf("read the dead letters: %w", err)
		}
		var chunk []*delivery
		fetched := 0
		for m := range batch.Messages() {
			fetched++
			d, failed := r.load(ctx, m)
			if err = cmp.Or(err, failed); d != nil {
				chunk = append(chunk, d)
			}
		}
		if err = cmp.Or(err, batch.Error()); err != nil || fetched == 0 { // the rest is with another caller
			return err
		}
		if r.open = len(chunk); r.open == 0 {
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

// load returns a dead letter's delivery, or nil if it needs none.
func (r *redrive) load(ctx context.Context, m jetstream.Msg) (*delivery, error) {
	var letter deadLetter
	if err := json.Unmarshal(m.Data(), &letter); err != nil {
		return nil, fmt.Errorf("decode a dead letter: %w", err)
	}
	d := &delivery{reply: m.Reply(), onlyCurrent: true, initial: letter.Seq <= r.began}
	if !r.take(letter.Seq, d.reply) {
		return nil, nil // it has had its attempt
	}
	var err error
	if d.record, err = r.filter.read(ctx, query{Seq: letter.Seq}); err != nil {
		return nil, err
	}
	skip := SkipSuperseded // displaced by later transitions, or erased
	if d.record == nil {
		d.record = &record{seq: letter.Seq}
	} else if skip = r.filter.onArrival(d.record); skip == "" {
		return d, nil
	} else if skip == skipIgnored {
		skip = SkipLeft
	}
	return nil, r.count(ctx, []outcome{{delivery: d, skip: skip}})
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
	if _, tried := slices.BinarySearch(r.tried, seq); tried {
		r.result.Untried--
		r.result.Failed++
		return false
	}
	return true
}

func (r *redrive) settle(ctx context.Context, outcomes []outcome) {
	err := r.count(ctx, outcomes)
	var corrections []*delivery
	// A trigger has no order to keep, and a group's user has one job at a time.
	overtakable := r.cfg.Destination.Mode != preset.Trigger && !r.cfg.group()
	for _, o := range outcomes {
		if o.skip != "" || o.failure != "" || !overtakable {
			continue
		}
		// The running engine may have delivered a later transition while this one
		// was in flight. Sending the last one again restores the order.
		last, failed := r.filter.read(ctx, query{Last: o.subject})
		if err = errors.Join(err, failed); last != nil && last.seq != o.seq {
			corrections = append(corrections, &delivery{record: last})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.result.LastError, r.result.Err = err.Error(), err
	}
	r.scheduler.add(corrections...)
	if r.open += len(corrections) - len(outcomes); r.open == 0 {
		r.idle <- struct{}{}
	}
}

// count adds outcomes to the result, and removes the dead letters that did not fail.
func (r *redrive) count(ctx context.Context, outcomes []outcome) error {
	r.outcomes.add(outcomes...)
	var done []outcome
	r.mu.Lock()
	for _, o := range outcomes {
		if o.failure != "" {
			r.result.LastError, r.result.Err = o.failure, cmp.Or(o.err, errors.New(o.failure))
		}
		if o.reply == "" { // a correction
			continue
		}
		switch r.result.Untried--; {
		case o.failure != "":
			r.result.Failed++
			r.result.tried = append(r.result.tried, o.seq)
			continue
		case o.skip != "":
			r.result.Skipped[o.skip]++
		default:
			r.result.Sent++
		}
		delete(r.unsettled, o.seq)
		done = append(done, o)
	}
	r.mu.Unlock()
	if len(done) == 0 {
		return nil
	}
	return r.acknowledge(ctx, done)
}

// RedriveAll repeats a redrive while it makes progress, and for a while longer if workers are handling dead letters.
// Each round gets the dead letters that have failed in the earlier ones. With an error it returns the totals so far,
// if any.
func RedriveAll(redrive func(tried []uint64) (*RedriveRound, error)) (total *Redriven, err error) {
	var tried []uint64
	for quiet := 0; ; {
		round, err := redrive(tried)
		if err != nil {
			return total, err
		}
		if total == nil {
			total = &Redriven{Skipped: map[Skip]int{}}
		}
		settled := round.Sent
		for reason, n := range round.Skipped {
			total.Skipped[reason] += n
			settled += n
		}
		// Each round counts all that remain, so only the last one's counts hold.
		total.Sent, total.Failed, total.Untried = total.Sent+round.Sent, round.Failed, round.Untried
		total.Running = round.Running
		total.LastError = cmp.Or(round.LastError, total.LastError)
		quiet++
		if settled > 0 {
			quiet = 0
		}
		awaitsWorkers := round.Running > 0 && quiet < quietRoundsMax
		before := len(tried)
		tried = append(tried, round.Tried...)
		slices.Sort(tried)
		tried = slices.Compact(tried) // a group's rounds may continue one redrive
		stalled := settled == 0 && len(tried) == before && !awaitsWorkers
		onlyFails := total.Sent == 0 && len(tried) >= redriveFailuresMax
		if round.Untried == 0 || stalled || onlyFails || len(tried) >= triedMax {
			return total, nil
		}
	}
}
