package auth

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// Role sets the permissions of a console user.
type Role string

const (
	// Reader has the scope [Read].
	Reader Role = "reader"
	// Editor has the scope [Edit].
	Editor Role = "editor"
	// Administrator has the scope [Admin].
	Administrator Role = "admin"
)

// Roles returns all roles, lowest first.
func Roles() []Role { return []Role{Reader, Editor, Administrator} }

// Scope returns the role's scope. That of an unknown role permits nothing.
func (r Role) Scope() Scope {
	return map[Role]Scope{Reader: Read, Editor: Edit, Administrator: Admin}[r]
}

// Account describes a console account. It holds no secret.
type Account struct {
	Name    string    `json:"name"`
	Role    Role      `json:"role"`
	Created time.Time `json:"created"` // or last reset
}

// Accounts manages an installation's console accounts.
type Accounts struct{ stored *bus.Accounts }

// NewAccounts returns the accounts of the installation at conn.
func NewAccounts(conn *bus.Conn) *Accounts { return &Accounts{conn.Accounts()} }

// Put creates an account, or replaces its role and password, which ends its sessions.
// The error wraps [ErrRole] or [bus.ErrPassword] if the account is refused.
func (a *Accounts) Put(ctx context.Context, name string, role Role, password string) (account Account, replaced bool, err error) {
	if role.Scope() == "" {
		return Account{}, false, fmt.Errorf("%q: %w", role, ErrRole)
	}
	stored := bus.Account{Name: name, Editor: role != Reader, Admin: role == Administrator}
	if replaced, err = a.stored.Upsert(ctx, &stored, password); err != nil {
		return Account{}, false, err
	}
	return describe(&stored), replaced, nil
}

// List returns all accounts, least recently changed first.
func (a *Accounts) List(ctx context.Context) ([]Account, error) {
	stored, err := a.stored.List(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]Account, len(stored))
	for i := range stored {
		all[i] = describe(&stored[i])
	}
	return all, nil
}

// Remove deletes an account, which ends its sessions. The error wraps
// [bus.ErrNoAccount] if there is none.
func (a *Accounts) Remove(ctx context.Context, name string) error { return a.stored.Remove(ctx, name) }

func describe(stored *bus.Account) Account {
	a := Account{Name: stored.Name, Role: Reader, Created: stored.Created}
	switch {
	case stored.Admin:
		a.Role = Administrator
	case stored.Editor:
		a.Role = Editor
	}
	return a
}
