package bus

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// ruleSetsMax is how many compiled revisions are cached for partitions that have not requested them yet.
const ruleSetsMax = 4

// ruleSetCache is an LRU cache of compiled revisions, shared by all partitions.
type ruleSetCache struct {
	defs *Definitions

	mu    sync.Mutex
	slots []*ruleSetSlot // the most recently used last
}

// ruleSetKey identifies a revision compiled for an evaluation version.
type ruleSetKey struct {
	revision   uint64
	evaluation int
}

type ruleSetSlot struct {
	key      ruleSetKey
	loading  sync.Mutex // held while the revision is read and compiled
	compiled *rules.RuleSet
	manifest *Manifest
}

// slot returns a revision's slot, and evicts the least recently used one.
func (s *ruleSetCache) slot(key ruleSetKey) *ruleSetSlot {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := &ruleSetSlot{key: key}
	if i := slices.IndexFunc(s.slots, func(cached *ruleSetSlot) bool { return cached.key == key }); i >= 0 {
		slot = s.slots[i]
		s.slots = slices.Delete(s.slots, i, i+1)
	} else if len(s.slots) == ruleSetsMax {
		s.slots = slices.Delete(s.slots, 0, 1)
	}
	s.slots = append(s.slots, slot)
	return slot
}

// read returns a revision, compiled and bound once for all callers, and its manifest.
func (s *ruleSetCache) read(ctx context.Context, revision uint64, evaluation int) (*rules.RuleSet, *Manifest, error) {
	slot := s.slot(ruleSetKey{revision, evaluation})
	slot.loading.Lock()
	defer slot.loading.Unlock()
	if slot.compiled != nil {
		return slot.compiled, slot.manifest, nil
	}
	m, set, err := s.defs.boundRuleSet(ctx, revision, evaluation)
	if err != nil {
		return nil, nil, err
	}
	if slot.compiled, err = s.defs.withAddressSecret(ctx, set); err != nil {
		return nil, nil, err
	}
	slot.manifest = &m
	return slot.compiled, &m, nil
}

// manifest returns a revision's manifest.
func (s *ruleSetCache) manifest(ctx context.Context, revision uint64) (Manifest, error) {
	slot := s.slot(ruleSetKey{revision, rules.EvaluationVersion})
	slot.loading.Lock()
	defer slot.loading.Unlock()
	if slot.manifest != nil {
		return *slot.manifest, nil
	}
	m, err := s.defs.manifest(ctx, revision)
	if err == nil {
		slot.manifest = &m
	}
	return m, err
}

// Watch reports the newest revision, now (unless there is none) and after every change, until stop is called.
func (b *Bus) Watch(each func(partition.RevisionAvailable)) (stop func()) {
	ctx, cancel := context.WithCancel(b.ctx)
	w := &revisionWatch{bus: b, each: each}
	b.start(func() {
		defer cancel()
		for attempts := 1; ctx.Err() == nil; attempts++ {
			err := w.run(ctx)
			if ctx.Err() != nil || !b.awaitRetry(attempts, err, "watch the definitions") {
				return
			}
		}
	})
	return cancel
}

type revisionWatch struct {
	bus      *Bus
	each     func(partition.RevisionAvailable)
	reported uint64
}

func (w *revisionWatch) run(ctx context.Context) error {
	head, err := w.bus.sets.defs.head(ctx)
	if err != nil {
		return err
	}
	w.report(ctx, head.revision)
	// Watch the manifests rather than the head: a revision is active even if its writer died before advancing
	// the head.
	prefix := definitionSubject(revisionKey)
	cfg := jsclient.ConsumerConfig{StartSeq: max(head.seq, 1), Filters: []string{prefix + "*"}, Headers: true}
	var never atomic.Bool
	stored := make(chan struct{}, 1)
	p, err := w.bus.client.NewPull(ctx, bucketStream(subject.BucketDefinitions), cfg, &never, func(m *nats.Msg, _ jsclient.Metadata) {
		revision, err := strconv.ParseUint(strings.TrimPrefix(m.Subject, prefix), 10, 64)
		if err != nil {
			w.bus.log.Error("a manifest has no revision", "subject", m.Subject, "err", err)
			return
		}
		if revision > head.revision {
			notify(stored)
		}
	})
	if err != nil {
		return err
	}
	defer p.Stop()
	p.Fill()
	ended := make(chan error, 1)
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	w.bus.start(func() { ended <- p.Wait(waiting) })
	for {
		select {
		case err := <-ended:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-stored:
		}
		newest, err := w.bus.sets.defs.Newest(ctx) // never an interim revision
		if err != nil {
			return err
		}
		w.report(ctx, newest)
	}
}

func (w *revisionWatch) report(ctx context.Context, revision uint64) {
	if revision > w.reported && ctx.Err() == nil {
		w.reported = revision
		w.each(partition.RevisionAvailable{Revision: revision})
		w.bus.holdRows(revision)
		w.bus.repairPlaceholders(revision)
		w.bus.start(func() { w.bus.sets.defs.syncVisibility(w.bus.ctx) })
	}
}

// Compiled returns a revision's rule set, and when the revision was stored.
func (d *Definitions) Compiled(ctx context.Context, revision uint64) (*rules.RuleSet, time.Time, error) {
	m, set, err := d.RuleSet(ctx, revision)
	if err != nil {
		return nil, time.Time{}, err
	}
	return set, m.StoredAt(), nil
}

// RuleSet returns a revision's manifest and rule set. It reads no rows: to evaluate, use [Definitions.BoundRuleSet].
func (d *Definitions) RuleSet(ctx context.Context, revision uint64) (Manifest, *rules.RuleSet, error) {
	m, err := d.manifest(ctx, revision)
	if err != nil {
		return Manifest{}, nil, err
	}
	set, err := d.compile(ctx, &m, rules.EvaluationVersion)
	return m, set, err
}

// Planned returns the rule set that a dry run would store, or nil if it changes nothing.
func (d *Definitions) Planned(_ context.Context, change *Change) (*rules.RuleSet, error) {
	if change.planned == nil {
		return nil, nil //nolint:nilnil // documented
	}
	set, err := change.planned.set.compile(change.planned.next)
	if err != nil {
		return nil, err
	}
	return change.planned.next.Configure(set), nil
}

func compileManifest(m *Manifest, defs []*audience.Definition, evaluation int) (*rules.RuleSet, error) {
	versioned := make([]audience.Versioned, len(defs))
	for i, def := range defs {
		versioned[i] = audience.Versioned{Definition: def, Version: m.Audiences[i].Version}
	}
	set, err := rules.CompileAt(evaluation, m.Level(), m.Revision, versioned)
	if err != nil {
		return nil, fmt.Errorf("compile revision %d: %w", m.Revision, err)
	}
	return m.Configure(set), nil
}

// ReadRuleSet reads and compiles a revision, and binds its rows. All partitions share the result.
func (b *Bus) ReadRuleSet(r partition.ReadRuleSet, done func(partition.RuleSetRead)) {
	var in partition.RuleSetRead
	b.retryInBackground("read a rule set", func(ctx context.Context) (err error) {
		if r.Successor {
			in.Successor, err = b.sets.defs.Next(ctx, r.Revision-1)
			return err
		}
		set, m, err := b.sets.read(ctx, r.Revision, cmp.Or(r.Evaluation, rules.EvaluationVersion))
		if err != nil {
			return err
		}
		in = partition.RuleSetRead{Rules: set, Defined: m.storedAt, Fixed: m.fixesReach(), Sessions: m.sessions}
		if m.Interim != nil {
			in.Pending = m.Interim.Pending
		}
		return nil
	}, func() { done(in) }, "revision", r.Revision)
}
