package auth

import (
	"context"
	"fmt"
	"slices"
)

// Scope is a level of access. Each scope includes the ones before it:
// [Lookup], [Read], [Edit], [Admin]. An unknown scope permits nothing.
type Scope string

const (
	// Public marks a route that needs no credential. No credential has this scope.
	Public Scope = "public"
	// Lookup permits reading audience sizes, member lists, memberships and profiles.
	Lookup Scope = "lookup"
	// Read also permits reading definitions, events, traits, explanations and status.
	Read Scope = "read"
	// Edit also permits changing audiences.
	Edit Scope = "edit"
	// Admin also permits erasure and managing credentials.
	Admin Scope = "admin"
)

// Scopes returns the scopes that a credential can have, lowest first.
func Scopes() []Scope { return []Scope{Lookup, Read, Edit, Admin} }

// ParseScope returns the credential scope with a name. The error wraps [ErrScope].
func ParseScope(name string) (Scope, error) {
	if !slices.Contains(Scopes(), Scope(name)) {
		return "", fmt.Errorf("%q: %w", name, ErrScope)
	}
	return Scope(name), nil
}

// Includes reports whether s permits a route that requires the given scope.
func (s Scope) Includes(required Scope) bool {
	rank := slices.Index(Scopes(), required)
	return required == Public || rank >= 0 && slices.Index(Scopes(), s) >= rank
}

// Kind says how a caller was authenticated.
type Kind string

const (
	// KindToken is the bearer of an API token.
	KindToken Kind = "token"
	// KindAccount is a console user who signed in with a password.
	KindAccount Kind = "account"
	// KindOIDC is a console user who signed in through the identity provider.
	KindOIDC Kind = "oidc"
	// KindLocal is a caller without a credential, where the installation allows that.
	KindLocal Kind = "local"
)

// Principal is the caller of a request.
type Principal struct {
	Name  string `json:"name,omitempty"` // empty for KindLocal
	Kind  Kind   `json:"kind"`
	Scope Scope  `json:"scope"`
}

// String returns KIND:NAME, or KIND if there is no name.
func (p Principal) String() string {
	if p.Name == "" {
		return string(p.Kind)
	}
	return string(p.Kind) + ":" + p.Name
}

type principalKey struct{}

// WithPrincipal returns a context that carries p.
func WithPrincipal(ctx context.Context, p Principal) context.Context {
	return context.WithValue(ctx, principalKey{}, p)
}

// PrincipalFrom returns the caller of a request. It returns false for anonymous calls
// of public routes, and in handlers that are served without authentication.
func PrincipalFrom(ctx context.Context) (Principal, bool) {
	p, ok := ctx.Value(principalKey{}).(Principal)
	return p, ok
}

// Route declares the scope that an HTTP route requires.
type Route struct {
	Pattern string // as in [net/http.ServeMux], such as "GET /v1/audiences/{audience}"
	Scope   Scope
}
