package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
)

// The author of a draft asks for its impact on all users, and sees the counts grow as partitions are done.
//
// An impact preview over all partitions can take minutes, and a request may go to a frozen node that never
// responds. So the preview runs as a job on one node, which every node can determine from the job's name. The
// client polls for progress, and resends a poll that gets no prompt response.

const (
	// previewJobsMax bounds a node's preview jobs. A finished one is evicted to make room, so only running
	// ones can exhaust the limit.
	previewJobsMax = 16
	// previewJobIdleMax is how long a job continues without being polled.
	previewJobIdleMax = 30 * time.Second
	// quickCountMax is how long a quick job counts before it estimates.
	quickCountMax = 4 * time.Second
)

// previewJob is an impact preview of all partitions, with its result so far.
type previewJob struct {
	idle   *time.Timer // cancels the job when it is idle
	polled time.Time   // of the last request; guarded by services.stopping
	stop   context.CancelFunc

	mu         sync.Mutex
	result     *recorded.Forecast // replaced, never modified
	err        error
	progressed chan struct{} // closed at the next progress
}

func (c *previewJob) report(all *recorded.Forecast, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	if err == nil {
		c.result = all
	}
	close(c.progressed)
	c.progressed = make(chan struct{})
}

func (c *previewJob) progress() (all *recorded.Forecast, more <-chan struct{}, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.result, c.progressed, c.err
}

// routePoll sends a poll to the node that runs the named job.
func (s *services) routePoll(ctx context.Context, r *previewRequest, body []byte) (any, error) {
	m := s.node.term.Load()
	if m == nil {
		return nil, errNoMember
	}
	by := jobOwner(m.member.Peers(), r.Count)
	if by.ID == m.member.ID() || by.ID == "" {
		return s.pollJob(ctx, r)
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return s.forward(ctx, cluster.Ownership{ID: by.ID, Owner: by.Name}, "count", body)
}

// jobOwner chooses the node for a job by rendezvous hashing, so all nodes agree on it, and on its successor
// when it is gone.
func jobOwner(peers []cluster.Peer, name string) cluster.Peer {
	var best cluster.Peer
	most := uint64(0)
	for i := range peers {
		if rank := xxhash.Sum64String(name + peers[i].ID); !peers[i].Leaving && rank >= most {
			best, most = peers[i], rank
		}
	}
	return best
}

// pollJob returns the progress of the named job, which the first poll starts. It responds once more
// partitions are done than the client knows of, or after a short wait.
func (s *services) pollJob(ctx context.Context, r *previewRequest) (any, error) {
	c, err := s.findOrStartJob(r)
	if err != nil {
		return nil, err
	}
	for moment := time.After(queryTimeout / 2); ; {
		all, more, err := c.progress()
		if err != nil || all.Done > r.Done || all.Done == all.Of {
			return all, err
		}
		select {
		case <-more:
		case <-moment:
			return all, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (s *services) findOrStartJob(r *previewRequest) (*previewJob, error) {
	s.stopping.Lock()
	defer s.stopping.Unlock()
	if c := s.previewJobs[r.Count]; c != nil {
		c.polled = time.Now()
		c.idle.Reset(previewJobIdleMax)
		return c, nil
	}
	if s.ctx.Err() != nil {
		return nil, fmt.Errorf("%w: the node is stopping", actors.ErrUnavailable)
	}
	if len(s.previewJobs) == previewJobsMax && !s.evictFinishedJob() {
		return nil, fmt.Errorf("%w: %d impact previews are already running", actors.ErrUnavailable, len(s.previewJobs))
	}
	ctx, cancel := context.WithCancel(s.ctx)
	c := &previewJob{result: &recorded.Forecast{Of: s.node.installation.Partitions}, progressed: make(chan struct{}), polled: time.Now(), stop: cancel}
	c.idle = time.AfterFunc(previewJobIdleMax, func() {
		cancel()
		s.stopping.Lock()
		defer s.stopping.Unlock()
		if s.previewJobs[r.Count] == c {
			delete(s.previewJobs, r.Count)
		}
	})
	s.previewJobs[r.Count] = c
	s.running.Go(func() {
		if err := s.countAll(ctx, r, c); err != nil {
			c.report(nil, draftError(err))
		}
	})
	return c, nil
}

// evictFinishedJob drops the least recently polled job that has finished, and reports whether there was one.
// A client that polls it again restarts it. The caller holds s.stopping.
func (s *services) evictFinishedJob() bool {
	var oldest *previewJob
	var name string
	for n, c := range s.previewJobs {
		all, _, err := c.progress()
		if finished := err != nil || all.Done == all.Of; finished && (oldest == nil || c.polled.Before(oldest.polled)) {
			oldest, name = c, n
		}
	}
	if oldest == nil {
		return false
	}
	oldest.idle.Stop()
	oldest.stop()
	delete(s.previewJobs, name)
	return true
}

// countAll counts the partitions one at a time, and lets other previews run in between.
func (s *services) countAll(ctx context.Context, r *previewRequest, c *previewJob) error {
	drafts, err := control.ParseDrafts(ctx, s.node.conn, r.Definitions)
	if err != nil {
		return err
	}
	preview, err := s.compile(ctx, drafts, &previewRequest{Draft: r.Draft})
	if err != nil {
		return err
	}
	if err := s.setChannel(ctx, preview, r.Channel); err != nil {
		return err
	}
	var limit time.Duration
	if r.Quick {
		limit = quickCountMax
	}
	count := func(ctx context.Context, p int) (*recorded.Forecast, error) {
		if err := s.previewer.slot.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer s.previewer.slot.Release(1)
		return preview.Count(ctx, p)
	}
	return preview.Total(ctx, limit, count, func(all *recorded.Forecast) { c.report(all, nil) })
}
