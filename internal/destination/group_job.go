package destination

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// A job is one attempt at a group's transition, from its checks to the worker's acknowledgement. It belongs to the
// node and not to a term (rule 36a of docs/internals/protocol.md). Between begin and end, this can happen to it:
//
//   - The pin moves, or the group is edited. The job continues. Another node's claim calls stepDown, which only keeps
//     further jobs from beginning.
//   - The node stops. FinishWork waits for the job, then offers it to the next term, and at last takes it back.
//   - The group is paused or deleted. takeBackAll gives the job 30 seconds.
//   - The node dies. Nothing here is stored, so the transition is still unacknowledged, and is handed out again.
//
// To take a job back is to stop waiting for its worker, whose acknowledgement is then refused.
// group_handover.go has the next term's side.

const (
	// takeBackAfter is how long jobs may continue after a pause, a deletion or the start of their node's shutdown.
	takeBackAfter = 30 * time.Second
	// A result is kept for the next term: briefly while this node has the pin, and otherwise for longer.
	resultKeptActive = 10 * time.Second
	resultKept       = time.Minute
	// lingerMax bounds a stopping node's wait for another to read its last results.
	lingerMax = 3 * time.Second
	// offerAfter is how long a stopping node waits for its jobs before it offers them to the next term.
	offerAfter = 10 * time.Second
)

// nodeJobs holds a node's jobs, of all groups.
type nodeJobs struct {
	// open ends when the node begins to stop. Every tenure derives from it, so no job begins afterwards.
	open  context.Context
	close context.CancelFunc
	// alive ends when the node takes back all jobs. Every job's context derives from it.
	alive   context.Context
	abandon context.CancelFunc
	// offering is set once a stopping node lets another adopt its jobs.
	offering atomic.Bool
	// unsettled counts the jobs that run, or whose outcome is being stored.
	unsettled atomic.Int64
	// background has the schedulers that wait for their last jobs, and the redrives. It grows only while open lasts.
	background sync.WaitGroup

	// mu guards groups, and orders spawn and stop. It is taken before a group's mutex.
	mu     sync.Mutex
	groups map[string]*groupJobs // by [Config.generation]
}

// groupJobs holds a node's jobs of one group. The node's terms and redrives share it.
type groupJobs struct {
	node *nodeJobs
	// redriving is the lock of redrive: it has a value during a call of redriveGroup.
	redriving chan struct{}
	redrive   *groupRedrive // nil once a call has reported its end

	// mu guards the fields below, and each job's limit.
	mu      sync.Mutex
	running map[usher.UserKey]*job // a user has at most one
	results map[uint64]jobResult   // of each transition's last job, by stream sequence; none while another runs
	unread  bool                   // a job has ended since another node last asked
	// limit is the delay of takeBackAll, from its call until keepAll. It is 0 otherwise.
	limit time.Duration
	// tenure lasts until another node claims the group, or this one stops. Only a context that derives from it begins
	// jobs. stepDown ends it with fence, and replaces both.
	tenure context.Context
	fence  context.CancelFunc
	// tally is that of the node's last term, which was on this consumer. It is nil before the first.
	tally    *tally
	consumer string
}

// job is a running job, as its own node knows it.
type job struct {
	runningJob
	takeBack context.CancelFunc // ends the job's context
	// limit calls takeBack. It is nil unless the group hands out nothing more. The group's mutex guards it.
	limit *time.Timer
}

// runningJob is what other nodes learn of a job that has not ended.
type runningJob struct {
	Seq     uint64        `json:"seq"`
	Key     usher.UserKey `json:"key"`
	Redrive bool          `json:"redrive,omitempty"`
}

// jobResult is how a job ended. With the zero value, its transition is handed out again at once.
type jobResult struct {
	// Settled is set if the transition needs no further attempt. Skip and Failure are then its outcome's.
	Settled bool   `json:"settled,omitempty"`
	Skip    Skip   `json:"skip,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Otherwise it has used Attempts, and is due again after Wait.
	Attempts int           `json:"attempts,omitempty"`
	Wait     time.Duration `json:"wait,omitempty"`

	at time.Time // when it ended; known only to its node
}

func newNodeJobs() *nodeJobs {
	n := &nodeJobs{groups: make(map[string]*groupJobs)}
	n.open, n.close = context.WithCancel(context.Background())
	n.alive, n.abandon = context.WithCancel(context.Background())
	return n
}

// of returns the jobs of a group's generation.
func (n *nodeJobs) of(generation string) *groupJobs {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.groups[generation] == nil {
		g := &groupJobs{
			node:      n,
			redriving: make(chan struct{}, 1),
			running:   make(map[usher.UserKey]*job),
			results:   make(map[uint64]jobResult),
		}
		g.tenure, g.fence = context.WithCancel(n.open)
		n.groups[generation] = g
	}
	return n.groups[generation]
}

// all returns the groups by generation.
func (n *nodeJobs) all() map[string]*groupJobs {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.groups)
}

// remove forgets a deleted group, and ends its jobs after takeBackAfter (rule 40d).
func (n *nodeJobs) remove(generation string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if g := n.groups[generation]; g != nil {
		g.stepDown()
		g.takeBackAll(takeBackAfter)
		delete(n.groups, generation)
	}
}

// stop begins no further job, and no further goroutine in the background.
func (n *nodeJobs) stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.close()
}

// spawn runs a function in the background, or at once if the node is stopping.
func (n *nodeJobs) spawn(run func()) {
	n.mu.Lock()
	if n.open.Err() == nil {
		n.background.Go(run)
		n.mu.Unlock()
		return
	}
	n.mu.Unlock()
	run()
}

// begin starts a job, and returns a context that ends if it is taken back, but not with term (rule 36a). It returns
// false if term has ended, or if the user has a job.
func (g *groupJobs) begin(term context.Context, r runningJob) (context.Context, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if term.Err() != nil {
		return nil, false // checked under g.mu, so a claim either prevents the job or learns of it (rule 36b)
	}
	if g.running[r.Key] != nil {
		return nil, false // a term and a redrive both have a transition of the user (rule 39c)
	}
	ctx, takeBack := context.WithCancel(g.node.alive)
	j := &job{runningJob: r, takeBack: takeBack}
	// A term runs for a moment after a pause (rule 40d). A redrive of a paused group is wanted, and has no limit.
	if g.limit > 0 && !r.Redrive {
		j.limit = time.AfterFunc(g.limit, takeBack)
	}
	g.running[r.Key] = j
	delete(g.results, r.Seq)
	return ctx, true
}

// end keeps the result of a transition for the next term, and ends its job. A late acknowledgement has none.
func (g *groupJobs) end(r *record, result jobResult) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if j := g.running[r.Key]; j != nil && j.Seq == r.seq {
		j.takeBack()
		delete(g.running, r.Key)
	}
	result.at = time.Now()
	g.results[r.seq] = result
	g.unread = true
}

// takeBackAll ends the jobs that run now, and those that a term still begins, unless they end within a delay
// (rule 40d). An earlier limit stays.
func (g *groupJobs) takeBackAll(delay time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limit = delay
	for _, j := range g.running {
		if j.limit == nil {
			j.limit = time.AfterFunc(delay, j.takeBack)
		}
	}
}

// keepAll undoes takeBackAll for the jobs that still run.
func (g *groupJobs) keepAll() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.limit = 0
	for _, j := range g.running {
		if j.limit != nil {
			j.limit.Stop()
			j.limit = nil
		}
	}
}

// expireResults drops the results from before an instant.
func (g *groupJobs) expireResults(before time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.results, func(_ uint64, r jobResult) bool { return r.at.Before(before) })
}

// stepDown stops this node's terms and redrives from beginning jobs (rule 36b). The running jobs continue. A later
// term or redrive must claim the group again.
func (g *groupJobs) stepDown() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fence()
	g.tenure, g.fence = context.WithCancel(g.node.open)
}

func (g *groupJobs) currentTenure() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.tenure
}

// countIn names the tally of a term that begins.
func (g *groupJobs) countIn(consumer string, t *tally) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.consumer, g.tally = consumer, t
}

// FinishWork leaves the worker groups to other nodes, and waits for this node's busy workers: for at most 30 seconds,
// and until ctx ends. It then takes back what they hold, unless another node has adopted it (rule 36e). The other
// destinations continue.
func (s *Service) FinishWork(ctx context.Context) {
	defer s.AbandonWork()
	s.jobs.stop() // this ends the groups' engines, which release their pins
	if !s.jobs.busy() || s.jobs.abandoned() {
		return
	}
	s.log.Info("waiting for busy workers", "transitions", s.jobs.unsettled.Load())
	working, cancel := context.WithTimeout(ctx, takeBackAfter)
	defer cancel()
	deadline, _ := working.Deadline()
	offer := s.jobs.offerBefore(deadline)
	defer offer.Stop()

	waitWhile(working, s.jobs.busy) // until each job has ended, or is transferred
	if len(s.peers()) > 1 {
		s.jobs.linger(ctx)
	}
}

// offerBefore starts the timer after which [Service.describeJobs] offers the jobs. It leaves at least two thirds of
// the time until a deadline for their adoption.
func (n *nodeJobs) offerBefore(deadline time.Time) *time.Timer {
	delay := min(offerAfter, time.Until(deadline)/3)
	return time.AfterFunc(delay, func() { n.offering.Store(true) })
}

// linger waits for the next term to read the last results. It would otherwise count this node as dead, and repeat
// those jobs.
func (n *nodeJobs) linger(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lingerMax)
	defer cancel()
	waitWhile(ctx, n.hasUnreadResults)
}

// AbandonWork ends all waiting for busy workers, for good. Their transitions are handed out again.
func (s *Service) AbandonWork() {
	s.jobs.stop()
	s.jobs.abandon()
}

// waitWhile returns once a condition is false, or ctx has ended.
func waitWhile(ctx context.Context, pending func() bool) {
	for pending() && retry.Sleep(ctx, 20*time.Millisecond) == nil {
		continue
	}
}

func (n *nodeJobs) busy() bool { return n.unsettled.Load() > 0 }

func (n *nodeJobs) abandoned() bool { return n.alive.Err() != nil }

func (n *nodeJobs) hasUnreadResults() bool {
	for _, g := range n.all() {
		g.mu.Lock()
		unread := g.unread
		g.mu.Unlock()
		if unread {
			return true
		}
	}
	return false
}
