package recorded

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// revisionSets gives a replay the rule set of each revision in the logs. Most revisions may be loads of a model. Those
// share the compilation of their last edit, and their tables share the unchanged rows. It is not safe for concurrent use.
type revisionSets struct {
	installation *Installation
	newest       uint64
	// compile returns the rule set of an edit, without rows.
	compile func(ctx context.Context, edit *bus.Manifest) (*rules.RuleSet, error)
	// active, if set, returns a rule set that is already bound, or nil.
	active func(revision uint64) *rules.RuleSet

	compiled map[uint64]compiledRevision
	bound    map[uint64]*rules.RuleSet
}

// compiledRevision is a revision whose rows have not been read.
type compiledRevision struct {
	manifest bus.Manifest
	set      *rules.RuleSet
}

func (r *Installation) newRevisionSets(newest uint64) *revisionSets {
	return &revisionSets{
		installation: r, newest: newest,
		compiled: make(map[uint64]compiledRevision), bound: make(map[uint64]*rules.RuleSet),
	}
}

// withoutRows returns a revision's rule set for a caller that evaluates nothing. It downloads no rows.
func (s *revisionSets) withoutRows(ctx context.Context, revision uint64) (*rules.RuleSet, error) {
	if set := s.activeSet(revision); set != nil {
		return set, nil
	}
	c, err := s.read(ctx, revision)
	return c.set, err
}

func (s *revisionSets) activeSet(revision uint64) *rules.RuleSet {
	if s.active == nil {
		return nil
	}
	return s.active(revision)
}

func (s *revisionSets) read(ctx context.Context, revision uint64) (c compiledRevision, err error) {
	if known, ok := s.compiled[revision]; ok {
		return known, nil
	}
	c.manifest, err = s.installation.conn.Definitions().ManifestAt(ctx, revision)
	if err != nil {
		return c, err
	}
	if last := c.manifest.LastEdit(); last == revision {
		c.set, err = s.compile(ctx, &c.manifest)
	} else {
		c.set, err = s.asLoad(ctx, last, &c.manifest)
	}
	if err == nil {
		s.compiled[revision] = c
	}
	return c, err
}

func (s *revisionSets) asLoad(ctx context.Context, lastEdit uint64, load *bus.Manifest) (*rules.RuleSet, error) {
	edit, err := s.read(ctx, lastEdit)
	if err != nil {
		return nil, err
	}
	return edit.set.AsLoad(load.Revision, load.IsNews(), nil), nil
}

// at returns a revision's rule set with its rows.
func (s *revisionSets) at(ctx context.Context, revision uint64) (set *rules.RuleSet, err error) {
	if known := s.bound[revision]; known != nil {
		return known, nil
	}
	set = s.activeSet(revision)
	if set == nil {
		set, err = s.bind(ctx, revision)
	}
	if err == nil {
		s.bound[revision] = set
	}
	return set, err
}

// bind reads a revision's rows. For a load it also finds the changed ones, so that the load spares most users.
func (s *revisionSets) bind(ctx context.Context, revision uint64) (*rules.RuleSet, error) {
	c, err := s.read(ctx, revision)
	if err != nil {
		return nil, err
	}
	set, err := s.installation.conn.Definitions().Bind(ctx, &c.manifest, c.set)
	if err != nil || !set.IsLoad() {
		return set, err
	}
	var before model.Tables
	if set.Rows() == nil { // it reads no model, so no row has changed for it
		set, before = set.WithRows(nil), model.Tables{}
	} else if previous := s.bound[revision-1]; previous != nil {
		before = previous.Rows()
	}
	return set.AsLoad(revision, c.manifest.IsNews(), before), nil
}

// first returns the rule set that was active at the start of a partition's log. The first change in the log
// names it.
func (s *revisionSets) first(ctx context.Context, p int) (*rules.RuleSet, error) {
	revision, err := s.installation.ofKinds(p, subject.KindRules).FirstRevision(ctx, s.newest)
	if err != nil {
		return nil, err
	}
	return s.at(ctx, revision)
}

// acrossLoads returns the definitions of a rule set with the rows and the listed columns of each revision. It returns
// nil if they read no stored model.
func (r *Installation) acrossLoads(ctx context.Context, set *rules.RuleSet) (*revisionSets, error) {
	if !set.NeedsRows() && len(set.Rows()) == 0 {
		return nil, nil //nolint:nilnil // documented
	}
	newest, err := r.conn.Definitions().Manifest(ctx)
	if err != nil {
		return nil, err
	}
	definitions := slices.Concat(set.Declarations(), set.Attributes(), set.Definitions())
	sets := r.newRevisionSets(newest.Revision)
	sets.compile = func(_ context.Context, edit *bus.Manifest) (*rules.RuleSet, error) {
		compiled, err := rules.CompileAt(rules.EvaluationVersion, set.Level(), edit.Revision, definitions)
		if err != nil {
			return nil, err
		}
		settings := newest
		settings.Models = edit.Models
		return settings.Configure(compiled), nil
	}
	return sets, nil
}

// AcrossLoads returns a rule set as it is at each revision of the logs: with the same definitions, and with that
// revision's rows. It returns nil if the set reads no stored model. The result is not safe for concurrent use.
func (r *Installation) AcrossLoads(ctx context.Context, set *rules.RuleSet) (replay.RuleSets, error) {
	sets, err := r.acrossLoads(ctx, set)
	if sets == nil {
		return nil, err
	}
	return sets.at, nil
}

// Unloaded says that an audience depends on rows which no load has brought. A result about it holds only until one does.
type Unloaded struct {
	Audience membership.AudienceKey `json:"audience"`
	Model    string                 `json:"model"`
	// Columns are those that the model lacks. It is empty if the model has no rows at all.
	Columns []string `json:"columns,omitempty"`
}

// String says what is missing.
func (u Unloaded) String() string {
	if len(u.Columns) == 0 {
		return fmt.Sprintf("model %s has no rows yet", u.Model)
	}
	return fmt.Sprintf("model %s has no column %s yet", u.Model, strings.Join(u.Columns, " or "))
}

// UnloadedOf returns what an audience lacks under a rule set that has its rows, once for each model.
func UnloadedOf(set *rules.RuleSet, key membership.AudienceKey) (all []Unloaded) {
	for _, declared := range set.Models() {
		u, reads := Unloaded{Audience: key, Model: declared.Name}, false
		for _, read := range set.ModelReads(key) {
			if read.Model == declared.Name && read.Decides {
				u.Columns, reads = append(u.Columns, read.Unlisted...), true
			}
		}
		slices.Sort(u.Columns)
		u.Columns = slices.Compact(u.Columns)
		empty := set.Rows()[declared.Name].Len() == 0
		if empty {
			u.Columns = nil
		}
		if (reads && empty) || len(u.Columns) > 0 {
			all = append(all, u)
		}
	}
	return all
}
