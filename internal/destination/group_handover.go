package destination

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/destination/workers"
)

// A group's term may begin while jobs of earlier terms run, on this node or on another. It must neither repeat nor
// overtake them (rule 36 of docs/internals/protocol.md):
//
//  1. claimTerm stops the other nodes from beginning jobs, and learns of the running ones.
//  2. holdBack makes the users of those jobs wait. All other users continue.
//  3. follow asks each job's node about it, and advance acts on the response.
//
// What becomes of a job depends on its node:
//
//   - It has only lost the pin. The job ends there, and that node acknowledges the transition. The term learns the
//     result, and continues with the retry or with the user's next transition.
//   - It stops. [Service.FinishWork] waits for the job, and then offers it. The term adopts it, the node transfers it,
//     and the job continues here with the same worker.
//   - It dies. If that was before the claim, the term never learns of the job. Otherwise it stops waiting after
//     silenceMax. Either way, it hands the transition out again.
//
// group_peers.go has the messages, and the side of the node that responds.

const (
	// silenceMax is how long a node may be silent before it counts as dead (rule 36d).
	silenceMax = pinTimeout
	// followEvery is how often a term asks for the results of earlier jobs.
	followEvery = 100 * time.Millisecond
)

// claim is the result of claiming a group. It does not change.
type claim struct {
	tenure    context.Context // ends at another node's claim; see [groupJobs.tenure]
	responses jobsResponses   // of this node, and of every other that is alive
}

// claimTerm claims the group for a term that has collected its transitions, and drops those that a job has settled
// (rule 36b). If it leaves t.claim nil, the next poll calls it again.
func (s *subscription) claimTerm(ctx context.Context, t *term) {
	s.mu.Lock()
	held := slices.Collect(maps.Keys(t.held))
	s.mu.Unlock()
	if t.firstClaim.IsZero() {
		t.firstClaim = time.Now()
	}
	c := s.cfg.service.claimGroup(ctx, &s.cfg, held, t.firstClaim)

	s.mu.Lock()
	defer s.mu.Unlock()
	if c == nil || s.term != t {
		return
	}
	t.claim = c
	for _, response := range c.responses {
		for seq, result := range response.Results {
			s.dropSettled(t, seq, result)
		}
	}
}

// claimGroup stops the other nodes from beginning jobs, and returns theirs. It returns nil, to be called again, if
// a node has not responded and silenceMax has not passed since the first call.
func (s *Service) claimGroup(ctx context.Context, cfg *Config, held []uint64, first time.Time) *claim {
	tenure := s.jobs.of(cfg.generation()).currentTenure()
	if tenure.Err() != nil {
		return nil
	}
	request := jobsRequest{Group: cfg.generation(), Claim: cfg.durable(), Sequences: held}
	responses, err := s.gatherJobs(ctx, request, s.allResponded)
	if err != nil {
		return nil
	}
	if tenure.Err() != nil {
		return nil // another node's claim has crossed this one (rule 36b), or this node stops
	}
	awaitsNode := !s.allResponded(responses) && time.Since(first) < silenceMax // rule 36d
	if awaitsNode {
		return nil
	}
	return &claim{tenure: tenure, responses: responses}
}

// counts returns the furthest of the stored counts and the nodes' own.
func (c *claim) counts(stored Counts) Counts {
	progress := func(c *Counts) uint64 { return c.Delivered + c.DeadLettered + c.Failures + c.SkippedTotal() }
	for _, r := range c.responses {
		if r.Counts != nil && progress(r.Counts) > progress(&stored) {
			stored = *r.Counts
		}
	}
	return stored
}

// dropSettled removes a transition that an earlier job has settled. It repeats the acknowledgement, which the job's
// node may still be retrying, but leaves a dead letter to that node. The caller holds s.mu.
func (s *subscription) dropSettled(t *term, seq uint64, result jobResult) {
	if d := t.held[seq]; d != nil && result.Failure == "" {
		_ = s.nc.Publish(d.reply, []byte("+ACK")) // if lost, the job's node has sent it too
	}
	s.drop(t, seq)
	s.settled[seq] = time.Now()
}

// earlierJob is a job that ran when the term began. Only the goroutine of follow uses it, so it has no lock.
type earlierJob struct {
	runningJob
	service string    // of its node
	heard   time.Time // when its node last responded, or could not have
	// place precedes the user's transitions in their lane, until apply removes it.
	place *delivery
	// adopted is set while this node, too, receives the worker's acknowledgements. It is either cancelled or passed to
	// the scheduler.
	adopted *workers.Adopted
}

// holdBack keeps a new scheduler from the users whose jobs run (rule 36c), and returns those jobs.
func (c *claim) holdBack(s *scheduler) (jobs []*earlierJob) {
	for service, response := range c.responses {
		for _, r := range response.Running {
			j := &earlierJob{runningJob: r, service: service, heard: time.Now()}
			j.place = s.holdBack(r.Key)
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// follow asks about earlier jobs, until all have left their nodes or ctx has ended.
func (s *subscription) follow(ctx context.Context, t *term, jobs []*earlierJob) {
	for len(jobs) > 0 && retry.Sleep(ctx, followEvery) == nil {
		responses, err := s.askAbout(ctx, jobs)
		if err != nil {
			for _, j := range jobs {
				j.heard = time.Now() // this node is the one that is cut off (rule 36d)
			}
			continue
		}
		jobs = slices.DeleteFunc(jobs, func(j *earlierJob) bool { return s.advance(t, j, responses[j.service]) })
	}
	for _, j := range jobs {
		j.cancelAdoption()
	}
}

// askAbout asks the jobs' nodes for results and offers, and tells them which jobs this node has adopted.
func (s *subscription) askAbout(ctx context.Context, jobs []*earlierJob) (jobsResponses, error) {
	request := jobsRequest{Group: s.cfg.generation(), Name: s.cfg.Destination.Name}
	for _, j := range jobs {
		request.Sequences = append(request.Sequences, j.Seq)
		if j.adopted != nil {
			request.Adopted = append(request.Adopted, j.adopted.Subject())
		}
	}
	noneMissing := func(responses jobsResponses) bool {
		return !slices.ContainsFunc(jobs, func(j *earlierJob) bool { return responses[j.service] == nil })
	}
	return s.cfg.service.gatherJobs(ctx, request, noneMissing)
}

// advance applies a node's response, which is nil if it was silent, and reports whether the job has left that node.
func (s *subscription) advance(t *term, j *earlierJob, response *jobsResponse) (left bool) {
	result, ended := j.resultIn(response, time.Now())
	transferred := j.transferredIn(response)
	switch {
	case !ended && !transferred:
		// The job still runs there, and its user waits (rule 36c).
		s.adoptIfOffered(j, response)
		return false
	case transferred:
		// Its node stops, and has let go. The job continues here (rule 36e).
		s.apply(t, j, jobResult{})
	case response != nil:
		// The job has ended there. That result counts, even if an adoption has begun (rule 36e).
		j.cancelAdoption()
		s.apply(t, j, result)
	default:
		// Its node has died. Unless the job is adopted already, its transition is handed out again (rule 36d).
		s.apply(t, j, jobResult{})
	}
	return true
}

// resultIn reports whether the job has ended, by its node's response or by the lack of one. It updates j.heard.
func (j *earlierJob) resultIn(response *jobsResponse, now time.Time) (result jobResult, ended bool) {
	if response == nil {
		dead := now.Sub(j.heard) > silenceMax
		return jobResult{}, dead
	}
	j.heard = now
	running := slices.Contains(response.Running, j.runningJob)
	return response.Results[j.Seq], !running
}

// transferredIn reports whether the job's node has confirmed its adoption.
func (j *earlierJob) transferredIn(response *jobsResponse) bool {
	return j.adopted != nil && response != nil && slices.Contains(response.Transferred, j.adopted.Subject())
}

// adoptIfOffered subscribes to the acknowledgements of a stopping node's job. Only the next request tells that node,
// so one of the two receives them at any time (rule 36e).
func (s *subscription) adoptIfOffered(j *earlierJob, response *jobsResponse) {
	offered := response != nil && response.Offers[j.Seq] != ""
	if !offered || j.adopted != nil {
		return
	}
	if j.Redrive {
		return // its dead letter stays with its node
	}
	sender := s.cfg.Sender.(*workers.Sender)
	j.adopted, _ = sender.Adopt(response.Offers[j.Seq]) // after a failure, the next offer repeats it
}

func (j *earlierJob) cancelAdoption() {
	if j.adopted != nil {
		j.adopted.Cancel()
		j.adopted = nil
	}
}

// apply ends the term's wait for a job that has left its node. An adopted job continues here. For any other, the
// result decides whether the user's lane goes on with the same transition or with the next.
func (s *subscription) apply(t *term, j *earlierJob, result jobResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != t {
		j.cancelAdoption()
		return
	}
	if j.adopted != nil {
		if t.scheduler.continueJob(j.place, j.Seq, j.adopted) {
			return
		}
		j.cancelAdoption()
	}
	if result.Settled && !j.Redrive { // a redrive counts its own jobs, whose transitions no term holds
		t.scheduler.tally.settle([]outcome{{delivery: j.place, skip: result.Skip, failure: result.Failure}})
		s.dropSettled(t, j.Seq, result)
	}
	t.scheduler.letGo(j.place, j.Seq, result)
}
