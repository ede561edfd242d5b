package node

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/api/ofrep"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Applications use a user's audiences and attributes as feature flags. A gateway asks on behalf of a visitor's page,
// and a backend while it renders one; both get only the public part of the profile. The node's own HTTP server calls
// [Node.Flags] for the whole profile.

// publicProfileQuery is for gateways. It is never consistent, so that visitors cannot make a node wait.
func (s *services) publicProfileQuery() api.Query {
	spec := api.Spec{Subject: subject.RequestPublicProfile}
	return api.NewQuery(spec, func(ctx context.Context, r *keyRequest) (*membership.Profile, error) {
		return s.publicProfile(ctx, &profileRequest{Key: r.Key})
	})
}

// backendPublicProfileQuery is for servers that render a visitor's page.
func (s *services) backendPublicProfileQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: subject.LookupPrefix + "public-profile", Scope: auth.Lookup,
		Route: "GET /v1/profiles/{key}/public", ID: "ask-public-profile",
		Summary:     "Get the attributes and memberships that a browser may see",
		Description: "If `identified` is set, the key is a user ID: do not show the response to a visitor who gave it as an anonymous ID.",
		Ignored:     s.ignoredConsistency,
	}, s.publicProfile)
}

func (s *services) publicProfile(ctx context.Context, r *profileRequest) (*membership.Profile, error) {
	flags, err := s.flags(ctx, r, true)
	if err != nil {
		return nil, err
	}
	return &flags.Profile, nil
}

func (s *services) publicFlagsQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: subject.RequestPublicFlags}, func(ctx context.Context, r *keyRequest) (*ofrep.Flags, error) {
		return s.flags(ctx, &profileRequest{Key: r.Key}, true)
	})
}

// Flags returns a user's whole profile with the names of all audiences and attributes of its scope.
// It retries for up to 5 s while the user's partition moves.
func (n *Node) Flags(ctx context.Context, key membership.UserKey) (*ofrep.Flags, error) {
	return n.flagsWithRetries(ctx, &profileRequest{Key: key})
}

// ConsistentFlags is [Node.Flags] after every message that was acknowledged under the key.
func (n *Node) ConsistentFlags(ctx context.Context, key membership.UserKey) (*ofrep.Flags, error) {
	return n.flagsWithRetries(ctx, &profileRequest{Key: key, Consistent: true})
}

func (n *Node) flagsWithRetries(ctx context.Context, r *profileRequest) (*ofrep.Flags, error) {
	read := func(ctx context.Context, _ []byte) (any, error) { return n.services.flags(ctx, r, false) }
	return typed[ofrep.Flags](withRetries(ctx, nil, read))
}

func (s *services) flags(ctx context.Context, r *profileRequest, public bool) (*ofrep.Flags, error) {
	p, err := s.profile(ctx, r, public)
	if err != nil {
		return nil, err
	}
	names, err := s.latestNames(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: read the definitions: %w", actors.ErrUnavailable, err)
	}
	scope := names.scopes.Of(r.Key)
	now := s.node.conn.Now().UnixMilli()
	if !public {
		return names.flags(r.Key, p, names.byScope[scope], now), nil
	}
	if scope != "" { // a browser must not learn when an entity was active
		p.Position, p.Identified = membership.Position{}.String(), false
	}
	// The partition may lag behind a revision that hides something.
	private := func(name string) bool { return !slices.Contains(names.public.Attributes, name) }
	maps.DeleteFunc(p.Values, func(name string, _ any) bool { return private(name) })
	p.Inexact, p.Omitted = slices.DeleteFunc(p.Inexact, private), slices.DeleteFunc(p.Omitted, private)
	p.Memberships = slices.DeleteFunc(p.Memberships, func(key membership.AudienceKey) bool { return !slices.Contains(names.public.Audiences, key) })
	return names.flags(r.Key, p, &names.public, now), nil
}

// flagNames lists the definitions of one revision.
type flagNames struct {
	revision uint64
	scopes   membership.Scopes
	byScope  map[string]*ofrep.Names // "" is that of users
	public   ofrep.Names
	rollouts []rollout
}

// rollout is an audience that is one of the [rules.Rollouts] from its start until just before its end.
type rollout struct {
	*audience.Definition
	start, end int64
}

// findRollouts returns the rollouts of a whole revision.
func findRollouts(defs []*audience.Definition, at level.Level) []rollout {
	schedules := make(map[membership.AudienceKey]*audience.Schedule)
	defs = slices.Clone(defs)
	for i, d := range defs {
		if d.Schedule != nil && at.HasDatedRollouts() {
			schedules[d.Audience] = d.Schedule
			undated := *d
			undated.Schedule = nil
			defs[i] = &undated
		}
	}
	var rollouts []rollout
	for _, d := range rules.Rollouts(defs) {
		start, end := schedules[d.Audience].Bounds()
		rollouts = append(rollouts, rollout{Definition: d, start: start, end: end})
	}
	return rollouts
}

// flags adds a key's rollouts among the visible audiences to its profile. They do not depend on whether the key has a
// history: with one, it is their member anyway.
func (n *flagNames) flags(key membership.UserKey, p *membership.Profile, visible *ofrep.Names, now int64) *ofrep.Flags {
	flags := &ofrep.Flags{Profile: *p, Names: *visible}
	scope := n.scopes.Of(key)
	for _, d := range n.rollouts {
		running := d.start <= now && now < d.end
		if running && d.Scope == scope && rules.InRollout(d.When, key) && slices.Contains(visible.Audiences, d.Audience) {
			flags.Rollouts = append(flags.Rollouts, d.Audience)
		}
	}
	return flags
}

// latestNames returns the names of a revision that was the newest at some instant after the call. So what an edit
// has made private is never among them once that edit is stored, whether or not this node has heard of it.
func (s *services) latestNames(ctx context.Context) (*flagNames, error) {
	return s.nameReads.Do(ctx, s.readNames)
}

// readNames reads the newest revision's number, and its definitions if that has changed.
func (s *services) readNames() (*flagNames, error) {
	ctx, cancel := context.WithTimeout(s.ctx, queryTimeout)
	defer cancel()
	definitions := s.node.conn.Definitions()
	revision, err := definitions.Newest(ctx)
	if err != nil {
		return nil, err
	}
	if s.names != nil && s.names.revision == revision {
		return s.names, nil
	}
	manifest, defs, err := definitions.Revision(ctx, revision)
	if err != nil {
		return nil, err
	}
	names := &flagNames{revision: revision, scopes: manifest.Scopes(), byScope: map[string]*ofrep.Names{"": {}}}
	for _, scope := range names.scopes {
		names.byScope[scope] = new(ofrep.Names)
	}
	for _, def := range defs {
		if def.IsDeclaration() {
			continue
		}
		addName(names.byScope[def.Scope], def, defs)
		if def.Public() && def.Status != audience.Shadow {
			addName(&names.public, def, defs)
		}
	}
	names.rollouts = findRollouts(defs, manifest.Level())
	s.names = names
	return names, nil
}

func addName(names *ofrep.Names, def *audience.Definition, all []*audience.Definition) {
	name := def.Attribute()
	if name == "" {
		names.Audiences = append(names.Audiences, def.Audience)
		return
	}
	names.Attributes = append(names.Attributes, name)
	if isFloat(def, all) {
		names.Floats = append(names.Floats, name)
	}
}

// isFloat reports whether an attribute's numbers are calculated, rather than counted or copied.
func isFloat(attribute *audience.Definition, definitions []*audience.Definition) bool {
	value, ok := attribute.When.(*audience.Value)
	if !ok {
		return false
	}
	switch of := value.Of.(type) {
	case nil: // a formula
		return true
	case *audience.Aggregate:
		copied := (of.Kind == audience.First || of.Kind == audience.Last) && of.Formula == ""
		return !copied && of.Kind != audience.Distinct
	case *audience.SessionProperty:
		return of.Path == "duration"
	case *audience.AttributeRef: // stored definitions have no cycles
		i := slices.IndexFunc(definitions, func(d *audience.Definition) bool { return d.Attribute() == of.Path })
		return i >= 0 && isFloat(definitions[i], definitions)
	default:
		return false
	}
}
