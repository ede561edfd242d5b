package bus

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Compiled returns a revision's rule set, and when the revision was stored.
func (d *Definitions) Compiled(ctx context.Context, revision uint64) (*rules.RuleSet, time.Time, error) {
	m, defs, err := d.Revision(ctx, revision)
	if err != nil {
		return nil, time.Time{}, err
	}
	set, err := compileManifest(&m, defs, rules.EvaluationVersion)
	return set, time.UnixMilli(m.storedAt), err
}

// Planned returns the rule set that a dry run would store, or nil if it changes nothing.
func (d *Definitions) Planned(ctx context.Context, change *Change) (*rules.RuleSet, error) {
	if change.planned == nil {
		return nil, nil //nolint:nilnil // documented
	}
	_, stored, err := d.Revision(ctx, change.Revision)
	if err != nil {
		return nil, err
	}
	byKey := make(map[string]*audience.Definition, len(stored))
	for _, def := range stored {
		byKey[string(def.Audience)] = def
	}
	next := &change.planned.next
	defs := make([]*audience.Definition, len(next.Audiences))
	for i, e := range next.Audiences {
		if defs[i] = change.planned.docs[e.Digest]; defs[i] == nil {
			defs[i] = byKey[string(e.Key)]
		}
	}
	return compileManifest(next, defs, rules.EvaluationVersion)
}

func compileManifest(m *Manifest, defs []*audience.Definition, evaluation int) (*rules.RuleSet, error) {
	versioned := make([]audience.Versioned, len(defs))
	for i, def := range defs {
		versioned[i] = audience.Versioned{Definition: def, Version: m.Audiences[i].Version}
	}
	set, err := rules.CompileFor(evaluation, m.Revision, versioned)
	if err != nil {
		return nil, fmt.Errorf("compile revision %d: %w", m.Revision, err)
	}
	return m.Configure(set), nil
}

// Installed returns the earliest time at which the installation is known to have existed:
// when its settings or its first revision were stored.
func (c *Conn) Installed(ctx context.Context) (time.Time, error) {
	m, err := c.getLast(ctx, subject.BucketInstallation, installationKey)
	if err != nil {
		return time.Time{}, notInstalled(err)
	}
	if m == nil {
		return time.Time{}, ErrNotInstalled
	}
	first, err := c.Definitions().get(ctx, revisionKey+"1")
	if err == nil && first != nil && first.Time.Before(m.Time) {
		return first.Time, nil
	}
	return m.Time, err
}
