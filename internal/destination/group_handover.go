package destination

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/destination/workers"
)

// A group's term may begin while jobs of earlier terms run, on this node or on another.
//
//  1. Before it hands anything out, the term claims the group. Every other node then stops beginning jobs, so that
//     none begins after its response. It responds with its running jobs, and with the settled ones among the term's
//     transitions. If two claims cross, both nodes stop, and the one with the pin claims again.
//  2. The term holds back the users of the running jobs, and no others.
//  3. A job's node stores its outcome, because there may be no next term. The term asks for the result, counts it, and
//     continues with the user's next transition.
//  4. A node that is silent for silenceMax counts as dead, and its jobs are repeated.
//  5. A stopping node offers its long jobs. The term adopts them and says so, and the node then leaves them to it. If a
//     job has ended there first, that result counts.

const (
	subjectJobs = "usher.destinations.jobs"
	// gatherMin is the time for a node that is rejoining the cluster, and therefore not awaited, to respond too.
	gatherMin  = 25 * time.Millisecond
	gatherMax  = time.Second
	silenceMax = pinTimeout
	// followEvery is how often a term asks for the results of earlier jobs.
	followEvery = 100 * time.Millisecond
	// unreadMax bounds the responses that wait to be decoded.
	unreadMax = 256
)

// jobsRequest is the request on subjectJobs.
type jobsRequest struct {
	Service string `json:"service"` // the sender's
	Group   string `json:"group"`   // a generation
	// Claim is the consumer of a term or redrive that begins, or empty.
	Claim string `json:"claim,omitempty"`
	// Sequences are the transitions whose results are wanted.
	Sequences []uint64 `json:"sequences,omitempty"`
	// Name is the group's, if offers are wanted. Adopted has the accepted ones.
	Name    string   `json:"name,omitempty"`
	Adopted []string `json:"adopted,omitempty"`
}

// jobsResponse is one node's response.
type jobsResponse struct {
	Service string               `json:"service"`
	Node    string               `json:"node,omitempty"` // its ID in the cluster
	Running []runningJob         `json:"running,omitempty"`
	Results map[uint64]jobResult `json:"results,omitempty"`
	// Counts are those of its last term on the claimed consumer, which it may not have stored.
	Counts *Counts `json:"counts,omitempty"`
	// Offers has the subjects of a stopping node's acknowledgements, by sequence. Transferred has those of the
	// request's Adopted that it has left to the sender.
	Offers      map[uint64]string `json:"offers,omitempty"`
	Transferred []string          `json:"transferred,omitempty"`
}

// jobsResponses are by service.
type jobsResponses map[string]*jobsResponse

// describe returns the node's part of a response.
func (g *groupJobs) describe(request *jobsRequest, toPeer bool) *jobsResponse {
	g.mu.Lock()
	defer g.mu.Unlock()
	response := &jobsResponse{Results: make(map[uint64]jobResult)}
	for _, j := range g.running {
		response.Running = append(response.Running, j.runningJob)
	}
	for _, seq := range request.Sequences {
		// A whole window of failed attempts would not fit the response to a claim.
		if result, ok := g.results[seq]; ok && (result.Settled || request.Claim == "") {
			response.Results[seq] = result
		}
	}
	if g.tally != nil && request.Claim == g.consumer {
		response.Counts = new(g.tally.snapshot())
	}
	if toPeer {
		g.unread = false
	}
	return response
}

// describeJobs returns this node's response, after it has obeyed another's claim.
func (s *Service) describeJobs(request *jobsRequest) *jobsResponse {
	response, fromPeer := new(jobsResponse), request.Service != s.id
	if g := s.jobs.all()[request.Group]; g != nil {
		if fromPeer && request.Claim != "" {
			g.stepDown()
		}
		response = g.describe(request, fromPeer)
	}
	if fromPeer && request.Name != "" && s.jobs.offering.Load() {
		response.Transferred = slices.DeleteFunc(request.Adopted, func(ack string) bool { return !s.hub.Transfer(ack) })
		response.Offers = s.hub.Attempts(request.Name)
	}
	response.Service, response.Node = s.id, s.self()
	return response
}

func (s *Service) respondWithJobs(m *nats.Msg) {
	request := new(jobsRequest)
	if json.Unmarshal(m.Data, request) != nil || request.Service == s.id {
		return
	}
	body, _ := json.Marshal(s.describeJobs(request)) // it has no value that can fail
	_ = m.Respond(body)                              // if lost, the request is repeated
}

// gatherJobs collects the nodes' responses, its own included, until they are enough or gatherMax has passed.
func (s *Service) gatherJobs(ctx context.Context, request jobsRequest, enough func(jobsResponses) bool) (jobsResponses, error) {
	nc := s.conn.NATS()
	arrived := make(chan *nats.Msg, unreadMax)
	inbox, err := nc.ChanSubscribe(nc.NewInbox(), arrived)
	if err != nil {
		return nil, err
	}
	defer func() { _ = inbox.Unsubscribe() }() // it fails only on a closed connection
	request.Service = s.id
	body, _ := json.Marshal(request) // it has no value that can fail
	if err := nc.PublishRequest(subjectJobs, inbox.Subject, body); err != nil {
		return nil, err
	}
	sent := time.Now()
	responses := jobsResponses{s.id: s.describeJobs(&request)}
	for waiting := true; waiting; {
		limit := gatherMax
		if enough(responses) {
			limit = gatherMin
		}
		select {
		case m := <-arrived:
			if response := new(jobsResponse); json.Unmarshal(m.Data, response) == nil {
				responses[response.Service] = response
			}
		case <-time.After(time.Until(sent.Add(limit))):
			waiting = len(arrived) > 0
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if !nc.IsConnected() {
		return nil, nats.ErrDisconnected
	}
	return responses, nil
}

// claim is the result of claiming a group.
type claim struct {
	tenure    context.Context // see [groupJobs.tenure]
	responses jobsResponses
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
	if err != nil || tenure.Err() != nil {
		return nil
	}
	if !s.allResponded(responses) && time.Since(first) < silenceMax {
		return nil
	}
	return &claim{tenure: tenure, responses: responses}
}

// allResponded reports whether every node of the cluster has. A node that is rejoining does not know them.
func (s *Service) allResponded(responses jobsResponses) bool {
	missing := s.peers()
	if len(missing) == 0 {
		return false
	}
	for _, r := range responses {
		missing = slices.DeleteFunc(missing, func(node string) bool { return node == r.Node })
	}
	return len(missing) == 0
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

// claimTerm claims the group for a term that has collected its transitions, and drops those that a job has settled.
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

// dropSettled removes a transition that an earlier job has settled. It repeats the acknowledgement, which the job's
// node may still be retrying, but leaves a dead letter to that node. The caller holds s.mu.
func (s *subscription) dropSettled(t *term, seq uint64, result jobResult) {
	if d := t.held[seq]; d != nil && result.Failure == "" {
		_ = s.nc.Publish(d.reply, []byte("+ACK")) // if lost, the job's node has sent it too
	}
	s.drop(t, seq)
	s.settled[seq] = time.Now()
}

// earlierJob is a job that ran when the term began.
type earlierJob struct {
	runningJob
	service string
	heard   time.Time // when its node last responded, or could not have
	// place stands first in the user's lane until the job has ended.
	place *delivery
	// adopted is set once the term has accepted the job from its stopping node.
	adopted *workers.Adopted
}

// holdBack keeps a new scheduler from the users whose jobs run, and returns those jobs.
func (c *claim) holdBack(s *scheduler) (jobs []*earlierJob) {
	for service, response := range c.responses {
		for _, r := range response.Running {
			jobs = append(jobs, &earlierJob{runningJob: r, service: service, heard: time.Now(), place: s.holdBack(r.Key)})
		}
	}
	return jobs
}

// follow applies the results of earlier jobs, until all have ended or ctx has.
func (s *subscription) follow(ctx context.Context, t *term, jobs []*earlierJob) {
	defer func() {
		for _, j := range jobs {
			j.cancelAdoption()
		}
	}()
	for len(jobs) > 0 && retry.Sleep(ctx, followEvery) == nil {
		request := jobsRequest{Group: s.cfg.generation(), Name: s.cfg.Destination.Name}
		for _, j := range jobs {
			request.Sequences = append(request.Sequences, j.Seq)
			if j.adopted != nil {
				request.Adopted = append(request.Adopted, j.adopted.Subject())
			}
		}
		responses, err := s.cfg.service.gatherJobs(ctx, request, func(responses jobsResponses) bool {
			return !slices.ContainsFunc(jobs, func(j *earlierJob) bool { return responses[j.service] == nil })
		})
		jobs = slices.DeleteFunc(jobs, func(j *earlierJob) bool {
			if err != nil { // this node is the one that is cut off
				j.heard = time.Now()
				return false
			}
			return s.advance(t, j, responses[j.service])
		})
	}
}

// advance applies a node's response, which is nil if it was silent, and reports whether the job has left that node.
func (s *subscription) advance(t *term, j *earlierJob, response *jobsResponse) (left bool) {
	result, ended := j.resultIn(response, time.Now())
	switch {
	case j.adopted != nil && response != nil && slices.Contains(response.Transferred, j.adopted.Subject()):
		result = jobResult{}
	case !ended:
		s.adoptIfOffered(j, response)
		return false
	case response != nil:
		j.cancelAdoption()
	}
	s.apply(t, j, result)
	return true
}

// adoptIfOffered leaves out a redrive's job, because its dead letter stays with its node.
func (s *subscription) adoptIfOffered(j *earlierJob, response *jobsResponse) {
	if response == nil || response.Offers[j.Seq] == "" || j.adopted != nil || j.Redrive {
		return
	}
	j.adopted, _ = s.cfg.Sender.(*workers.Sender).Adopt(response.Offers[j.Seq]) // after a failure, the next offer repeats it
}

func (j *earlierJob) cancelAdoption() {
	if j.adopted != nil {
		j.adopted.Cancel()
		j.adopted = nil
	}
}

// resultIn reports whether the job has ended, by its node's response or by the lack of one.
func (j *earlierJob) resultIn(response *jobsResponse, now time.Time) (result jobResult, ended bool) {
	if response == nil {
		return jobResult{}, now.Sub(j.heard) > silenceMax
	}
	j.heard = now
	return response.Results[j.Seq], !slices.Contains(response.Running, j.runningJob)
}

// apply ends an earlier job in the term, or continues it there if it is adopted.
func (s *subscription) apply(t *term, j *earlierJob, result jobResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != t {
		j.cancelAdoption()
		return
	}
	if j.adopted != nil && t.scheduler.continueJob(j.place, j.Seq, j.adopted) {
		return
	}
	j.cancelAdoption()
	if result.Settled && !j.Redrive {
		t.scheduler.tally.settle([]outcome{{delivery: j.place, skip: result.Skip, failure: result.Failure}})
		s.dropSettled(t, j.Seq, result)
	}
	t.scheduler.letGo(j.place, j.Seq, result)
}
