package recorded

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// History provides the rule sets that were active over a recorded log. Drafts replace their definitions in
// each revision, as if they had always been active.
type History struct {
	Newest uint64 // the latest revision

	installation *Installation
	level        level.Level // of the latest revision
	drafts       []*audience.Definition
	sets         *revisionSets
	// current has the newest definitions, for the drafts' dependencies that an old revision lacks.
	current map[membership.AudienceKey]*audience.Definition
}

// History returns the installation's rule sets with the drafts applied. Mistakes in the drafts are returned
// as [audience.Diagnostics].
func (r *Installation) History(ctx context.Context, drafts []*audience.Definition) (*History, error) {
	manifest, defs, err := r.conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	h := &History{
		installation: r, Newest: manifest.Revision, level: manifest.Level(),
		sets: r.newRevisionSets(manifest.Revision), current: byKey(defs),
	}
	h.sets.compile = h.compile
	if len(drafts) == 0 {
		h.sets.active = r.InForce
	}
	if h.drafts, err = listdef.Resolve(h.current, drafts, false); err != nil {
		return nil, err
	}
	if len(byKey(drafts)) < len(drafts) {
		return nil, audience.CheckSet(drafts) // its error locates both definitions of a key
	}
	_, err = h.sets.withoutRows(ctx, manifest.Revision) // report invalid drafts at once
	return h, err
}

// At returns the rule set of a revision, with that revision's rows.
func (h *History) At(ctx context.Context, revision uint64) (*rules.RuleSet, error) {
	return h.sets.at(ctx, revision)
}

// compile returns the rule set of an edit, with the drafts.
func (h *History) compile(ctx context.Context, edit *bus.Manifest) (*rules.RuleSet, error) {
	revision := edit.Revision
	manifest, installed, err := h.installation.conn.Definitions().Revision(ctx, revision)
	if err != nil {
		return nil, err
	}
	var versioned []audience.Versioned
	has := make(map[membership.AudienceKey]bool)
	add := func(d *audience.Definition, version uint64) {
		if !has[d.Audience] {
			has[d.Audience] = true
			versioned = append(versioned, audience.Versioned{Definition: d, Version: version})
		}
	}
	for _, d := range h.drafts {
		add(d, 1)
	}
	for i, d := range installed {
		add(d, manifest.Audiences[i].Version)
	}
	for i := 0; i < len(versioned); i++ { // it grows
		for _, key := range rules.Dependencies(versioned[i].Definition) {
			if d := h.current[key]; d != nil {
				add(d, 1)
			}
		}
	}
	set, err := rules.CompileAt(rules.EvaluationVersion, manifest.Level(), revision, versioned)
	if err != nil && manifest.Level() < h.level { // a draft may have a word that the revision's level lacked
		set, err = rules.CompileAt(rules.EvaluationVersion, h.level, revision, versioned)
	}
	if err != nil {
		return nil, fmt.Errorf("revision %d: %w", revision, err)
	}
	return manifest.Configure(set), nil
}

// Message is a message of a log.
type Message struct {
	dryrun.Message
	Given Gift // the origin, if the message is a transfer
}

// Gift identifies the origin of an identity merge's transfer: the sending partition, and the position there
// that caused it.
type Gift struct {
	Sender int
	At     membership.Position
}

// successor returns the rule set that the logs activate after a revision.
func (h *History) successor(ctx context.Context, revision uint64) (*rules.RuleSet, error) {
	next, err := h.installation.conn.Definitions().Next(ctx, revision)
	if err != nil {
		return nil, err
	}
	return h.At(ctx, min(next, h.Newest))
}

// RevisionsAt returns the distinct revisions that the logs had at a past instant, in Unix milliseconds. A log that has
// been purged beyond that instant gives its oldest known revision.
func (r *Installation) RevisionsAt(ctx context.Context, at int64) (revisions []uint64, err error) {
	for p := range r.Settings.Partitions {
		revision, err := r.revisionAt(ctx, p, at)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(revisions, revision) {
			revisions = append(revisions, revision)
		}
	}
	return revisions, nil
}

func (r *Installation) revisionAt(ctx context.Context, p int, at int64) (revision uint64, err error) {
	last, err := r.lastOf(ctx, p, subject.KindRules)
	if err != nil {
		return 0, err
	}
	if last == nil {
		checkpoint, err := r.checkpoint(ctx, p)
		return checkpoint.Revision, err
	}
	if last.Time.UnixMilli() < at {
		return partition.DecodeRules(last.Data)
	}
	err = r.ofKinds(p, subject.KindRules).Read(ctx, at, func(m *replay.Message) error {
		revision, _ = partition.RevisionBefore(m.Body)
		return ErrEnough
	})
	return revision, err
}

// Run returns a dry run for a partition's log, with the rules that were active at its start.
//
// Deprecated: Its users start empty, which is wrong for those who are older than the log. Use [History.Replay].
func (h *History) Run(ctx context.Context, p int, emit func(*membership.Published), give dryrun.Give) (*dryrun.Run, error) {
	set, err := h.sets.first(ctx, p)
	if err != nil {
		return nil, err
	}
	return dryrun.NewPart(set, SessionConfig(&h.installation.Settings), h.installation.Part(p, give), emit), nil
}

// Replace activates the revision that a rules message of a partition's log names.
//
// Deprecated: [Replay.Play] follows a log's rule changes.
func (h *History) Replace(ctx context.Context, run *dryrun.Run, p int, m *Message) error {
	return replay.RuleSets(h.At).Replace(ctx, run, m.Message, h.installation.source(p, bus.Range{}))
}
