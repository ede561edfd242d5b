package control

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// statusTimeout bounds the wait for a node's status. Without one, the checkpoints decide.
const statusTimeout = 3 * time.Second

// Pending describes the stored revisions whose transitions are not all stored yet.
type Pending struct {
	Since time.Time // when the oldest edit was stored, by the servers' clock
	// Affected are the definitions that they add or change, the audiences of caps that they change or delete,
	// those that read a column which they bring, and those that depend on one.
	Affected map[membership.AudienceKey]bool
	// Reloaded are the definitions that depend on the current rows of a model that they load.
	Reloaded map[membership.AudienceKey]bool
}

// PendingAfter describes the revisions that follow one. Without any, the result is zero.
func PendingAfter(ctx context.Context, conn *bus.Conn, revision uint64) (Pending, error) {
	d := conn.Definitions()
	newest, definitions, err := d.Current(ctx)
	if err != nil || newest.Revision <= revision {
		return Pending{}, err
	}
	before, earlier, err := d.Revision(ctx, revision)
	if err != nil {
		return Pending{}, err
	}
	edit, err := d.NextEdit(ctx, revision)
	if err != nil {
		return Pending{}, err
	}
	oldest, err := d.ManifestAt(ctx, max(edit, revision+1))
	if err != nil {
		return Pending{}, err
	}
	known := make(map[bus.ManifestEntry]bool, len(before.Audiences))
	for _, e := range before.Audiences {
		known[e] = true
	}
	var changed []membership.AudienceKey
	for _, e := range newest.Audiences {
		if !known[e] {
			changed = append(changed, e.Key)
		}
	}
	for i, def := range earlier {
		if def.Cap != nil && !slices.Contains(newest.Audiences, before.Audiences[i]) {
			changed = append(changed, rules.Dependencies(def)...)
		}
	}
	pending := Pending{Since: oldest.StoredAt(), Affected: WithDependents(definitions, changed...)}
	err = pending.addModelReaders(ctx, d, &before, &newest)
	return pending, err
}

// addModelReaders adds the definitions that the loads between two revisions concern.
func (p *Pending) addModelReaders(ctx context.Context, d *bus.Definitions, before, newest *bus.Manifest) error {
	isLoaded := func(m model.Stored) bool { return m.Version > before.Revision }
	if !slices.ContainsFunc(newest.Models, isLoaded) {
		return nil
	}
	_, set, err := d.RuleSet(ctx, newest.Revision)
	if err != nil {
		return err
	}
	p.Reloaded = make(map[membership.AudienceKey]bool)
	for _, e := range newest.Audiences {
		for _, read := range set.ModelReads(e.Key) {
			was, _ := before.Model(read.Model)
			is, _ := newest.Model(read.Model)
			isBrought := func(column string) bool {
				return slices.Contains(is.Columns, column) && !slices.Contains(was.Columns, column)
			}
			if slices.ContainsFunc(read.Columns, isBrought) {
				p.Affected[e.Key] = true
			}
			if read.Current != nil && isLoaded(is) {
				p.Reloaded[e.Key] = true
			}
		}
	}
	return nil
}

// WithDependents returns some keys, and those of all definitions that depend on one of them.
func WithDependents(definitions []*audience.Definition, keys ...membership.AudienceKey) map[membership.AudienceKey]bool {
	users := make(map[membership.AudienceKey][]membership.AudienceKey)
	for _, d := range definitions {
		if d.Cap != nil { // it has no members
			continue
		}
		for _, key := range rules.Dependencies(d) {
			users[key] = append(users[key], d.Audience)
		}
	}
	found := make(map[membership.AudienceKey]bool)
	keys = slices.Clone(keys)
	for ; len(keys) > 0; keys = keys[1:] {
		if !found[keys[0]] {
			found[keys[0]] = true
			keys = append(keys, users[keys[0]]...)
		}
	}
	return found
}

// start returns the [Resource.Start] of a resource that is added now.
func (p *Pending) start(r *Resource) time.Time {
	concerned := slices.ContainsFunc(r.Audiences, func(key membership.AudienceKey) bool { return p.Affected[key] })
	if len(r.Audiences) == 0 { // it reads all of them
		concerned = len(p.Affected) > 0
	}
	if concerned {
		return p.Since.UTC()
	}
	return time.Time{}
}

// pending asks the nodes how far they are, and reads the checkpoint of each partition that
// none reports as done. A checkpoint may be behind, but is never ahead.
func (s *Service) pending(ctx context.Context, newest uint64) (Pending, error) {
	if newest == 0 {
		return Pending{}, nil
	}
	installation, err := s.conn.Installation(ctx)
	if err != nil {
		return Pending{}, err
	}
	reported, applied := s.reportedRevisions(ctx), newest
	for p := range installation.Partitions {
		if reported[p] >= applied {
			continue
		}
		checkpoint, err := s.conn.Checkpoint(ctx, p)
		if err != nil {
			return Pending{}, err
		}
		if checkpoint != nil {
			reported[p] = max(reported[p], checkpoint.Revision)
		}
		applied = min(applied, reported[p])
	}
	if applied == newest {
		return Pending{}, nil
	}
	return PendingAfter(ctx, s.conn, applied)
}

// reportedRevisions returns the last revision whose transitions are stored, for each partition that a node reports.
func (s *Service) reportedRevisions(ctx context.Context) map[int]uint64 {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var status struct {
		Partitions []struct {
			Partition          int
			Revision, Applying uint64
		}
	}
	revisions := make(map[int]uint64)
	if m, err := natslink.Request(ctx, s.conn.NATS(), subject.RequestStatus, nil); err != nil || json.Unmarshal(m.Data, &status) != nil {
		return revisions
	}
	for _, p := range status.Partitions {
		revisions[p.Partition] = p.Revision
		if p.Applying > 0 {
			revisions[p.Partition] = p.Applying - 1
		}
	}
	return revisions
}
