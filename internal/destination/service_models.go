package destination

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
)

const (
	// revisionsKept bounds a modelCache. A node's partitions are seldom at more than two revisions.
	revisionsKept = 8
	// syncsFreshFor is how long one read of the syncs serves all triggers of a node.
	syncsFreshFor = time.Second
)

// triggerNeeds are the definitions that a trigger reads beside its audience.
type triggerNeeds struct {
	require usher.AudienceKey
	// all has require, the channel's exclude, and the attributes that the formulas name.
	all []usher.AudienceKey
}

// rowNeed is what a trigger needs of one model.
type rowNeed struct {
	model    string
	version  uint64   // the revision that stored its rows; 0 before the first load
	unlisted []string // the columns that the trigger reads and no load has brought, sorted
	current  bool     // its audience or its require depends on current rows
}

func needsCurrentRows(needs []rowNeed) bool {
	return slices.ContainsFunc(needs, func(n rowNeed) bool { return n.current })
}

// modelRules is the models of one revision, and how its definitions read them.
type modelRules struct {
	models []model.Stored
	edit   uint64
	reads  *editReads // nil without models
}

// editReads is how the definitions of an edit read models. The loads that follow the edit share it.
type editReads struct {
	set   *rules.RuleSet
	byKey sync.Map // the result of ModelReads, by definition
}

func (e *editReads) of(key usher.AudienceKey) []model.Read {
	reads, known := e.byKey.Load(key)
	if !known {
		reads = e.set.ModelReads(key)
		e.byKey.Store(key, reads)
	}
	return reads.([]model.Read)
}

// needsOf returns what a trigger needs of each model that it reads for the entries of an audience.
func (r *modelRules) needsOf(audience usher.AudienceKey, trigger triggerNeeds) (needs []rowNeed) {
	for i := range r.models {
		need := rowNeed{model: r.models[i].Name, version: r.models[i].Version}
		isRead := false
		for _, key := range slices.Concat([]usher.AudienceKey{audience}, trigger.all) {
			selects := key == audience || key == trigger.require
			for _, read := range r.reads.of(key) {
				if read.Model != need.model {
					continue
				}
				isRead = true
				need.unlisted = append(need.unlisted, read.Unlisted...)
				need.current = need.current || (selects && read.Decides && read.Current != nil)
			}
		}
		if isRead {
			slices.Sort(need.unlisted)
			need.unlisted = slices.Compact(need.unlisted)
			needs = append(needs, need)
		}
	}
	return needs
}

// modelCache keeps the modelRules of the latest revisions, and the syncs of the models.
type modelCache struct {
	definitions *bus.Definitions
	readSyncs   func(context.Context) (map[string]control.ModelSync, error)

	reading    sync.Mutex // held while a revision is read, so that concurrent checks read it once
	mu         sync.Mutex // guards byRevision
	byRevision map[uint64]*modelRules

	syncsMu   sync.Mutex // guards the fields below; it is held while they are read
	syncs     map[string]control.ModelSync
	syncsRead time.Time
}

// rulesAt returns the models of a revision. It compiles the definitions only if there are models, and once for each
// edit. Revision 0 has none.
func (c *modelCache) rulesAt(ctx context.Context, revision uint64) (*modelRules, error) {
	if revision == 0 {
		return new(modelRules), nil
	}
	if known := c.known(revision); known != nil {
		return known, nil
	}
	c.reading.Lock()
	defer c.reading.Unlock()
	if known := c.known(revision); known != nil {
		return known, nil
	}
	read, err := c.read(ctx, revision)
	if err != nil {
		return nil, fmt.Errorf("read the models of revision %d: %w", revision, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.byRevision) == revisionsKept {
		delete(c.byRevision, slices.Min(slices.Collect(maps.Keys(c.byRevision))))
	}
	c.byRevision[revision] = read
	return read, nil
}

func (c *modelCache) known(revision uint64) *modelRules {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byRevision[revision]
}

func (c *modelCache) read(ctx context.Context, revision uint64) (*modelRules, error) {
	m, err := c.definitions.ManifestAt(ctx, revision)
	if err != nil {
		return nil, err
	}
	r := &modelRules{models: m.Models, edit: m.LastEdit()}
	if len(r.models) == 0 {
		return r, nil
	}
	r.reads = c.readsOf(r.edit)
	if r.reads != nil {
		return r, nil
	}
	r.reads = new(editReads)
	_, r.reads.set, err = c.definitions.RuleSet(ctx, revision)
	return r, err
}

// readsOf returns the reads of an edit, if a revision in the cache has them.
func (c *modelCache) readsOf(edit uint64) *editReads {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.byRevision {
		if r.edit == edit {
			return r.reads
		}
	}
	return nil
}

// recentSyncs returns the sync of each model, as of at most syncsFreshFor ago. The caller must not change the map.
func (c *modelCache) recentSyncs(ctx context.Context) (map[string]control.ModelSync, error) {
	c.syncsMu.Lock()
	defer c.syncsMu.Unlock()
	if c.readSyncs == nil || time.Since(c.syncsRead) < syncsFreshFor {
		return c.syncs, nil
	}
	syncs, err := c.readSyncs(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the syncs of the models: %w", err)
	}
	c.syncs, c.syncsRead = syncs, time.Now()
	return syncs, nil
}

func (s *Service) newRowGate(d *stored) *rowGate {
	return &rowGate{needs: d.needs, rulesAt: s.models.rulesAt, syncs: s.models.recentSyncs, now: s.conn.Now}
}
