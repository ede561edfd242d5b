package bus

import (
	"context"
	"errors"
	"math"
	"sync"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
)

// Bind returns a rule set that evaluates with a revision's rows. The set may be of another revision, or a planned
// one. If it reads no model, Bind downloads nothing.
//
// A revision that every checkpoint has passed may have lost its rows to a cleaning. It then gets those of the oldest
// checkpoint.
func (d *Definitions) Bind(ctx context.Context, m *Manifest, set *rules.RuleSet) (*rules.RuleSet, error) {
	if !set.NeedsRows() && set.Rows() == nil {
		return set, nil
	}
	tables, err := d.tables(ctx, m)
	if errors.Is(err, errRowsMissing) {
		tables, err = d.checkpointTables(ctx, m.Revision, err)
	}
	if err != nil {
		return nil, err
	}
	return set.WithRows(tables), nil
}

// checkpointTables returns the tables of the oldest checkpoint if that is later than a revision, and otherwise the
// error about that revision's own.
func (d *Definitions) checkpointTables(ctx context.Context, revision uint64, missing error) (model.Tables, error) {
	oldest, err := d.oldestCheckpointed(ctx)
	if err != nil {
		return nil, err
	}
	if oldest <= revision {
		return nil, missing
	}
	m, err := d.manifest(ctx, oldest)
	if err != nil {
		return nil, err
	}
	return d.tables(ctx, &m)
}

// oldestCheckpointed returns the lowest revision of the partitions' checkpoints.
func (d *Definitions) oldestCheckpointed(ctx context.Context) (uint64, error) {
	inst, err := d.conn.Installation(ctx)
	if err != nil {
		return 0, err
	}
	oldest := uint64(math.MaxUint64)
	for p := range inst.Partitions {
		c, err := d.conn.Checkpoint(ctx, p)
		if err != nil || c == nil {
			return 0, err
		}
		oldest = min(oldest, c.Revision)
	}
	return oldest, nil
}

// BoundRuleSet is [Definitions.RuleSet] for a caller that evaluates: the set has the revision's rows. The loads that
// follow one edit share its compilation.
func (d *Definitions) BoundRuleSet(ctx context.Context, revision uint64) (Manifest, *rules.RuleSet, error) {
	return d.boundRuleSet(ctx, revision, rules.EvaluationVersion)
}

func (d *Definitions) boundRuleSet(ctx context.Context, revision uint64, evaluation int) (Manifest, *rules.RuleSet, error) {
	m, err := d.manifest(ctx, revision)
	if err != nil {
		return Manifest{}, nil, err
	}
	set, err := d.compileLastEdit(ctx, &m, evaluation)
	if err != nil {
		return Manifest{}, nil, err
	}
	var before model.Tables
	if m.isLoad() && set.NeedsRows() {
		if before, err = d.tablesBefore(ctx, revision); err != nil {
			return Manifest{}, nil, err
		}
	}
	if set, err = d.Bind(ctx, &m, set); err != nil {
		return Manifest{}, nil, err
	}
	if m.isLoad() {
		set = set.AsLoad(revision, m.news, before)
	}
	return m, set, nil
}

// tablesBefore returns the tables of the revision before one, or nil if they are no longer stored.
func (d *Definitions) tablesBefore(ctx context.Context, revision uint64) (model.Tables, error) {
	m, err := d.manifest(ctx, revision-1)
	if err != nil {
		return nil, err
	}
	tables, err := d.tables(ctx, &m)
	if errors.Is(err, errRowsMissing) {
		err = nil
	}
	return tables, err
}

// compiledEdit is the last edit with models that a connection has compiled. Its set has no rows.
type compiledEdit struct {
	mu     sync.Mutex // also held during a compilation
	digest string     // of its manifest, because a restore can give its revision other definitions
	set    *rules.RuleSet
}

// compileLastEdit returns the rule set of a revision's last edit, without rows.
func (d *Definitions) compileLastEdit(ctx context.Context, m *Manifest, evaluation int) (*rules.RuleSet, error) {
	edit := *m
	edit.Revision, edit.edit = m.LastEdit(), 0
	if len(m.Models) == 0 { // no load can follow
		return d.compile(ctx, &edit, evaluation)
	}
	last := &d.conn.compiledEdit
	last.mu.Lock()
	defer last.mu.Unlock()
	if last.digest == edit.Digest && last.set.Revision() == edit.Revision && last.set.Evaluation() == evaluation {
		return last.set, nil
	}
	set, err := d.compile(ctx, &edit, evaluation)
	if err == nil {
		last.digest, last.set = edit.Digest, set
	}
	return set, err
}

func (d *Definitions) compile(ctx context.Context, m *Manifest, evaluation int) (*rules.RuleSet, error) {
	defs, err := d.load(ctx, m.Audiences)
	if err != nil {
		return nil, err
	}
	return compileManifest(m, defs, evaluation)
}

// holdRows reads the rows of the newest revision, and keeps them until the next call. A node without a partition
// thereby takes one over without waiting for them.
func (b *Bus) holdRows(revision uint64) {
	b.start(func() {
		held := &b.heldRows
		held.mu.Lock()
		defer held.mu.Unlock()
		if revision < held.revision {
			return
		}
		m, err := b.sets.manifest(b.ctx, revision)
		var tables model.Tables
		if err == nil {
			tables, err = b.sets.defs.tables(b.ctx, &m)
		}
		if err == nil {
			held.revision, held.tables = revision, tables
			b.tables.releaseDeleted(&m)
		} else if b.ctx.Err() == nil {
			b.log.Warn("could not read the models' rows ahead of a takeover", "revision", revision, "err", err)
		}
	})
}

// heldRows keeps the tables of one revision in memory.
type heldRows struct {
	mu       sync.Mutex // also held while the next ones are read
	revision uint64
	tables   model.Tables
}
