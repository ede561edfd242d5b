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
	knownMax = 10 * time.Second
	// keyCacheMax bounds the cached keys, including invalid ones.
	knownKeysMax = 10_000
	// sentKeyMax is longer than any key, in bytes.
	sentKeyMax = 128
)

// StoredKeys checks write keys against the installation's. It refuses a key once it is revoked.
type StoredKeys struct {
	keys *bus.WriteKeys
	stop func()

	mu      sync.Mutex
	known   map[string]knownKey // by the key as it was sent
	changes uint64              // number of invalidations
}

// cachedKey is the cached result of a lookup.
type knownKey struct {
	key   *Key // nil if the key does not exist
	until time.Time
}

// NewStoredKeys returns the installation's keys, until Close.
func NewStoredKeys(conn *bus.Conn) (*StoredKeys, error) {
	s := &StoredKeys{keys: conn.WriteKeys(), known: make(map[string]knownKey)}
	var err error
	s.stop, err = s.keys.Watch(func(string) { s.forget() })
	return s, err
}

// Close stops watching for changes.
func (s *StoredKeys) Close() { s.stop() }

// invalidate clears the whole cache, since keys rarely change.
func (s *StoredKeys) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.known)
	s.changes++
}

// Check implements [Keys].
func (s *StoredKeys) Check(ctx context.Context, sent string) (Key, error) {
	if len(sent) > sentKeyMax {
		return Key{}, ErrKey
	}
	now := time.Now()
	s.mu.Lock()
	k, ok := s.known[sent]
	changes := s.changes
	s.mu.Unlock()
	if !ok || now.After(k.until) {
		found, err := s.keys.Find(ctx, sent)
		if err != nil && !errors.Is(err, bus.ErrNoKey) {
			return Key{}, err
		}
		k = knownKey{found, now.Add(knownMax)}
		s.remember(sent, k, changes)
	}
	if k.key == nil {
		return Key{}, ErrKey
	}
	return *k.key, nil
}

// remember caches a lookup's result, unless the cache was invalidated since the lookup began.
func (s *StoredKeys) remember(sent string, k knownKey, changes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changes != changes {
		return
	}
	if len(s.known) >= knownKeysMax {
		clear(s.known)
	}
	s.known[sent] = k
}
