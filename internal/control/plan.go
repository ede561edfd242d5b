package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Plan describes the changes that a [Request] would make or, after it was stored, has made.
type Plan struct {
	// Documents are the request's, after [listdef.Resolve]. They are nil for a deletion.
	Documents *Documents
	// Definitions lists as unchanged only those that the request names. Its revision is
	// the new one once the plan is stored.
	Definitions bus.Change
	Resources   []Item
	// Concurrent lists the changes by others since the request's first plan.
	Concurrent []Item
	// EndsMeasurements are the audiences whose holdout or goal is edited or deleted, which discards their results.
	EndsMeasurements []membership.AudienceKey

	// TakenPrefixes are those of added entities that users already have. A dry run without Confirm has none.
	TakenPrefixes []TakenPrefix

	// Joined are the added resources that have a [Resource.Start], once the plan is stored.
	Joined []Ref

	// Launched is set for a request with [Request.Prune].
	Launched Launched

	writes   []resourceWrite
	channels []Resource // as stored before the change
}

// Items returns everything that the request names or changes.
func (p *Plan) Items() []Item {
	items := []Item{}
	d := &p.Definitions
	changes := []string{Added, Changed, Removed, Unchanged}
	for i, entries := range [][]bus.ManifestEntry{d.Added, d.Changed, d.Removed, d.Unchanged} {
		for _, e := range entries {
			ref := RefOf(e.Key)
			items = append(items, Item{Kind: ref.Kind, Name: ref.Name, Change: changes[i], Version: e.Version})
		}
	}
	return append(items, p.Resources...)
}

// Changes returns the items that are added, changed or removed.
func (p *Plan) Changes() []Item {
	return slices.DeleteFunc(p.Items(), func(item Item) bool { return item.Change == Unchanged })
}

// Overwrites returns the changes that replace a concurrent one.
func (p *Plan) Overwrites() []Item {
	return slices.DeleteFunc(p.Changes(), func(item Item) bool {
		return !slices.ContainsFunc(p.Concurrent, func(other Item) bool { return other.Ref() == item.Ref() })
	})
}

func (p *Plan) entry(r *Request) *Entry {
	entry := &Entry{Action: "definitions.apply", Items: p.Changes()}
	if r.Documents == nil {
		entry.Action = "definitions.delete"
	}
	if !p.Definitions.Empty() {
		entry.Revision = p.Definitions.NextRevision()
	}
	return entry
}

// RefOf returns the kind and name of a definition's key.
func RefOf(key membership.AudienceKey) Ref {
	kind, name := audience.SplitKey(key)
	return Ref{kind, name}
}

// ParseRef reads KIND/NAME, or a definition's key.
func ParseRef(text string) Ref {
	if kind, name, ok := strings.Cut(text, "/"); ok {
		return Ref{kind, name}
	}
	return RefOf(membership.AudienceKey(text))
}

// String returns the form that [ParseRef] reads.
func (r Ref) String() string {
	if key, ok := r.Key(); ok {
		return string(key)
	}
	return r.Kind + "/" + r.Name
}

// Key returns the key of a definition, and false for a resource.
func (r Ref) Key() (membership.AudienceKey, bool) {
	if slices.Contains(audience.DefinitionKinds(), r.Kind) {
		return audience.JoinKey(r.Kind, r.Name), true
	}
	return membership.AudienceKey(r.Name), false
}

// Ref returns the item's kind and name.
func (i Item) Ref() Ref { return Ref{i.Kind, i.Name} }

func (s *Service) plan(ctx context.Context, given *Request) (*Plan, error) {
	if (given.Documents == nil) == (len(given.Delete) == 0) {
		return nil, Refusef(CodeInvalid, "give either documents to apply or names to delete")
	}
	if err := given.Documents.checkAgainst(ctx, s.conn); err != nil {
		return nil, err
	}
	launched, err := s.findLaunched(ctx, given)
	if err != nil {
		return nil, err
	}
	r, change, err := s.planKeepingLists(ctx, launched.addTo(given))
	if errors.Is(err, bus.ErrUnknownAudience) && len(r.Delete) == 1 {
		err = cmp.Or(r.checkVersion(r.Delete[0], 0), err) // a conflict, if the caller has seen it
	}
	if err != nil {
		return nil, err
	}
	if len(launched.Spared) > 0 && launched.revision != change.Revision { // a spared copy would undo that change
		return s.plan(ctx, given)
	}
	if err := r.checkExpected(&change); err != nil {
		return nil, err
	}
	plan := &Plan{Documents: r.Documents, Definitions: change, Launched: launched}
	if plan.EndsMeasurements, err = s.endedMeasurements(ctx, r, &change); err != nil {
		return nil, err
	}
	if err := s.planResources(ctx, r, plan); err != nil {
		return nil, err
	}
	if err := s.planChannelList(ctx, plan); err != nil {
		return nil, err
	}
	var named Definitions
	if r.Documents != nil {
		named = byKey(r.Documents.Definitions)
	}
	plan.Definitions.Unchanged = slices.DeleteFunc(change.Unchanged, func(e bus.ManifestEntry) bool { return named[e.Key] == nil })
	return plan, nil
}

// planKeepingLists plans the definitions so that uploaded lists keep their members. It also returns the request
// that has this effect.
func (s *Service) planKeepingLists(ctx context.Context, r *Request) (*Request, bus.Change, error) {
	if r.Documents == nil || r.Upload {
		change, err := s.planDefinitions(ctx, r)
		return r, change, err
	}
	resolved := *r
	resolved.Documents = new(*r.Documents)
	for range attemptsMax {
		manifest, stored, err := s.conn.Definitions().Current(ctx)
		if err != nil {
			return r, bus.Change{}, err
		}
		resolved.Documents.Definitions, err = listdef.Resolve(byKey(stored), r.Documents.Definitions, r.Prune)
		if err != nil {
			return r, bus.Change{}, Refusef(CodeInUse, "%w", r.Documents.Locate(err))
		}
		change, err := s.planDefinitions(ctx, &resolved)
		if err != nil || change.Revision == manifest.Revision { // otherwise an upload may have come between
			return &resolved, change, err
		}
	}
	return r, bus.Change{}, bus.ErrConflict
}

func (s *Service) planDefinitions(ctx context.Context, r *Request) (bus.Change, error) {
	if r.Documents != nil {
		change, err := s.conn.Definitions().Apply(ctx, r.Documents.Definitions, bus.ApplyOptions{PruneMissing: r.Prune, DryRun: true})
		if err != nil {
			return change, r.Documents.Locate(err)
		}
		return change, s.checkFeatures(ctx, r.Documents, &change)
	}
	var keys []membership.AudienceKey
	for _, ref := range r.Delete {
		if key, ok := ref.Key(); ok && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return s.conn.Definitions().PlanDelete(ctx, keys...)
}

// checkExpected compares the expected revision and versions with those before a change.
func (r *Request) checkExpected(change *bus.Change) error {
	if r.Revision != nil && (*r.Revision < change.LastEdit() || *r.Revision > change.Revision) {
		return fmt.Errorf("expected revision %d, but the newest is %d: %w", *r.Revision, change.Revision, bus.ErrConflict)
	}
	for ref := range r.Versions {
		key, ok := ref.Key()
		if !ok {
			continue
		}
		version := versionIn(change.Unchanged, key) + versionIn(change.Removed, key)
		if next := versionIn(change.Changed, key); next > 0 {
			version = next - 1
		}
		if err := r.checkVersion(ref, version); err != nil {
			return err
		}
	}
	return nil
}

func versionIn(entries []bus.ManifestEntry, key membership.AudienceKey) uint64 {
	for _, e := range entries {
		if e.Key == key {
			return e.Version
		}
	}
	return 0
}

func (r *Request) checkVersion(ref Ref, version uint64) error {
	switch want, expected := r.Versions[ref]; {
	case !expected || want == version:
		return nil
	case version == 0:
		return Refusef(CodeConflict, "expected version %d of %s %s, but it does not exist", want, ref.Kind, ref.Name)
	default:
		return Refusef(CodeConflict, "expected version %d of %s %s, but it has version %d", want, ref.Kind, ref.Name, version)
	}
}

// endedMeasurements returns the audiences whose measurement a planned change ends.
func (s *Service) endedMeasurements(ctx context.Context, r *Request, change *bus.Change) ([]membership.AudienceKey, error) {
	next := make(map[membership.AudienceKey]*audience.Definition, len(change.Changed)+len(change.Removed))
	for _, e := range change.Removed {
		next[e.Key] = &audience.Definition{}
	}
	if len(next)+len(change.Changed) == 0 {
		return nil, nil
	}
	if r.Documents != nil {
		maps.Copy(next, byKey(r.Documents.Definitions))
	}
	_, stored, err := s.conn.Definitions().Revision(ctx, change.Revision)
	var ended []membership.AudienceKey
	for _, old := range stored {
		if d := next[old.Audience]; d != nil && old.Measured() && d.Measurement() != old.Measurement() {
			ended = append(ended, old.Audience)
		}
	}
	return ended, err
}

// checkFeatures refuses resources, and new or changed definitions, that need newer NATS configuration
// files than the servers run, or a newer level.
func (s *Service) checkFeatures(ctx context.Context, documents *Documents, change *bus.Change) error {
	if err := s.checkLevel(ctx, documents.Resources); err != nil {
		return err
	}
	for _, r := range documents.Resources {
		if r.Spec.Feature != "" {
			return natsconf.Require(ctx, s.conn.NATS(), r.Spec.Feature)
		}
	}
	for _, def := range documents.Definitions {
		if feature := newerFeature(def); feature != "" && versionIn(change.Unchanged, def.Audience) == 0 {
			return natsconf.Require(ctx, s.conn.NATS(), feature)
		}
	}
	return nil
}

// newerFeature names the feature for which a definition needs the current NATS files, if any.
func newerFeature(def *audience.Definition) string {
	switch name := def.Attribute(); {
	case name != "" && def.Public():
		return fmt.Sprintf("public attribute %q", name)
	case def.IsAudience() && def.Scope != "":
		return fmt.Sprintf("the scope of audience %q", def.Audience)
	case def.IsAudience() && !def.Public():
		return fmt.Sprintf("public: false of audience %q", def.Audience)
	case def.Holdout != nil:
		return fmt.Sprintf("the holdout of audience %q", def.Audience)
	default:
		return ""
	}
}
