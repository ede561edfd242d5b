package auth

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// CacheTTL is the longest time for which a node accepts a revoked token.
	CacheTTL = 2 * time.Second
	// readTimeout bounds one verification, including its wait for a free slot.
	readTimeout = 5 * time.Second
	// unknownReadsMax bounds concurrent reads for secrets that are not cached, so
	// that invalid tokens cannot crowd out the node's other requests to storage.
	unknownReadsMax = 4
)

// Verifier checks secrets against a [Store] and caches the tokens that it finds.
// It is safe for concurrent use.
type Verifier struct {
	store        *Store
	unknownReads chan struct{}
	cache        sync.Map // hash of the secret -> cached
}

type cached struct {
	token Token
	read  time.Time // when the read began
}

// NewVerifier returns a verifier with an empty cache.
func NewVerifier(store *Store) *Verifier {
	return &Verifier{store: store, unknownReads: make(chan struct{}, unknownReadsMax)}
}

// Verify returns the token of a secret, or [ErrInvalid]. Any other error means that
// storage could not be read; the caller must refuse the request then, too.
func (v *Verifier) Verify(ctx context.Context, secret string) (Token, error) {
	key := hash(secret)
	entry, known := v.cache.Load(key)
	c, _ := entry.(cached)
	if !known || time.Since(c.read) >= CacheTTL {
		var err error
		if c, err = v.refresh(ctx, key); err != nil {
			return Token{}, err
		}
	}
	if c.token.Expired(time.Now()) {
		return Token{}, ErrInvalid
	}
	return c.token, nil
}

func (v *Verifier) refresh(ctx context.Context, key string) (cached, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if _, known := v.cache.Load(key); !known {
		select {
		case v.unknownReads <- struct{}{}:
			defer func() { <-v.unknownReads }()
		case <-ctx.Done():
			return cached{}, fmt.Errorf("verify token: %w", ctx.Err())
		}
	}
	began := time.Now()
	t, err := v.store.find(ctx, key)
	if err != nil {
		return cached{}, fmt.Errorf("verify token: %w", err)
	}
	if t == nil {
		v.cache.Delete(key)
		return cached{}, ErrInvalid
	}
	c := cached{*t, began}
	v.cache.Store(key, c)
	return c, nil
}
