package auth

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
)

const (
	// SessionLifetime is how long a console sign-in lasts.
	SessionLifetime = 12 * time.Hour

	sessionKind   = "session"
	sessionPrefix = "session_"
	// sweepMax bounds the expired sessions that one sign-in removes.
	sweepMax = 16
)

// Session is a console sign-in. It is stored under the hash of its secret.
type Session struct {
	Name    string    `json:"name"`
	Kind    Kind      `json:"kind"`
	Role    Role      `json:"role"`
	Expires time.Time `json:"expires"`
	// Aliases are those of the [Identity]. Sessions from earlier releases have none.
	Aliases []string `json:"aliases,omitempty"`
	// AccountCreated ties a password session to one version of its account.
	AccountCreated time.Time `json:"accountCreated,omitzero"`
}

// Identity is a user whom the identity provider has authenticated.
type Identity struct {
	Name string
	// Aliases are the user's other names. They may be unverified, so they can end a session
	// but confer nothing.
	Aliases []string
	Role    Role
}

// hasName compares without case.
func (s *Session) hasName(name string) bool {
	same := func(other string) bool { return strings.EqualFold(other, name) }
	return same(s.Name) || slices.ContainsFunc(s.Aliases, same)
}

// Principal returns the signed-in user.
func (s *Session) Principal() Principal {
	return Principal{Name: s.Name, Kind: s.Kind, Scope: s.Role.Scope()}
}

// sessionRecords is the storage of [Sessions].
type sessionRecords interface {
	Records
	Put(ctx context.Context, key string, data []byte) error
	Purge(ctx context.Context, key string) error
}

// Sessions signs console users in and out. All nodes share the sessions. It is safe
// for concurrent use.
type Sessions struct {
	records  sessionRecords
	cache    *cache[Session]
	accounts *cache[bus.Account] // by name; it only bounds reads
	attempts *attempts
}

// NewSessions returns the sessions of the installation at conn.
func NewSessions(conn *bus.Conn) *Sessions {
	return newSessions(conn.Records(sessionKind), conn.Accounts().Find)
}

func newSessions(records sessionRecords, findAccount func(context.Context, string) (*bus.Account, error)) *Sessions {
	s := &Sessions{records: records, accounts: newCache(findAccount), attempts: newAttempts()}
	s.cache = newCache(s.find)
	return s
}

// SignIn checks a password and returns the secret of a new session. The error is
// [ErrPassword] or [ErrAttempts] if the attempt is refused.
func (s *Sessions) SignIn(ctx context.Context, name, password string) (secret string, err error) {
	account, err := s.accounts.read(ctx, name, false)
	switch {
	case err != nil:
		return "", err
	case !s.attempts.allow(name, account, time.Now()):
		return "", ErrAttempts
	case !s.attempts.matches(ctx, account, password):
		return "", ErrPassword
	}
	return s.start(ctx, &Session{Name: name, Kind: KindAccount, Role: describe(account).Role, AccountCreated: account.Created})
}

// SignInOIDC returns the secret of a new session for a single sign-on user.
func (s *Sessions) SignInOIDC(ctx context.Context, user Identity) (secret string, err error) {
	return s.start(ctx, &Session{Name: user.Name, Aliases: user.Aliases, Kind: KindOIDC, Role: user.Role})
}

func (s *Sessions) start(ctx context.Context, session *Session) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	session.Expires = time.Now().UTC().Add(SessionLifetime).Truncate(time.Second)
	secret := sessionPrefix + rand.Text()
	data, err := json.Marshal(session)
	if err == nil {
		err = s.sweep(ctx)
	}
	if err == nil {
		err = s.records.Put(ctx, hash(secret), data)
	}
	if err != nil {
		return "", fmt.Errorf("store the session: %w", err)
	}
	return secret, nil
}

// sweep removes expired and unreadable sessions. Records come oldest first and all have
// the same lifetime, so it stops at the first valid one.
func (s *Sessions) sweep(ctx context.Context) error {
	done, removed := errors.New("sweep finished"), 0
	err := s.records.Each(ctx, func(key string, data []byte) error {
		if removed == sweepMax || decodeSession(data) != nil {
			return done
		}
		removed++
		return s.records.Purge(ctx, key)
	})
	if errors.Is(err, done) {
		return nil
	}
	return err
}

// Verify returns the session of a secret, or [ErrInvalid]. Any other error means that
// storage could not be read; the caller must refuse the request then, too.
func (s *Sessions) Verify(ctx context.Context, secret string) (Session, error) {
	session, err := s.cache.get(ctx, hash(secret))
	if err != nil {
		return Session{}, err
	}
	if !time.Now().Before(session.Expires) {
		return Session{}, ErrInvalid
	}
	return *session, nil
}

// find returns the session under a hash, or nil if it has ended.
func (s *Sessions) find(ctx context.Context, key string) (*Session, error) {
	data, err := s.records.Find(ctx, key)
	if err != nil {
		return nil, err
	}
	return s.validate(ctx, decodeSession(data))
}

// validate returns nil for a session whose account was removed or reset.
func (s *Sessions) validate(ctx context.Context, session *Session) (*Session, error) {
	if session == nil || session.Kind == KindOIDC {
		return session, nil
	}
	account, err := s.accounts.find(ctx, session.Name)
	if err == nil && account != nil && account.Created.Equal(session.AccountCreated) {
		session.Role = describe(account).Role
		return session, nil
	}
	return nil, err
}

// SignOut ends the session of a secret.
func (s *Sessions) SignOut(ctx context.Context, secret string) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	defer s.cache.entries.Delete(hash(secret))
	if err := s.records.Purge(ctx, hash(secret)); err != nil {
		return fmt.Errorf("end the session: %w", err)
	}
	return nil
}

// List returns the valid sessions, oldest first.
func (s *Sessions) List(ctx context.Context) ([]Session, error) {
	all := []Session{}
	err := s.records.Each(ctx, func(_ string, data []byte) error {
		session, err := s.validate(ctx, decodeSession(data))
		if session != nil {
			all = append(all, *session)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the sessions: %w", err)
	}
	return all, nil
}

// Revoke ends all sessions with a name or an alias, and returns their number. An
// operator's permissions suffice.
func (s *Sessions) Revoke(ctx context.Context, name string) (ended int, err error) {
	err = s.records.Each(ctx, func(key string, data []byte) error {
		if session := decodeSession(data); session == nil || !session.hasName(name) {
			return nil
		}
		ended++
		return s.records.Delete(ctx, key)
	})
	if err != nil {
		return 0, fmt.Errorf("end the sessions of %q: %w", name, err)
	}
	return ended, nil
}

// decodeSession returns nil for a missing, unreadable or expired record.
func decodeSession(data []byte) *Session {
	session := new(Session)
	if json.Unmarshal(data, session) != nil || !time.Now().Before(session.Expires) {
		return nil
	}
	return session
}

// IsSession reports whether text has the form of a session's secret.
func IsSession(text string) bool { return strings.HasPrefix(text, sessionPrefix) }

// CSRFToken returns the token that a session's pages send with changes. Neither the
// secret nor the token can be computed from stored data.
func CSRFToken(secret string) string { return hash("csrf:" + secret) }
