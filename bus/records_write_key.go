package bus

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// WriteKey holds the stored settings of a key for HTTP ingestion. The key itself is stored only as a hash.
type WriteKey struct {
	Name string `json:"name"`
	// Public says that the key is embedded in web pages, so its events are untrusted.
	Public bool `json:"public,omitempty"`
	// Origins lists the origins of the pages that may use the key. Empty allows all.
	Origins []string `json:"origins,omitempty"`
	// Rate limits the key's events per second on each gateway. 0 means no limit.
	Rate int `json:"rate,omitempty"`
	// ParseUserAgent fills in context.device.type, context.browser and context.os
	// from the user agent.
	ParseUserAgent bool `json:"parseUserAgent,omitempty"`
	// DropCrawlers drops events whose user agent is a crawler's.
	DropCrawlers bool `json:"dropCrawlers,omitempty"`
	// DropEchoes drops the calls that have context.usher, which Usher's own destinations have sent.
	DropEchoes bool `json:"dropEchoes,omitempty"`
	// CopyTimezone copies context.timezone into the trait timezone, in identify calls with a userId or traits.
	CopyTimezone bool `json:"copyTimezone,omitempty"`
	// Background names the track events that get context.active: false, so that they open no session. A name may
	// end in an asterisk. "identify" and "group" stand for such calls without an anonymousId, page or device.
	Background []string `json:"background,omitempty"`
	// ServerOnly names track events that are dropped if they come with this key. A
	// name that ends in an asterisk matches every name with that prefix.
	ServerOnly []string `json:"serverOnly,omitempty"`
	// ServerOnlyTraits names the traits of users and entities that are removed from this key's calls. A
	// path covers those below it, and may end in an asterisk. A consent's withdrawal always passes.
	ServerOnlyTraits []string `json:"serverOnlyTraits,omitempty"`
	// Consent lists consent categories. An event that does not grant all of them
	// is dropped.
	Consent []string `json:"consent,omitempty"`
	// DeduplicateBy is the path of a property, such as order_id. A user's events that share
	// their name and its value count once.
	DeduplicateBy string `json:"deduplicateBy,omitempty"`
	// Secret signs visitor tokens, with which pages read their visitor's data. The site's backend has it too.
	Secret  string    `json:"secret"`
	Created time.Time `json:"created"`
}

// writeKeysMax bounds the keys of an installation.
const writeKeysMax = 10_000

// WriteKeys are the write keys of an installation.
type WriteKeys struct{ conn *Conn }

// WriteKeys returns the installation's write keys.
func (c *Conn) WriteKeys() *WriteKeys { return &WriteKeys{conn: c} }

// The prefixes let people and secret scanners recognize a key.
const (
	publicKeyPrefix = "public_"
	serverKeyPrefix = "server_"
	writeKeyLength  = len(publicKeyPrefix) + 26
)

// isWriteKey reports whether a text has the form of a key. Other texts need no lookup.
func isWriteKey(key string) bool {
	return len(key) == writeKeyLength && (strings.HasPrefix(key, publicKeyPrefix) || strings.HasPrefix(key, serverKeyPrefix))
}

// hashWriteKey returns the name under which a key is stored. Keys are long and random, so a slow hash would
// add no protection.
func hashWriteKey(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:])
}

// Create stores a new key and returns its value, which cannot be read again. It fills in
// the secret and the creation time. The error wraps [ErrKeyName] if the name is in use,
// also by a concurrent call.
func (k *WriteKeys) Create(ctx context.Context, w *WriteKey) (string, error) {
	key := serverKeyPrefix + rand.Text()
	if w.Public {
		key = publicKeyPrefix + rand.Text()
	}
	err := k.conn.putChecked(ctx, bucketStream(subject.BucketKeys), bucketSubject(subject.BucketKeys, ""), hashWriteKey(key), func() ([]byte, error) {
		all, err := k.stored(ctx)
		switch {
		case err != nil:
			return nil, err
		case slices.ContainsFunc(all, func(other storedKey) bool { return other.Name == w.Name }):
			return nil, fmt.Errorf("%q: %w", w.Name, ErrKeyName)
		case len(all) >= writeKeysMax:
			return nil, fmt.Errorf("%w: there are %d write keys; revoke one first", ErrLimit, len(all))
		}
		w.Secret, w.Created = rand.Text()+rand.Text(), time.Now().UTC().Truncate(time.Second)
		return json.Marshal(w)
	})
	if err != nil {
		return "", err
	}
	return key, nil
}

// List returns all keys, the oldest first.
func (k *WriteKeys) List(ctx context.Context) ([]WriteKey, error) {
	all, err := k.stored(ctx)
	keys := make([]WriteKey, len(all))
	for i, w := range all {
		keys[i] = w.WriteKey
	}
	return keys, err
}

// storedKey is a key with the hash that it is stored under.
type storedKey struct {
	WriteKey
	hash     string
	revision uint64
	data     []byte // as stored
}

func (k *WriteKeys) stored(ctx context.Context) ([]storedKey, error) {
	var all []storedKey
	prefix := bucketSubject(subject.BucketKeys, "")
	err := k.conn.eachRecord(ctx, subject.BucketKeys, "*", func(m *jsclient.Message) error {
		w, err := readWriteKey(m)
		if err == nil {
			all = append(all, storedKey{WriteKey: *w, hash: m.Subject[len(prefix):], revision: m.Seq, data: m.Data})
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the write keys: %w", err)
	}
	return all, nil
}

// Revoke deletes the key with a value, or every key with a name: earlier releases could
// give one name to several. The error wraps [ErrNoKey] if there is none.
func (k *WriteKeys) Revoke(ctx context.Context, key string) error {
	all, err := k.stored(ctx)
	if err != nil {
		return err
	}
	result := ErrNoKey
	for i := range all {
		w := &all[i]
		if w.Name != key && w.hash != hashWriteKey(key) {
			continue
		}
		kv, err := k.conn.js.KeyValue(ctx, subject.BucketKeys)
		if err == nil {
			err = kv.Delete(ctx, w.hash)
		}
		if err != nil {
			return fmt.Errorf("revoke %s: %w", w.Name, err)
		}
		result = nil
	}
	return result
}

// Update changes the options of the key of that name and returns the result. The
// key itself stays valid; its name, kind, secret and creation time cannot change.
// If several keys have the name, it changes all of them and returns the oldest.
// The error wraps [ErrNoKey] if no key has that name, or is that of change.
func (k *WriteKeys) Update(ctx context.Context, name string, change func(*WriteKey) error) (*WriteKey, error) {
	all, err := k.stored(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(w storedKey) bool { return w.Name != name })
	if len(all) == 0 {
		return nil, ErrNoKey
	}
	for i := range all {
		w, old := &all[i].WriteKey, all[i].WriteKey
		if err := change(w); err != nil {
			return nil, err
		}
		w.Name = old.Name
		w.Public = old.Public
		w.Secret = old.Secret
		w.Created = old.Created
	}
	for i := range all {
		if err := k.replace(ctx, &all[i]); err != nil {
			return nil, fmt.Errorf("update write key %s: %w", name, err)
		}
	}
	return &all[0].WriteKey, nil
}

// replace stores a key only at the revision that was read, so that a revoked key never
// comes back.
func (k *WriteKeys) replace(ctx context.Context, w *storedKey) error {
	data, err := marshalOver(w.data, &w.WriteKey)
	if err != nil {
		return err
	}
	kv, err := k.conn.js.KeyValue(ctx, subject.BucketKeys)
	if err == nil {
		_, err = kv.Update(ctx, w.hash, data, w.revision)
	}
	return err
}

// Find looks a key up on the stream's leader, so a revoked key is never found. The error wraps [ErrNoKey] if
// the key does not exist; any other error leaves that unknown.
func (k *WriteKeys) Find(ctx context.Context, key string) (*WriteKey, error) {
	if !isWriteKey(key) {
		return nil, ErrNoKey
	}
	m, err := k.conn.getLast(ctx, subject.BucketKeys, hashWriteKey(key))
	switch {
	case err != nil:
		return nil, fmt.Errorf("look up a write key: %w", notInstalled(err))
	case m == nil:
		return nil, ErrNoKey
	default:
		return readWriteKey(m)
	}
}

func readWriteKey(m *jsclient.Message) (*WriteKey, error) {
	header, err := m.Header()
	if err != nil {
		return nil, fmt.Errorf("write key %s: %w", m.Subject, err)
	}
	if header.Get(headerOperation) != "" { // deleted
		return nil, ErrNoKey
	}
	w := new(WriteKey)
	if err := json.Unmarshal(m.Data, w); err != nil {
		return nil, fmt.Errorf("write key %s: %w", m.Subject, err)
	}
	return w, nil
}

// Watch calls changed with a key's hash whenever that key is created, updated or revoked, until stop is
// called. It misses changes while the connection is down.
func (k *WriteKeys) Watch(changed func(hash string)) (stop func(), err error) {
	sub, err := k.conn.nc.Subscribe(subject.KeysChanged+">", func(m *nats.Msg) { changed(m.Subject[len(subject.KeysChanged):]) })
	if err != nil {
		return nil, fmt.Errorf("watch the write keys: %w", err)
	}
	if err := k.conn.nc.FlushTimeout(k.conn.cfg.RequestTimeout); err != nil {
		return nil, fmt.Errorf("watch the write keys: %w", errors.Join(err, sub.Unsubscribe()))
	}
	return func() { _ = sub.Unsubscribe() }, nil // fails only when the connection is closed
}
