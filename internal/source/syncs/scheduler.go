package syncs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	pollInterval  = 250 * time.Millisecond
	sweepInterval = 30 * time.Second
	// runsMax bounds a node's concurrent runs, each of which sorts in up to 48 MB.
	runsMax = 4
	// modelRunsMax bounds the runs of models apart from those. They can wait for a whole backfill, and must not hold up
	// a sync of opt-outs meanwhile.
	modelRunsMax = audience.ModelsMax
)

// scheduler starts a node's runs. Only its loop uses its fields.
type scheduler struct {
	*Service
	syncs   []*stored
	byName  map[string]*record
	latest  uint64 // revision of byName
	active  map[string]activeRun
	waiting map[string]time.Time // since when a sync is due that this node has no source for
	ended   chan string
	group   sync.WaitGroup
}

type activeRun struct {
	sync *stored
	stop context.CancelFunc
}

// Run runs the syncs that are due until ctx ends, and hands over those that are unfinished.
func (s *Service) Run(ctx context.Context) {
	c := &scheduler{Service: s, active: make(map[string]activeRun), waiting: make(map[string]time.Time), ended: make(chan string, runsMax+modelRunsMax)}
	defer c.group.Wait()
	changed := make(chan []control.Resource)
	c.group.Go(func() {
		s.control.Watch(ctx, Kind, func(all []control.Resource) {
			select {
			case changed <- all:
			case <-ctx.Done():
			}
		})
	})
	poll, sweep := time.NewTicker(pollInterval), time.NewTicker(sweepInterval)
	defer poll.Stop()
	defer sweep.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case all := <-changed:
			if c.replace(all) {
				err = s.sweep(ctx)
			}
		case name := <-c.ended:
			delete(c.active, name)
			if !slices.ContainsFunc(c.syncs, func(s *stored) bool { return s.Name == name }) {
				err = s.sweep(ctx)
			}
		case <-sweep.C:
			err = s.sweep(ctx)
		case <-s.requested:
		case <-poll.C:
		}
		if err = errors.Join(err, c.startDue(ctx)); err != nil && ctx.Err() == nil {
			s.config.Logger.Debug("syncs were not scheduled; retrying", "err", err)
		}
	}
}

// replace takes the current documents and stops the runs of outdated ones. It reports whether
// a sync was deleted.
func (c *scheduler) replace(all []control.Resource) (deleted bool) {
	before := c.syncs
	c.syncs = make([]*stored, len(all))
	versions, states := make(map[string]uint64), make(map[string]bool)
	for i := range all {
		c.syncs[i] = newStored(&all[i])
		versions[all[i].Name], states[c.syncs[i].stateID()] = all[i].Version, true
	}
	for name, run := range c.active {
		if versions[name] != run.sync.Version {
			run.stop()
		}
	}
	clear(c.waiting)
	return slices.ContainsFunc(before, func(s *stored) bool { return !states[s.stateID()] })
}

func (c *scheduler) startDue(ctx context.Context) error {
	if len(c.syncs) == 0 {
		return nil
	}
	latest, err := c.conn.Records(recordKind).Latest(ctx)
	if err == nil && latest != c.latest {
		c.byName, err = c.records(ctx)
	}
	if err != nil {
		return err
	}
	c.latest = latest
	for _, sync := range c.overdue() {
		if !c.hasRoom(sync) || c.leftToOthers(ctx, sync) {
			continue
		}
		run, err := c.claim(ctx, sync)
		if errors.Is(err, errNotDue) {
			continue
		}
		if err != nil {
			return err
		}
		running, stop := context.WithCancel(ctx)
		c.active[sync.Name] = activeRun{sync, stop}
		c.group.Go(func() {
			defer stop()
			run.perform(running)
			c.ended <- sync.Name
		})
	}
	return nil
}

// hasRoom reports whether this node may start another run like that of a sync.
func (c *scheduler) hasRoom(sync *stored) bool {
	models := 0
	for _, run := range c.active {
		if run.sync.model != "" {
			models++
		}
	}
	if sync.model != "" {
		return models < modelRunsMax
	}
	return len(c.active)-models < runsMax
}

// overdue returns the syncs that are due, the longest waiting first.
func (c *scheduler) overdue() []*stored {
	var found []*stored
	now, since := c.conn.Now(), make(map[*stored]time.Time)
	for _, sync := range c.syncs {
		at, scheduled := sync.due(sync.own(c.byName[sync.Name]))
		if _, running := c.active[sync.Name]; running || !scheduled || at.After(now) {
			delete(c.waiting, sync.Name)
			continue
		}
		found, since[sync] = append(found, sync), at
	}
	slices.SortStableFunc(found, func(a, b *stored) int { return since[a].Compare(since[b]) })
	return found
}

// leftToOthers gives the nodes that have a sync's sources time to take it. After that, this node takes it,
// and its run reports the missing source.
func (c *scheduler) leftToOthers(ctx context.Context, sync *stored) bool {
	since, waiting := c.waiting[sync.Name]
	if !waiting && !c.config.Engine.Knows(ctx, sync.Spec) {
		c.waiting[sync.Name] = time.Now()
		return true
	}
	return waiting && time.Since(since) < c.config.Lease/4
}

// sweep deletes the records and states of deleted syncs, once their runs have ended. It lists
// them before the documents, so that those of a new sync cannot look unused.
func (s *Service) sweep(ctx context.Context) error {
	states, err := s.conn.SyncStates(ctx)
	if err != nil {
		return err
	}
	records, err := s.records(ctx)
	if err != nil || len(states)+len(records) == 0 {
		return err
	}
	resources, err := s.control.Resources(ctx, Kind)
	if err != nil {
		return err
	}
	used := make(map[string]bool)
	for i := range resources {
		used[newStored(&resources[i]).stateID()] = true
		delete(records, resources[i].Name)
	}
	for name, r := range records {
		if r != nil && r.Lease != nil && r.Lease.Expires.After(s.conn.Now()) {
			used[r.State] = true
		} else {
			err = errors.Join(err, s.conn.Records(recordKind).Purge(ctx, name))
		}
	}
	for _, id := range states {
		if !used[id] {
			err = errors.Join(err, s.conn.SyncState(id).Purge(ctx))
		}
	}
	return err
}
