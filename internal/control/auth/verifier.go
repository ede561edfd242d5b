package auth

import (
	"context"
	"time"
)

// Verifier checks secrets against a [Store] and caches the tokens that it finds.
// It is safe for concurrent use.
type Verifier struct{ cache *cache[Token] }

// NewVerifier returns a verifier with an empty cache.
func NewVerifier(store *Store) *Verifier { return &Verifier{newCache(store.find)} }

// Verify returns the token of a secret, or [ErrInvalid]. Any other error means that
// storage could not be read; the caller must refuse the request then, too.
func (v *Verifier) Verify(ctx context.Context, secret string) (Token, error) {
	t, err := v.cache.get(ctx, hash(secret))
	if err != nil {
		return Token{}, err
	}
	if t.Expired(time.Now()) {
		return Token{}, ErrInvalid
	}
	return *t, nil
}
