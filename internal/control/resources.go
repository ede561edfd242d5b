package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/membership"
)

// watchInterval is how often [Service.Watch] looks for changes.
const watchInterval = 250 * time.Millisecond

// Resource is a stored document of a [Kind].
type Resource struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Version grows by one with each change of Spec, and goes on growing when a deleted
	// name is used again.
	Version   uint64                   `json:"version"`
	Spec      json.RawMessage          `json:"spec"`           // [Spec.JSON]
	Text      string                   `json:"text,omitempty"` // as it was written
	Audiences []membership.AudienceKey `json:"audiences,omitempty"`
	Needs     []membership.AudienceKey `json:"needs,omitempty" doc:"The other definitions that it uses."`
	Channel   string                   `json:"channel,omitempty"`
	// Deployed is set for a campaign once a request with [Request.Prune] has included it.
	Deployed bool `json:"deployed,omitempty" doc:"The campaign belongs to files that were applied with prune."`
	// Reloaded is the latest version that an edit under [Kind.Reloads] made, or 0.
	Reloaded uint64 `json:"reloaded,omitempty"`
	// Created is when the name was last added. It tells a recreated resource from an edited one.
	Created time.Time `json:"created"`
	// Start precedes Created if a change of the resource's audiences was being applied then. It is
	// when that change was stored, so a mirror that starts there gets all of its transitions.
	Start   time.Time `json:"start,omitzero"`
	Rule    Rule      `json:"rule,omitzero" doc:"Set if a definition that it reads was being changed when it was stored."`
	Reach   *Reach    `json:"reach,omitempty" doc:"Set once its audience has been edited."`
	Updated time.Time `json:"updated"`
	By      string    `json:"by,omitempty"`
}

// storedResource is the record resource-<kind>.<name>. That of a deleted resource keeps
// only the name and the last version, and a node soon moves it to retired-<kind>.<name>, because
// every listing would read it.
type storedResource struct {
	Resource
	Deleted bool `json:"deleted,omitempty"`
}

func (r *storedResource) exists() bool { return r.Version > 0 && !r.Deleted }

func resourceRecords(kind string) string { return "resource-" + kind }
func retiredRecords(kind string) string  { return "retired-" + kind }

// readResource returns the record of a name, which may be deleted or unused, and the revision that a
// write to it must expect.
func (s *Service) readResource(ctx context.Context, kind, name string) (stored storedResource, revision uint64, err error) {
	record, err := s.conn.Records(resourceRecords(kind)).GetJSON(ctx, name, &stored)
	if err == nil && record.Data == nil {
		_, err = s.conn.Records(retiredRecords(kind)).GetJSON(ctx, name, &stored)
	}
	return stored, record.Revision, err
}

// retire moves the record of a deleted resource out of the listings. Several nodes may do so at once.
func (s *Service) retire(ctx context.Context, kind, name string) error {
	listed, retired := s.conn.Records(resourceRecords(kind)), s.conn.Records(retiredRecords(kind))
	before, err := retired.Get(ctx, name) // first, so that the swap cannot replace a later version
	if err != nil {
		return err
	}
	var stored storedResource
	record, err := listed.GetJSON(ctx, name, &stored)
	if err != nil || !stored.Deleted {
		return err
	}
	if latest, err := listed.Latest(ctx); err != nil || latest == record.Revision { // ResourcesRevision must never go back
		return err
	}
	switch _, err := retired.Swap(ctx, name, record.Data, before.Revision); {
	case errors.Is(err, bus.ErrRecordChanged): // by another node, which also purges
		return nil
	case err != nil:
		return err
	}
	return listed.PurgeRevision(ctx, name, record.Revision)
}

// Resource returns one resource. The error has [CodeNotFound] if there is none.
func (s *Service) Resource(ctx context.Context, kind, name string) (*Resource, error) {
	var stored storedResource
	if validName(kind) && validName(name) {
		if _, err := s.conn.Records(resourceRecords(kind)).GetJSON(ctx, name, &stored); err != nil {
			return nil, err
		}
	}
	if !stored.exists() {
		return nil, Refusef(CodeNotFound, "no such %s: %q", kind, name)
	}
	return &stored.Resource, nil
}

// Resources returns the resources of a kind, sorted by name. Reading does not need the
// kind to be in [Config.Kinds].
func (s *Service) Resources(ctx context.Context, kind string) ([]Resource, error) {
	all, _, err := s.list(ctx, kind)
	return all, err
}

// AllResources returns the resources of [Config.Kinds], by kind and name.
func (s *Service) AllResources(ctx context.Context) ([]Resource, error) {
	all, err := parallel.Map(len(s.kinds), len(s.kinds), func(i int) ([]Resource, error) { return s.Resources(ctx, s.kinds[i].Name) })
	return slices.Concat(all...), err
}

// list returns the resources of a kind, and the deleted names that are not yet retired.
func (s *Service) list(ctx context.Context, kind string) (all []Resource, deleted []string, err error) {
	byName := map[string]storedResource{} // one that is written meanwhile is visited twice
	err = s.conn.Records(resourceRecords(kind)).Each(ctx, func(name string, data []byte) error {
		var stored storedResource
		err := json.Unmarshal(data, &stored)
		byName[name] = stored
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("list %s resources: %w", kind, err)
	}
	all = []Resource{}
	for name := range byName {
		if stored := byName[name]; stored.exists() {
			all = append(all, stored.Resource)
		} else {
			deleted = append(deleted, name)
		}
	}
	slices.SortFunc(all, func(a, b Resource) int { return strings.Compare(a.Name, b.Name) })
	return all, deleted, nil
}

// ResourcesRevision returns a number that changes whenever a resource of a kind does.
func (s *Service) ResourcesRevision(ctx context.Context, kind string) (uint64, error) {
	return s.conn.Records(resourceRecords(kind)).Latest(ctx)
}

// Watch calls each with all resources of a kind: at first, and soon after every change,
// until ctx ends. It polls, so it misses nothing during a disconnection, but may report
// several changes as one. Failed reads are retried. It also retires deleted resources, which
// needs a node's permissions.
func (s *Service) Watch(ctx context.Context, kind string, each func([]Resource)) {
	var seen uint64
	for first, failing := true, false; ; {
		latest, err := s.ResourcesRevision(ctx, kind)
		if err == nil && (first || latest != seen) {
			if err = s.report(ctx, kind, each); err == nil {
				first, seen = false, latest
			}
		}
		if err != nil && !failing && ctx.Err() == nil {
			s.log.Warn("cannot read resources; retrying", "kind", kind, "err", err)
		}
		failing = err != nil
		if retry.Sleep(ctx, watchInterval) != nil {
			return
		}
	}
}

// report calls each with the resources of a kind, and then retires the deleted ones. After a failure to
// retire, the next change tries again.
func (s *Service) report(ctx context.Context, kind string, each func([]Resource)) error {
	all, deleted, err := s.list(ctx, kind)
	if err != nil {
		return err
	}
	each(all)
	for _, name := range deleted {
		if err := s.retire(ctx, kind, name); err != nil {
			if ctx.Err() == nil {
				s.log.Warn("cannot retire the records of deleted resources", "kind", kind, "err", err)
			}
			break
		}
	}
	return nil
}
