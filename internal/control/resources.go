package control

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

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
	// Created is when the name was last added. It tells a recreated resource from an edited one.
	Created time.Time `json:"created"`
	// Start precedes Created if a change of the resource's audiences was being applied then. It is
	// when that change was stored, so a mirror that starts there gets all of its transitions.
	Start   time.Time `json:"start,omitzero"`
	Updated time.Time `json:"updated"`
	By      string    `json:"by,omitempty"`
}

// storedResource is the record resource-<kind>.<name>. That of a deleted resource keeps
// only the name and the last version.
type storedResource struct {
	Resource
	Deleted bool `json:"deleted,omitempty"`
}

func (r *storedResource) exists() bool { return r.Version > 0 && !r.Deleted }

func resourceRecords(kind string) string { return "resource-" + kind }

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
	byName := map[string]storedResource{} // one that is written meanwhile is visited twice
	err := s.conn.Records(resourceRecords(kind)).Each(ctx, func(name string, data []byte) error {
		var stored storedResource
		err := json.Unmarshal(data, &stored)
		byName[name] = stored
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list %s resources: %w", kind, err)
	}
	all := []Resource{}
	for name := range byName {
		if stored := byName[name]; stored.exists() {
			all = append(all, stored.Resource)
		}
	}
	slices.SortFunc(all, func(a, b Resource) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// ResourcesRevision returns a number that changes whenever a resource of a kind does.
func (s *Service) ResourcesRevision(ctx context.Context, kind string) (uint64, error) {
	return s.conn.Records(resourceRecords(kind)).Latest(ctx)
}

// Watch calls each with all resources of a kind: at first, and soon after every change,
// until ctx ends. It polls, so it misses nothing during a disconnection, but may report
// several changes as one. Failed reads are retried.
func (s *Service) Watch(ctx context.Context, kind string, each func([]Resource)) {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	var seen uint64
	for first, failing := true, false; ; {
		latest, err := s.ResourcesRevision(ctx, kind)
		if err == nil && (first || latest != seen) {
			var all []Resource
			if all, err = s.Resources(ctx, kind); err == nil {
				first, seen = false, latest
				each(all)
			}
		}
		if err != nil && !failing && ctx.Err() == nil {
			s.log.Warn("cannot read resources; retrying", "kind", kind, "err", err)
		}
		failing = err != nil
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
