package auth

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/usher-audiences/usher/bus"
)

func (m *memory) Purge(ctx context.Context, key string) error { return m.Delete(ctx, key) }

// cluster is the storage that nodes share. Each account's password is its name.
type cluster struct {
	memory
	accounts map[string]*bus.Account
}

func newCluster(t *testing.T, names ...string) *cluster {
	t.Helper()
	c := &cluster{memory{data: make(map[string][]byte)}, make(map[string]*bus.Account)}
	for _, name := range names {
		hashed, err := bcrypt.GenerateFromPassword([]byte(name), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		c.accounts[name] = &bus.Account{Name: name, Hash: hashed, Created: time.Now()}
	}
	return c
}

func (c *cluster) node() *Sessions {
	return newSessions(c, func(_ context.Context, name string) (*bus.Account, error) { return c.accounts[name], nil })
}

func TestSessionEnds(t *testing.T) {
	t.Parallel()
	outage := errors.New("outage")
	for name, tt := range map[string]struct {
		end  func(ctx context.Context, c *cluster, secret string) error
		want error
	}{
		"nothing happens": {func(context.Context, *cluster, string) error { return nil }, nil},
		"sign-out":        {func(ctx context.Context, c *cluster, secret string) error { return c.node().SignOut(ctx, secret) }, ErrInvalid},
		"revocation": {func(ctx context.Context, c *cluster, _ string) error {
			_, err := c.node().Revoke(ctx, "Ann")
			return err
		}, ErrInvalid},
		"revocation of another user": {func(ctx context.Context, c *cluster, _ string) error {
			_, err := c.node().Revoke(ctx, "ben")
			return err
		}, nil},
		"removal": {func(_ context.Context, c *cluster, _ string) error { clear(c.accounts); return nil }, ErrInvalid},
		"reset": {func(_ context.Context, c *cluster, _ string) error {
			c.accounts["ann"].Created = time.Now().Add(time.Millisecond)
			return nil
		}, ErrInvalid},
		"expiry": {func(context.Context, *cluster, string) error { <-time.After(SessionLifetime); return nil }, ErrInvalid},
		"outage": {func(_ context.Context, c *cluster, _ string) error { c.err = outage; return nil }, outage},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, "ann")
			secret, err := c.node().SignIn(t.Context(), "ann", "ann")
			if err != nil {
				t.Fatal(err)
			}
			other := c.node()
			if s, err := other.Verify(t.Context(), secret); err != nil || s.Principal() != (Principal{"ann", KindAccount, Read}) {
				t.Fatalf("on another node: got %+v, %v", s, err)
			}
			if err := tt.end(t.Context(), c, secret); err != nil {
				t.Fatal(err)
			}
			<-time.After(CacheTTL)
			if _, err := other.Verify(t.Context(), secret); !errors.Is(err, tt.want) {
				t.Errorf("after %s: got %v, want %v", name, err, tt.want)
			}
		})
	}
}

// TestStoredSession pins the record, and checks that it cannot be used as a credential.
func TestStoredSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		secret, err := c.node().SignInOIDC(t.Context(), Identity{Name: "ann@example.com", Aliases: []string{"ann"}, Role: Editor})
		const want = `{"name":"ann@example.com","kind":"oidc","role":"editor","expires":"2000-01-01T12:00:00Z","aliases":["ann"]}`
		if key := hash(secret); err != nil || len(c.data) != 1 || string(c.data[key]) != want || strings.Contains(key, CSRFToken(secret)) {
			t.Fatalf("got %s, %v; want %s", c.data, err, want)
		}
		for _, forged := range []string{hash(secret), sessionPrefix + hash(secret), CSRFToken(secret)} {
			if _, err := c.node().Verify(t.Context(), forged); !errors.Is(err, ErrInvalid) {
				t.Errorf("%s: got %v, want %v", forged, err, ErrInvalid)
			}
		}
	})
}

func TestExpiredSessionsAreRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s := c.node()
		for range 3 {
			secret, err := s.SignInOIDC(t.Context(), Identity{Name: "ann", Role: Reader})
			if err == nil {
				_, err = s.Verify(t.Context(), secret)
			}
			cached := 0
			for range s.cache.entries.Range {
				cached++
			}
			if err != nil || len(c.data) != 1 || cached != 1 {
				t.Fatalf("got %d stored and %d cached sessions, %v; want 1 of each", len(c.data), cached, err)
			}
			<-time.After(SessionLifetime)
		}
	})
}

func TestScopeOrder(t *testing.T) {
	t.Parallel()
	all := []Scope{Public, Lookup, Read, Edit, Admin}
	for i, has := range all {
		for j, required := range all {
			if got := has.Includes(required); got != (i >= j) {
				t.Errorf("%s includes %s: got %v", has, required, got)
			}
		}
		if has.Includes("") || has.Includes("root") || Scope("root").Includes(has) != (has == Public) {
			t.Errorf("%s: an unknown scope permits or is permitted", has)
		}
	}
}
