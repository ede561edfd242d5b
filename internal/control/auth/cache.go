package auth

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// CacheTTL is the longest time for which a node accepts a revoked credential.
	CacheTTL = 2 * time.Second
	// readTimeout bounds one verification, including its wait for a free slot.
	readTimeout = 5 * time.Second
	// unknownReadsMax bounds concurrent reads for credentials that are not cached, so
	// that invalid ones cannot crowd out the node's other requests to storage.
	unknownReadsMax = 4
	// idleTTL is how long an unused credential stays in memory.
	idleTTL = 10 * time.Minute
)

// cache remembers credentials for [CacheTTL], and never serves an older one, even if
// storage is unavailable. It is safe for concurrent use.
type cache[T any] struct {
	find         func(ctx context.Context, key string) (*T, error) // nil if there is none
	unknownReads chan struct{}
	entries      sync.Map     // key -> cached[T]
	pruned       atomic.Int64 // Unix seconds
}

type cached[T any] struct {
	value *T
	read  time.Time // when the read began
}

func newCache[T any](find func(context.Context, string) (*T, error)) *cache[T] {
	return &cache[T]{find: find, unknownReads: make(chan struct{}, unknownReadsMax)}
}

// get returns the credential under a key, or [ErrInvalid]. Callers must not modify it.
func (c *cache[T]) get(ctx context.Context, key string) (*T, error) {
	entry, known := c.entries.Load(key)
	if e, _ := entry.(cached[T]); known && time.Since(e.read) < CacheTTL {
		return e.value, nil
	}
	began := time.Now()
	value, err := c.read(ctx, key, known)
	if err != nil {
		return nil, err
	}
	if value == nil {
		c.entries.Delete(key)
		return nil, ErrInvalid
	}
	c.entries.Store(key, cached[T]{value, began})
	c.prune(began)
	return value, nil
}

// read bypasses the cache. It waits for a free slot unless the credential is known.
func (c *cache[T]) read(ctx context.Context, key string, known bool) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if !known {
		select {
		case c.unknownReads <- struct{}{}:
			defer func() { <-c.unknownReads }()
		case <-ctx.Done():
			return nil, fmt.Errorf("verify the credential: %w", ctx.Err())
		}
	}
	value, err := c.find(ctx, key)
	if err != nil {
		return nil, fmt.Errorf("verify the credential: %w", err)
	}
	return value, nil
}

func (c *cache[T]) prune(now time.Time) {
	last := c.pruned.Load()
	if now.Sub(time.Unix(last, 0)) < idleTTL || !c.pruned.CompareAndSwap(last, now.Unix()) {
		return
	}
	for key, entry := range c.entries.Range {
		if e, _ := entry.(cached[T]); now.Sub(e.read) >= idleTTL {
			c.entries.Delete(key)
		}
	}
}
