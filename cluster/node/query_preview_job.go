package node

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules"
)

// An impact preview over all partitions can take minutes, and a request may go to a frozen node that never
// responds. So the preview runs as a job on one node, which every node can determine from the job's name. The
// client polls for progress, and resends a poll that gets no prompt response.

const (
	// previewJobsMax bounds a node's preview jobs. A finished one is evicted to make room, so only running
	// ones can exhaust the limit.
	countingsMax = 16
	// previewJobIdleMax is how long a job continues without being polled.
	countingRest = 30 * time.Second
)

// previewJob is an impact preview of all partitions, with its result so far.
type counting struct {
	leave *time.Timer // cancels the job when it is idle
	asked time.Time   // of the last request; guarded by services.stopping
	stop  context.CancelFunc

	mu   sync.Mutex
	all  *recorded.Forecast // replaced, never modified
	err  error
	more chan struct{} // closed at the next progress
}

func (c *counting) tell(f *recorded.Forecast, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err = err; err == nil {
		all := &recorded.Forecast{}
		if c.all.Done > 0 {
			all.Add(c.all)
		}
		all.Add(f)
		c.all = all
	}
	close(c.more)
	c.more = make(chan struct{})
}

func (c *counting) told() (all *recorded.Forecast, more <-chan struct{}, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all, c.more, c.err
}

// routePoll sends a poll to the node that runs the named job.
func (s *services) counted(ctx context.Context, name string, body []byte) (any, error) {
	m := s.node.current.Load()
	if m == nil {
		return nil, errNoMember
	}
	by := counter(m.member.Peers(), name)
	if by.ID == m.member.ID() || by.ID == "" {
		return s.count(ctx, body)
	}
	ctx, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	return s.forward(ctx, cluster.Ownership{ID: by.ID, Owner: by.Name}, "count", body)
}

// jobOwner chooses the node for a job by rendezvous hashing, so all nodes agree on it, and on its successor
// when it is gone.
func counter(peers []cluster.Peer, name string) cluster.Peer {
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
func (s *services) count(ctx context.Context, body []byte) (any, error) {
	var r previewRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("%w: %w", errRequest, err)
	}
	c, err := s.counting(&r)
	if err != nil {
		return nil, err
	}
	for moment := time.After(lookMax / 2); ; {
		all, more, err := c.told()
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

func (s *services) counting(r *previewRequest) (*counting, error) {
	s.stopping.Lock()
	defer s.stopping.Unlock()
	if c := s.countings[r.Count]; c != nil {
		c.asked = time.Now()
		c.leave.Reset(countingRest)
		return c, nil
	}
	if s.ctx.Err() != nil {
		return nil, fmt.Errorf("%w: the node is stopping", actors.ErrUnavailable)
	}
	if len(s.countings) == countingsMax && !s.evictFinishedCounting() {
		return nil, fmt.Errorf("%w: %d impact previews are already running", actors.ErrUnavailable, len(s.countings))
	}
	ctx, cancel := context.WithCancel(s.ctx)
	c := &counting{all: &recorded.Forecast{Of: s.node.installation.Partitions}, more: make(chan struct{}), asked: time.Now(), stop: cancel}
	c.leave = time.AfterFunc(countingRest, func() {
		cancel()
		s.stopping.Lock()
		defer s.stopping.Unlock()
		if s.countings[r.Count] == c {
			delete(s.countings, r.Count)
		}
	})
	s.countings[r.Count] = c
	s.running.Go(func() {
		if err := s.countAll(ctx, r, c); err != nil {
			c.tell(nil, refusedDraft(err))
		}
	})
	return c, nil
}

// evictFinishedJob drops the least recently polled job that has finished, and reports whether there was one.
// A client that polls it again restarts it. The caller holds s.stopping.
func (s *services) evictFinishedCounting() bool {
	var oldest *counting
	var name string
	for n, c := range s.countings {
		all, _, err := c.told()
		if finished := err != nil || all.Done == all.Of; finished && (oldest == nil || c.asked.Before(oldest.asked)) {
			oldest, name = c, n
		}
	}
	if oldest == nil {
		return false
	}
	oldest.leave.Stop()
	oldest.stop()
	delete(s.countings, name)
	return true
}

// countAll counts the partitions one at a time, and lets other previews run in between.
func (s *services) countAll(ctx context.Context, r *previewRequest, c *counting) error {
	drafts, err := rules.Parse("", []byte(r.Definitions))
	if err != nil {
		return err
	}
	preview, err := s.compile(ctx, drafts, &previewRequest{Draft: r.Draft})
	if err != nil {
		return err
	}
	for p := range s.node.installation.Partitions {
		if err := s.forecasts.enter(ctx); err != nil {
			return err
		}
		f, err := preview.Count(ctx, p)
		s.forecasts.leave()
		if err != nil {
			return err
		}
		c.tell(f, nil)
	}
	return nil
}
