package destination

import (
	"cmp"
	"container/heap"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/workers"
)

// A group's scheduler runs each request as a job:
//
//  1. nextJob reserves a waiting worker, and only then picks a transition.
//  2. beginJob registers the job with the node, where the next term can learn of it.
//  3. The job checks the transition, assigns it to the worker, and waits for the acknowledgement.
//  4. It leaves its result with the node, and acknowledges to NATS, even if its term has ended (rule 36a).
//
// A job of an earlier term has a placeholder in its user's lane, from holdBack until letGo or continueJob.

const (
	// groupConcurrency is the default bound of a group's busy workers.
	groupConcurrency = 256
	// groupOutageUsers replaces outageUsers: a handler's bug often fails a few users in a row.
	groupOutageUsers = 20
	// busyUserWait is how long a transition waits while a redrive has its user, or the reverse.
	busyUserWait = 100 * time.Millisecond
)

// pool is a sender that can write only while a worker waits. See [workers.Sender].
type pool interface {
	// Reserve claims a waiting worker, for exactly one call of Release or Assign. If there is none, it returns false,
	// and signals wake when that may have changed.
	Reserve(wake chan<- struct{}) bool
	// Release returns a reserved worker unused.
	Release()
	// Assign gives a reserved worker a transition. It returns at the acknowledgement, after ack_wait or when ctx ends.
	Assign(ctx context.Context, seq uint64, item preset.Item) preset.Result
}

// groupState is what a worker group adds to a scheduler.
type groupState struct {
	// These do not change once the scheduler runs.
	workers pool       // nil for any other destination
	jobs    *groupJobs // likewise
	redrive bool       // the scheduler is a redrive's, of any kind of destination

	// working counts the requests whose job has not ended.
	working sync.WaitGroup

	// The scheduler's mutex guards these. Each of their deliveries is first in its lane, and in no other queue.
	lateAcks  []*delivery // completed by a worker after ack_wait, and not yet acknowledged to NATS
	adoptions []adoption  // transferred to this node, and not yet its jobs
}

// adoption is a delivery whose attempt began on another node.
type adoption struct {
	*workers.Adopted
	delivery *delivery
}

// useWorkers adapts a new scheduler to a group.
func (s *scheduler) useWorkers(p pool, jobs *groupJobs) {
	s.workers = p
	s.jobs = jobs
	s.concurrency = cmp.Or(s.filter.cfg.Concurrency, groupConcurrency)
	s.breaker.threshold = groupOutageUsers
}

// nextJob is next for a group: it returns what to run, or when to ask again. A job starts only with a worker, so the
// checks for erasure and of a trigger follow the wait for one, however long that is. No job begins once term has
// ended, and outcomes are stored until storing has.
func (s *scheduler) nextJob(term, storing context.Context) (run func(), at time.Time) {
	// These two have had their worker.
	if r := s.nextLateAck(); r != nil {
		return func() { s.completeLate(storing, r) }, time.Time{}
	}
	if a := s.nextAdoption(); a != nil {
		return s.beginAdopted(term, storing, a), time.Time{}
	}

	if !s.workers.Reserve(s.wake) {
		return nil, time.Time{}
	}
	r, at := s.next(time.Now())
	if r == nil {
		s.workers.Release()
		return nil, at
	}
	run = s.beginJob(term, storing, r, s.attempt)
	if run == nil {
		s.workers.Release()
	}
	return run, time.Time{}
}

// jobAttempt performs a job until ctx ends. It returns the outcome, or none if it has queued the delivery again.
type jobAttempt func(ctx context.Context, r *request) []outcome

// beginJob returns the function that runs a request as a job. If the job cannot begin, it postpones the request and
// returns nil.
func (s *scheduler) beginJob(term, storing context.Context, r *request, attempt jobAttempt) func() {
	d := r.batch[0]
	s.jobs.node.unsettled.Add(1) // before the check of term, so that a stopping node sees either
	ctx, ok := s.jobs.begin(term, runningJob{Seq: d.seq, Key: d.Key, Redrive: s.redrive})
	if !ok {
		s.jobs.node.unsettled.Add(-1)
		s.postpone(r)
		return nil
	}
	s.working.Add(1)
	return func() {
		defer s.jobs.node.unsettled.Add(-1)
		settled := attempt(ctx, r)
		s.jobs.end(d.record, s.resultOf(d, settled))
		s.working.Done()
		s.conclude(storing, r, settled)
	}
}

// postpone takes back a request whose job could not begin.
func (s *scheduler) postpone(r *request) {
	s.mu.Lock()
	r.refund()
	r.batch[0].busy = false
	s.delay(r.batch[0], time.Now().Add(busyUserWait))
	s.mu.Unlock()
	s.finish(r, nil)
}

// resultOf returns what the next term needs to continue after a job (rule 36c).
func (s *scheduler) resultOf(d *delivery, settled []outcome) jobResult {
	if len(settled) > 0 {
		return jobResult{Settled: true, Skip: settled[0].skip, Failure: settled[0].failure}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return jobResult{Attempts: d.attempts, Wait: max(time.Until(d.due), 0)}
}

// acceptLateAck reports whether a transition had overrun its ack_wait and waits for a retry. It is then delivered.
func (s *scheduler) acceptLateAck(seq uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.takeOverrun(seq)
	if d == nil {
		return false
	}
	s.lateAcks = append(s.lateAcks, d)
	s.signal()
	return true
}

// takeOverrun removes a delivery that has overrun from the queues of retries, or returns nil. The caller holds s.mu.
func (s *scheduler) takeOverrun(seq uint64) *delivery {
	matches := func(d *delivery) bool { return d.seq == seq && d.overran }
	if i := slices.IndexFunc(s.waiting, matches); i >= 0 {
		return heap.Remove(&s.waiting, i).(*delivery)
	}
	if i := slices.IndexFunc(s.retries, matches); i >= 0 {
		d := s.retries[i]
		s.retries = slices.Delete(s.retries, i, i+1)
		return d
	}
	return nil
}

func (s *scheduler) nextLateAck() *request {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.lateAcks) == 0 {
		return nil
	}
	s.requests++
	return &request{batch: []*delivery{shift(&s.lateAcks)}}
}

// completeLate settles a delivery that was acknowledged late, as its job would have.
func (s *scheduler) completeLate(ctx context.Context, r *request) {
	s.mu.Lock()
	settled := s.delivered(r.batch, new(preset.Result))
	s.mu.Unlock()
	s.jobs.end(r.batch[0].record, jobResult{Settled: true})
	s.conclude(ctx, r, settled)
}

// holdBack makes a user's deliveries wait for a job of an earlier term, which counts towards the concurrency
// (rule 36c). Call it before they are added. It returns the job's placeholder in the lane.
func (s *scheduler) holdBack(key usher.UserKey) *delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	place := &delivery{record: &record{summary: summary{Key: key}}, busy: true}
	s.lanes[key] = append(s.lanes[key], place)
	s.requests++
	return place
}

// letGo removes the placeholder of a job that has ended, or whose node has died, and lets its lane continue.
func (s *scheduler) letGo(place *delivery, seq uint64, result jobResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.signal()
	s.requests--
	lane := slices.DeleteFunc(s.lanes[place.Key], func(d *delivery) bool {
		settledByJob := result.Settled && d.seq == seq
		return d == place || settledByJob
	})
	if len(lane) == 0 {
		delete(s.lanes, place.Key)
		return
	}
	s.lanes[place.Key] = lane
	next := lane[0]
	switch {
	case next.busy:
	// It is the placeholder of another job, so the user still waits.
	case next.seq == seq:
		// The transition is handed out again: after a failed job's backoff (rule 36c), and otherwise at once.
		next.failures = result.Attempts
		next.attempts = result.Attempts
		s.delay(next, time.Now().Add(result.Wait))
	default:
		s.untried = append(s.untried, next)
	}
}

// continueJob replaces an adopted job's placeholder with its delivery, which nextJob then makes a job of this node
// (rule 36e). It reports false if the lane lacks the delivery, or begins with another placeholder.
func (s *scheduler) continueJob(place *delivery, seq uint64, adopted *workers.Adopted) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	lane := s.lanes[place.Key]
	i := slices.IndexFunc(lane, func(d *delivery) bool { return d.seq == seq })
	if i < 0 || lane[0] != place {
		return false
	}
	d := lane[i]
	lane[0] = d
	s.lanes[place.Key] = slices.Delete(lane, i, i+1)
	d.busy = true
	s.adoptions = append(s.adoptions, adoption{Adopted: adopted, delivery: d})
	s.signal()
	return true
}

func (s *scheduler) nextAdoption() *adoption {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.adoptions) == 0 {
		return nil
	}
	return new(shift(&s.adoptions))
}

// beginAdopted is beginJob for an attempt that a worker already has. Its request has counted since holdBack.
func (s *scheduler) beginAdopted(term, storing context.Context, a *adoption) func() {
	awaitWorker := func(ctx context.Context, r *request) []outcome {
		started := time.Now()
		result := a.Wait(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		a.delivery.busy = false
		return s.judge(r.batch, &result, started)
	}
	run := s.beginJob(term, storing, &request{batch: []*delivery{a.delivery}}, awaitWorker)
	if run == nil {
		a.Cancel()
	}
	return run
}

// stocked reports whether a group has enough transitions ready for all its workers. A larger window would then only
// slow the server, which stores the whole window again after acknowledgements.
func (s *scheduler) stocked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers != nil && !s.breaker.open() && len(s.untried) >= 2*groupConcurrency
}
