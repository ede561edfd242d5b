package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
)

// ErrKey is returned by [Keys] for a write key that is unknown or revoked.
var ErrKey = errors.New("invalid write key")

// Keys checks write keys.
type Keys interface {
	// Check returns the settings of a key as it was sent. The error wraps [ErrKey] if the key does not exist.
	// After any other error the client is told to retry.
	Check(ctx context.Context, key string) (Key, error)
}

// Key holds a write key's settings.
type Key = bus.WriteKey

// AnyKey accepts every write key as a public one. It is meant for trials.
type AnyKey struct{ secret string }

// NewAnyKey returns an AnyKey with a random secret. No backend can then sign visitor tokens, so pages can
// read only anonymous visitors.
func NewAnyKey() AnyKey { return AnyKey{rand.Text()} }

// Check accepts any key.
func (a AnyKey) Check(context.Context, string) (Key, error) {
	return Key{Name: "any", Public: true, Secret: a.secret}, nil
}

// sentKey returns the write key in a request's headers or URL, or "". Headers take precedence: an SDK that
// sends the key there may put anything in the body.
func sentKey(r *http.Request) string {
	if user, _, ok := r.BasicAuth(); ok && user != "" {
		return user
	}
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok && token != "" {
		return token
	}
	if key, _, _ := strings.Cut(r.Header.Get("X-Write-Key"), ":"); key != "" { // key:secret
		return key
	}
	return r.URL.Query().Get("writeKey")
}

// allowsOrigin reports whether a key may be used from an origin. This restricts only browsers: other clients
// can send any origin, or none.
func allowsOrigin(key *Key, origin string) bool {
	if origin == "" || len(key.Origins) == 0 {
		return true
	}
	return slices.ContainsFunc(key.Origins, func(allowed string) bool {
		scheme, domain, wild := strings.Cut(allowed, "*")
		matchesWildcard := wild && strings.HasPrefix(origin, scheme) && strings.HasSuffix(origin, domain)
		return origin == allowed || matchesWildcard
	})
}
