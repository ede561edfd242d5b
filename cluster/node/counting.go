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

// Whom a change of definitions would let in and put out of all partitions may take minutes to
// count, and a node that is frozen or cut off may be given the question and say nothing. So
// the counting goes on by itself, on one node that all others know, and is asked again and
// again how far it has come: that is answered within a moment, or asked again.

const (
	// countingsMax bounds the countings that a node holds. A finished one is
	// evicted to make room, so only running ones can exhaust the limit.
	countingsMax = 16
	// countingRest is for how long one goes on that nobody asks about.
	countingRest = 30 * time.Second
)

// counting is what a draft would change, as far as it is counted.
type counting struct {
	leave *time.Timer // ends it
	asked time.Time   // of the last request; guarded by services.stopping
	stop  context.CancelFunc

	mu   sync.Mutex
	all  *recorded.Forecast // not changed in place
	err  error
	more chan struct{} // closed when there is more to tell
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

// counted has the node answer that counts under the name of a request.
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

// counter is the member that counts under a name. Whoever is asked finds the same one, and
// another when that is gone.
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

// count tells how far the counting has come that a request names, which begins with the first
// such request: as soon as it is further than who asks knows, or after a moment.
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

// evictFinishedCounting drops the least recently requested counting that has
// finished, and reports whether there was one. A client that asks for it again
// restarts it. The caller holds s.stopping.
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

// countAll counts one partition after the other, and lets others count in between.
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
