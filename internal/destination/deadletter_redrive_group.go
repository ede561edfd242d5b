package destination

import (
	"cmp"
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/work"
)

// A worker's job may take longer than a call of Redrive. A group's redrive therefore runs in the background. It begins
// jobs only during a call, lasts until they have ended, and the next call continues it (rule 39c).

const (
	// redriveKeptFor is how long the counts of a redrive that ended between two calls wait for the second.
	redriveKeptFor = 5 * time.Second
	// redriveProgressEvery is how often a redrive renews its hold on the dead letters that it has fetched.
	redriveProgressEvery = deadLetterAckWait / 3

	busyUserAdvice    = "a worker is busy with another transition of the same user; redrive again when it has finished"
	interruptedAdvice = "the node stopped, or another node took over the group; redrive again"
)

// groupRedrive is a group's redrive on one node.
type groupRedrive struct {
	*redrive
	tenure   context.Context // of its claim
	stop     context.CancelFunc
	attended atomic.Bool // a call is waiting for it
	// elsewhere counts the jobs of other nodes' redrives when this one began.
	elsewhere int
	reported  Redriven // as of the last call; [groupJobs.redriving] guards it

	done    chan struct{}
	err     error // set before done is closed, as is endedAt
	endedAt time.Time
}

// redriveGroup starts or continues a group's redrive, and returns its counts since the last call.
func (s *Service) redriveGroup(ctx context.Context, e *Engine, tried []uint64) (Redriven, error) {
	g := e.jobs
	select {
	case g.redriving <- struct{}{}:
		defer func() { <-g.redriving }()
	case <-ctx.Done():
		return Redriven{}, control.Refusef(control.CodeInvalid,
			"another redrive of %s is running: try again later", e.cfg.Destination.Name)
	}
	if g.redrive == nil || g.redrive.expired() {
		started, err := s.startRedrive(ctx, e, tried)
		if err != nil {
			return Redriven{}, err
		}
		g.redrive = started
	}
	r := g.redrive
	r.attend(ctx)
	if !r.ended() {
		return r.report(), nil
	}
	g.redrive = nil
	return r.report(), r.err
}

// startRedrive claims the group, so that another node's term must claim it again, and learns of the redrive's jobs
// (rule 39c). After such a claim, the redrive begins no more.
func (s *Service) startRedrive(ctx context.Context, e *Engine, tried []uint64) (*groupRedrive, error) {
	c := s.awaitClaim(ctx, &e.cfg)
	if c == nil {
		return nil, control.Refusef(control.CodeInvalid,
			"the node is stopping, or cannot reach the others: redrive %s again", e.cfg.Destination.Name)
	}
	opened, err := e.newRedrive(ctx, tried)
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(c.tenure)
	r := &groupRedrive{redrive: opened, tenure: c.tenure, stop: stop, done: make(chan struct{})}
	r.attended.Store(true)
	r.noteJobs(c, s.id)
	s.jobs.spawn(func() {
		defer close(r.done)
		defer stop()
		defer s.borrowWorkers(running, &e.cfg.Destination)()
		defer retry.Every(redriveProgressEvery, func(time.Time) { r.reportProgress() })()
		defer retry.Every(followEvery, func(time.Time) { r.stopIfAbandoned() })()
		r.err = r.run(running)
		r.endedAt = time.Now()
	})
	return r, nil
}

// noteJobs records the jobs that ran at the claim. Those of this node need no entry in busyElsewhere, because
// [groupJobs.begin] makes their users wait.
func (r *groupRedrive) noteJobs(c *claim, self string) {
	r.busyElsewhere = make(map[usher.UserKey]bool)
	for service, response := range c.responses {
		for _, j := range response.Running {
			if j.Redrive {
				r.elsewhere++
			}
			if service != self {
				r.busyElsewhere[j.Key] = true
			}
		}
	}
}

// awaitClaim repeats claimGroup. It returns nil if ctx ends first, or the node stops.
func (s *Service) awaitClaim(ctx context.Context, cfg *Config) *claim {
	for first := time.Now(); s.jobs.open.Err() == nil; {
		if c := s.claimGroup(ctx, cfg, nil, first); c != nil {
			return c
		}
		if retry.Sleep(ctx, followEvery) != nil {
			break
		}
	}
	return nil
}

func (r *groupRedrive) ended() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// expired reports whether the redrive ended too long ago for a call to be its next round.
func (r *groupRedrive) expired() bool { return r.ended() && time.Since(r.endedAt) > redriveKeptFor }

// attend lets the redrive begin jobs until ctx ends, and then gives the running ones stopGrace.
func (r *groupRedrive) attend(ctx context.Context) {
	r.attended.Store(true)
	r.scheduler.extend(time.Now().AddDate(1, 0, 0))
	select {
	case <-r.done:
	case <-ctx.Done():
	}
	r.scheduler.extend(time.Time{})
	r.attended.Store(false)
	select {
	case <-r.done:
	case <-time.After(stopGrace):
	}
}

func (r *groupRedrive) stopIfAbandoned() {
	if !r.attended.Load() && r.scheduler.inFlight() == 0 {
		r.stop()
	}
}

// reportProgress keeps NATS from giving the fetched dead letters to another caller.
func (r *groupRedrive) reportProgress() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, reply := range r.unsettled {
		_ = r.nc.Publish(reply, []byte(work.InProgress)) // if lost, the next one is in time
	}
}

// report returns the result, without what earlier calls have counted as sent or skipped.
func (r *groupRedrive) report() Redriven {
	r.mu.Lock()
	total := r.result
	total.Skipped = maps.Clone(total.Skipped)
	r.mu.Unlock()

	result := total
	result.Sent -= r.reported.Sent
	result.Skipped = make(map[Skip]int)
	for reason, n := range total.Skipped {
		if n > r.reported.Skipped[reason] {
			result.Skipped[reason] = n - r.reported.Skipped[reason]
		}
	}
	r.reported = total
	result.Running = min(r.scheduler.inFlight()+r.elsewhere, result.Untried)
	switch {
	case r.leftOut.Load():
		result.LastError = cmp.Or(result.LastError, busyUserAdvice)
	case result.Untried > result.Running && r.tenure.Err() != nil:
		result.LastError = cmp.Or(result.LastError, interruptedAdvice)
	case result.Untried > 0 && total.Sent+total.Failed+result.Running == 0:
		result.LastError = "no worker has acknowledged one; check that the group's workers run"
	}
	return result
}
