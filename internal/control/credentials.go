package control

import (
	"context"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control/auth"
)

const (
	kindAccount = "account"
	kindToken   = "token"
)

// ActorOf returns the actor for an authenticated HTTP caller. Only programs hold tokens,
// and only the console holds any other credential.
func ActorOf(p auth.Principal) Actor {
	if p.Kind == auth.KindToken {
		return Actor{Name: p.Name, Kind: string(p.Kind), Via: ViaAPI}
	}
	return Actor{Name: p.Name, Kind: string(p.Kind), Via: ViaConsole}
}

// PutAccount creates a console account, or replaces its role and password.
func (s *Service) PutAccount(ctx context.Context, actor Actor, name string, role auth.Role, password string) (account auth.Account, err error) {
	if _, err := subject.BucketKey(name); err != nil {
		return account, Refusef(CodeInvalid, "account name: %w", err)
	}
	exists, err := s.hasAccount(ctx, name)
	if err != nil {
		return account, err
	}
	entry := accountEntry(name, role, exists)
	err = s.Audited(ctx, actor, entry, func() error {
		if account, exists, err = auth.NewAccounts(s.conn).Put(context.WithoutCancel(ctx), name, role, password); err == nil {
			*entry = *accountEntry(name, role, exists) // a concurrent request may have come first
		}
		return err
	})
	return account, err
}

func accountEntry(name string, role auth.Role, exists bool) *Entry {
	action, change := "accounts.create", Added
	if exists {
		action, change = "accounts.reset", Changed
	}
	return oneItem(action, Item{Kind: kindAccount, Name: name, Change: change}, "role "+string(role))
}

// RemoveAccount deletes a console account.
func (s *Service) RemoveAccount(ctx context.Context, actor Actor, name string) error {
	exists, err := s.hasAccount(ctx, name)
	if err != nil {
		return err
	}
	if !exists {
		return Refusef(CodeNotFound, "%w: %q", bus.ErrNoAccount, name)
	}
	return s.Audited(ctx, actor, oneItem("accounts.remove", Item{Kind: kindAccount, Name: name, Change: Removed}, ""), func() error {
		return auth.NewAccounts(s.conn).Remove(context.WithoutCancel(ctx), name)
	})
}

func (s *Service) hasAccount(ctx context.Context, name string) (bool, error) {
	all, err := auth.NewAccounts(s.conn).List(ctx)
	return slices.ContainsFunc(all, func(a auth.Account) bool { return a.Name == name }), err
}

// CreateToken stores an API token and returns its secret, which cannot be read again. It
// fills in the creation time, and the expiry unless lifetime is zero.
func (s *Service) CreateToken(ctx context.Context, actor Actor, token *auth.Token, lifetime time.Duration) (secret string, err error) {
	token.Created = time.Now().UTC().Truncate(time.Millisecond)
	entry := oneItem("tokens.create", Item{Kind: kindToken, Name: token.Name, Change: Added}, "scope "+string(token.Scope))
	if lifetime != 0 {
		token.Expires = token.Created.Add(lifetime)
		entry.Detail += ", expires " + token.Expires.Format(time.RFC3339)
	}
	err = s.Audited(ctx, actor, entry, func() error {
		secret, err = auth.NewTokens(s.conn).Create(context.WithoutCancel(ctx), *token)
		return err
	})
	return secret, err
}

// RevokeToken deletes an API token, given by its name or its secret. Only the name is recorded.
func (s *Service) RevokeToken(ctx context.Context, actor Actor, nameOrSecret string) error {
	tokens := auth.NewTokens(s.conn)
	name, err := tokens.NameOf(ctx, nameOrSecret)
	if err != nil {
		return err
	}
	return s.Audited(ctx, actor, oneItem("tokens.revoke", Item{Kind: kindToken, Name: name, Change: Removed}, ""), func() error {
		return tokens.Revoke(context.WithoutCancel(ctx), nameOrSecret)
	})
}
