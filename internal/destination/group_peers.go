package destination

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
)

// Every step of group_handover.go is the same exchange: gatherJobs publishes a request to all nodes, and each responds
// in describeJobs. A request or response may be lost, so each can be repeated.

const (
	subjectJobs = "usher.destinations.jobs"
	// gatherMin is the time for a node that is rejoining the cluster, and therefore not awaited, to respond too.
	gatherMin = 25 * time.Millisecond
	gatherMax = time.Second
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

// gatherJobs collects the nodes' responses, its own included, until they are enough or gatherMax has passed. It fails
// while this node is disconnected, because the others' silence then says nothing about them (rule 36d).
func (s *Service) gatherJobs(
	ctx context.Context, request jobsRequest, enough func(jobsResponses) bool,
) (jobsResponses, error) {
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
	if err := responses.collect(ctx, arrived, sent, enough); err != nil {
		return nil, err
	}
	if !nc.IsConnected() {
		return nil, nats.ErrDisconnected
	}
	return responses, nil
}

// collect adds the responses to a request: until gatherMin after it was sent if they are enough, and else gatherMax.
func (r jobsResponses) collect(
	ctx context.Context, arrived <-chan *nats.Msg, sent time.Time, enough func(jobsResponses) bool,
) error {
	for {
		limit := gatherMax
		if enough(r) {
			limit = gatherMin
		}
		select {
		case m := <-arrived:
			response := new(jobsResponse)
			if json.Unmarshal(m.Data, response) == nil {
				r[response.Service] = response
			}
		case <-time.After(time.Until(sent.Add(limit))):
			if len(arrived) == 0 {
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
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

// respondWithJobs receives the other nodes' requests.
func (s *Service) respondWithJobs(m *nats.Msg) {
	request := new(jobsRequest)
	if json.Unmarshal(m.Data, request) != nil || request.Service == s.id {
		return
	}
	body, _ := json.Marshal(s.describeJobs(request)) // it has no value that can fail
	_ = m.Respond(body)                              // if lost, the request is repeated
}

// describeJobs returns this node's response, to itself or to a peer.
func (s *Service) describeJobs(request *jobsRequest) *jobsResponse {
	fromPeer := request.Service != s.id
	response := new(jobsResponse)
	if g := s.jobs.all()[request.Group]; g != nil {
		if fromPeer && request.Claim != "" {
			g.stepDown() // first, so that no job begins that the response lacks (rule 36b)
		}
		response = g.describe(request, fromPeer)
	}
	wantsOffers := fromPeer && request.Name != ""
	if wantsOffers && s.jobs.offering.Load() {
		s.offerJobs(request, response)
	}
	response.Service = s.id
	response.Node = s.self()
	return response
}

// offerJobs is a stopping node's part of an adoption. It lets go of only those jobs to which the sender has
// subscribed (rule 36e), and offers the rest.
func (s *Service) offerJobs(request *jobsRequest, response *jobsResponse) {
	for _, ack := range request.Adopted {
		if s.hub.Transfer(ack) {
			response.Transferred = append(response.Transferred, ack)
		}
	}
	response.Offers = s.hub.Attempts(request.Name)
}

// describe returns the group's running jobs, and the results and counts that a request asks for.
func (g *groupJobs) describe(request *jobsRequest, toPeer bool) *jobsResponse {
	g.mu.Lock()
	defer g.mu.Unlock()
	response := &jobsResponse{Results: make(map[uint64]jobResult)}
	for _, j := range g.running {
		response.Running = append(response.Running, j.runningJob)
	}
	for _, seq := range request.Sequences {
		result, ended := g.results[seq]
		// A whole window of failed attempts would not fit the response to a claim.
		wanted := result.Settled || request.Claim == ""
		if ended && wanted {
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
