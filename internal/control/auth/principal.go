package auth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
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
	if required == Public {
		return true
	}
	rank := slices.Index(Scopes(), required)
	return rank >= 0 && slices.Index(Scopes(), s) >= rank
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

// Secret returns the Usher token in a request's Authorization header. Other
// credentials, such as those meant for a proxy, do not count.
func Secret(r *http.Request) (secret string, ok bool) {
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	secret = strings.TrimSpace(secret)
	if !strings.EqualFold(scheme, "Bearer") || !isSecret(secret) {
		return "", false
	}
	return secret, true
}

// Forwarded reports whether a request has a header that proxies add, even an empty
// one. Such a request is never local. The converse does not hold: a proxy may add
// no header at all.
func Forwarded(r *http.Request) bool {
	for name := range r.Header {
		if isForwardingHeader(strings.ReplaceAll(strings.ToLower(name), "_", "-")) {
			return true
		}
	}
	return false
}

func isForwardingHeader(name string) bool {
	switch name {
	case "via", "cdn-loop", "front-end-https", "x-scheme", "x-url-scheme", "x-host":
		return true
	}
	for _, part := range []string{
		"forwarded", "real-ip", "client-ip", "clientip", "connecting-ip", "remote-ip", "remote-addr",
		"x-original", "x-envoy-", "x-proxy",
	} {
		if strings.Contains(name, part) {
			return true
		}
	}
	return false
}

var (
	// ErrInvalid is returned when a secret is unknown, revoked or expired.
	ErrInvalid = errors.New("invalid, expired or revoked credential")
	// ErrPassword is returned for a sign-in with an unknown name or a wrong password.
	ErrPassword = errors.New("no account has this name and password")
	// ErrAttempts is returned when a name has had too many sign-in attempts.
	ErrAttempts = errors.New("too many sign-in attempts for this name: wait a few seconds")
	// ErrNotFound is returned when no token has the given name.
	ErrNotFound = errors.New("no such token")
	// ErrName is returned when a new token's name is malformed.
	ErrName = errors.New("a token name has 1 to 64 letters, digits, dots, dashes and underscores, and starts with a letter or digit")
	// ErrScope is returned for an unknown scope.
	ErrScope = errors.New("the scope must be lookup, read, edit or admin")
	// ErrRole is returned for an unknown role.
	ErrRole = errors.New("the role must be reader, editor or admin")
	// ErrNameTaken is returned when a new token's name is in use.
	ErrNameTaken = errors.New("a token with this name already exists")
	// ErrLimit is returned when the installation has the maximum number of tokens.
	ErrLimit = errors.New("token limit reached")
)
