package gateway

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/usher-audiences/usher/bus"
)

const (
	// keyCacheTTL is how long a key is cached. The server notifies of changes, but not while the connection
	// is down.
	keyCacheTTL = 10 * time.Second
	// keyCacheMax bounds the cached keys, including invalid ones.
	keyCacheMax = 10_000
	// sentKeyMax is longer than any key, in bytes.
	sentKeyMax = 128
)

// StoredKeys checks write keys against the installation's. It refuses a key once it is revoked.
type StoredKeys struct {
	keys *bus.WriteKeys
	stop func()

	mu      sync.Mutex
	cache   map[string]cachedKey // by the key as it was sent
	changes uint64               // number of invalidations
}

// cachedKey is the cached result of a lookup.
type cachedKey struct {
	key   *Key // nil if the key does not exist
	until time.Time
}

// NewStoredKeys returns the installation's keys, until Close.
func NewStoredKeys(conn *bus.Conn) (*StoredKeys, error) {
	s := &StoredKeys{keys: conn.WriteKeys(), cache: make(map[string]cachedKey)}
	var err error
	s.stop, err = s.keys.Watch(func(string) { s.invalidate() })
	return s, err
}

// Close stops watching for changes.
func (s *StoredKeys) Close() { s.stop() }

// invalidate clears the whole cache, since keys rarely change.
func (s *StoredKeys) invalidate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.cache)
	s.changes++
}

// Check implements [Keys].
func (s *StoredKeys) Check(ctx context.Context, sent string) (Key, error) {
	if len(sent) > sentKeyMax {
		return Key{}, ErrKey
	}
	now := time.Now()
	s.mu.Lock()
	k, ok := s.cache[sent]
	changes := s.changes
	s.mu.Unlock()
	if !ok || now.After(k.until) {
		found, err := s.keys.Find(ctx, sent)
		if err != nil && !errors.Is(err, bus.ErrNoKey) {
			return Key{}, err
		}
		k = cachedKey{found, now.Add(keyCacheTTL)}
		s.remember(sent, k, changes)
	}
	if k.key == nil {
		return Key{}, ErrKey
	}
	return *k.key, nil
}

// remember caches a lookup's result, unless the cache was invalidated since the lookup began.
func (s *StoredKeys) remember(sent string, k cachedKey, changes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changes != changes {
		return
	}
	if len(s.cache) >= keyCacheMax {
		clear(s.cache)
	}
	s.cache[sent] = k
}
