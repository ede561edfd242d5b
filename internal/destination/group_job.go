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
// node and not to a term, so it continues when the pin moves or the group is edited. group_handover.go tells the next
// term about it.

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
	// open ends when the node begins to stop.
	open  context.Context
	close context.CancelFunc
	// alive ends when the node takes back all jobs.
	alive   context.Context
	abandon context.CancelFunc
	// offering is set once a stopping node lets another adopt its jobs.
	offering atomic.Bool
	// unsettled counts the jobs that run, or whose outcome is being stored.
	unsettled atomic.Int64
	// background has the schedulers that wait for their last jobs, and the redrives.
	background sync.WaitGroup

	mu     sync.Mutex
	groups map[string]*groupJobs // by [Config.generation]
}

// groupJobs holds a node's jobs of one group. A user has at most one.
type groupJobs struct {
	node *nodeJobs
	// redriving has a value while a caller uses redrive.
	redriving chan struct{}
	redrive   *groupRedrive

	mu      sync.Mutex
	running map[usher.UserKey]*job
	results map[uint64]jobResult // by stream sequence
	unread  bool                 // a job has ended since another node last asked
	// tenure ends when another node claims the group. Only a context that derives from it begins jobs.
	tenure context.Context
	fence  context.CancelFunc
	// tally is that of the node's last term, which was on this consumer.
	tally    *tally
	consumer string
}

type job struct {
	runningJob
	takeBack context.CancelFunc
	// limit calls takeBack. It is nil unless the group hands out nothing more. The group's mutex guards it.
	limit *time.Timer
}

// runningJob is what other nodes learn of a job that has not ended.
type runningJob struct {
	Seq     uint64        `json:"seq"`
	Key     usher.UserKey `json:"key"`
	Redrive bool          `json:"redrive,omitempty"`
}

// jobResult is how a job ended.
type jobResult struct {
	// Settled is set if the transition needs no further attempt. Skip and Failure are then its outcome's.
	Settled bool   `json:"settled,omitempty"`
	Skip    Skip   `json:"skip,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Otherwise it has used Attempts, and is due again after Wait.
	Attempts int           `json:"attempts,omitempty"`
	Wait     time.Duration `json:"wait,omitempty"`

	at time.Time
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
			node: n, redriving: make(chan struct{}, 1),
			running: make(map[usher.UserKey]*job), results: make(map[uint64]jobResult),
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

// remove forgets a deleted group, and ends its jobs after takeBackAfter.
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

// waitWhile returns once a condition is false, or ctx has ended.
func waitWhile(ctx context.Context, pending func() bool) {
	for pending() && retry.Sleep(ctx, 20*time.Millisecond) == nil {
		continue
	}
}

func (n *nodeJobs) busy() bool { return n.unsettled.Load() > 0 }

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

// begin starts a job, and returns a context that ends if it is taken back. It returns false if the user has one, or
// if term has ended.
func (g *groupJobs) begin(term context.Context, r runningJob) (context.Context, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if term.Err() != nil || g.running[r.Key] != nil {
		return nil, false
	}
	ctx, takeBack := context.WithCancel(g.node.alive)
	g.running[r.Key] = &job{runningJob: r, takeBack: takeBack}
	delete(g.results, r.Seq)
	return ctx, true
}

// end keeps the result of a transition, and ends its job if it has one.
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

// takeBackAll ends the jobs that run now, unless they end within a delay.
func (g *groupJobs) takeBackAll(delay time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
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

// stepDown stops this node's terms and redrives from beginning jobs. A later one must claim the group again.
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
// and until ctx ends. It then takes back what they hold, unless another node has adopted it. The other destinations continue.
func (s *Service) FinishWork(ctx context.Context) {
	defer s.AbandonWork()
	s.jobs.stop()
	if !s.jobs.busy() || s.jobs.alive.Err() != nil {
		return
	}
	s.log.Info("waiting for busy workers", "transitions", s.jobs.unsettled.Load())
	working, cancel := context.WithTimeout(ctx, takeBackAfter)
	defer cancel()
	deadline, _ := working.Deadline()
	defer time.AfterFunc(min(offerAfter, time.Until(deadline)/3), func() { s.jobs.offering.Store(true) }).Stop()
	waitWhile(working, s.jobs.busy)
	if len(s.peers()) > 1 {
		lingering, cancel := context.WithTimeout(ctx, lingerMax)
		defer cancel()
		waitWhile(lingering, s.jobs.hasUnreadResults)
	}
}

// AbandonWork ends all waiting for busy workers, for good. Their transitions are handed out again.
func (s *Service) AbandonWork() {
	s.jobs.stop()
	s.jobs.abandon()
}
