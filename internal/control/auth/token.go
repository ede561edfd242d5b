package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// Token is the stored description of a secret.
type Token struct {
	Name    string    `json:"name"`
	Scope   Scope     `json:"scope"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"` // zero: never
}

// Expired reports whether the token has expired at an instant.
func (t *Token) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

const (
	// RecordKind is the kind of the records that hold tokens.
	RecordKind = "token"
	// secretPrefix lets people and secret scanners recognise a token.
	secretPrefix = "usher_"
	tokensMax    = 1000
)

// Records is the storage of a [Store], shared by all nodes. Find returns nil for a
// missing key, and must not return a record that was deleted.
type Records interface {
	PutChecked(ctx context.Context, key string, check func() (data []byte, err error)) error
	Find(ctx context.Context, key string) ([]byte, error)
	Each(ctx context.Context, visit func(key string, data []byte) error) error
	Delete(ctx context.Context, key string) error
}

// Store holds an installation's tokens.
type Store struct{ records Records }

// NewStore returns the tokens in records.
func NewStore(records Records) *Store { return &Store{records} }

// NewTokens returns the tokens of the installation at conn.
func NewTokens(conn *bus.Conn) *Store { return NewStore(conn.Records(RecordKind)) }

// Create stores a token and returns its secret, which cannot be read again.
// The error wraps [ErrName], [ErrScope], [ErrNameTaken] or [ErrLimit] if the token is refused.
func (s *Store) Create(ctx context.Context, t Token) (secret string, err error) {
	if !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`).MatchString(t.Name) {
		return "", fmt.Errorf("%q: %w", t.Name, ErrName)
	}
	if _, err := ParseScope(string(t.Scope)); err != nil {
		return "", err
	}
	secret = secretPrefix + rand.Text()
	err = s.records.PutChecked(ctx, hash(secret), func() ([]byte, error) {
		all, err := s.List(ctx)
		switch {
		case err != nil:
			return nil, err
		case slices.ContainsFunc(all, func(other Token) bool { return other.Name == t.Name }):
			return nil, fmt.Errorf("%q: %w", t.Name, ErrNameTaken)
		case len(all) >= tokensMax:
			return nil, fmt.Errorf("%w (%d)", ErrLimit, tokensMax)
		}
		return json.Marshal(t)
	})
	if err != nil {
		return "", err
	}
	return secret, nil
}

// List returns all tokens, including expired ones, oldest first.
func (s *Store) List(ctx context.Context) ([]Token, error) {
	all := []Token{}
	err := s.each(ctx, func(_ string, t *Token) error {
		all = append(all, *t)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list tokens: %w", err)
	}
	return all, nil
}

// Revoke deletes the token with a name or a secret. Earlier releases could
// give several tokens one name; all of them are deleted. The error wraps
// [ErrNotFound] if there is none.
func (s *Store) Revoke(ctx context.Context, nameOrSecret string) error {
	result := ErrNotFound
	err := s.each(ctx, func(key string, t *Token) error {
		if t.Name != nameOrSecret && key != hash(nameOrSecret) {
			return nil
		}
		result = nil
		return s.records.Delete(ctx, key)
	})
	if err != nil {
		return fmt.Errorf("revoke token: %w", err)
	}
	return result
}

func (s *Store) each(ctx context.Context, visit func(key string, t *Token) error) error {
	return s.records.Each(ctx, func(key string, data []byte) error {
		t, err := decode(key, data)
		if err != nil {
			return err
		}
		return visit(key, t)
	})
}

// find returns the token stored under a hash, or nil.
func (s *Store) find(ctx context.Context, key string) (*Token, error) {
	data, err := s.records.Find(ctx, key)
	if err != nil || data == nil {
		return nil, err
	}
	return decode(key, data)
}

func decode(key string, data []byte) (*Token, error) {
	t := new(Token)
	if err := json.Unmarshal(data, t); err != nil {
		return nil, fmt.Errorf("token record %s: %w", key, err)
	}
	return t, nil
}

func isSecret(text string) bool { return strings.HasPrefix(text, secretPrefix) }

func hash(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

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

// NameOf returns the name of the token with a name or a secret, also of an expired one.
// The error wraps [ErrNotFound] if there is none.
func (s *Store) NameOf(ctx context.Context, nameOrSecret string) (name string, err error) {
	err = s.each(ctx, func(key string, t *Token) error {
		if t.Name == nameOrSecret || key == hash(nameOrSecret) {
			name = t.Name
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("look up token: %w", err)
	}
	if name == "" {
		return "", ErrNotFound
	}
	return name, nil
}
