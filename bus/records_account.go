package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// Account is a stored console account. It holds only the password's hash.
type Account struct {
	Name string `json:"name"`
	// Editor permits changing audiences. Without it the account is read-only.
	Editor bool `json:"editor,omitempty"`
	// Admin also permits erasure and managing credentials. Set Editor with it.
	Admin   bool      `json:"admin,omitempty"`
	Hash    []byte    `json:"hash"`
	Created time.Time `json:"created"` // or when the password was last set
}

// The limits of a password's length, in bytes. bcrypt ignores anything beyond 72.
const (
	PasswordMin = 12
	PasswordMax = 72
)

// accountsMax bounds the accounts of an installation.
const accountsMax = 1000

// accountKey is the prefix of account records. They are in the definitions bucket, so a client that may write
// definitions may also manage accounts.
const accountKey = "account."

// Accounts stores the console accounts that all nodes share.
type Accounts struct{ defs *Definitions }

// Accounts returns the installation's accounts.
func (c *Conn) Accounts() *Accounts { return &Accounts{c.Definitions()} }

// Put stores an account, replacing any with the same name. That ends the login sessions of the previous
// password.
func (a *Accounts) Put(ctx context.Context, account *Account, password string) error {
	_, err := a.Upsert(ctx, account, password)
	return err
}

// Upsert is [Accounts.Put] that also reports whether it replaced an account. Of concurrent
// calls with one new name, exactly one reports false.
func (a *Accounts) Upsert(ctx context.Context, account *Account, password string) (replaced bool, err error) {
	if len(password) < PasswordMin || len(password) > PasswordMax {
		return false, fmt.Errorf("%w: it has %d", ErrPassword, len(password))
	}
	key, err := subject.BucketKey(account.Name)
	if err == nil {
		account.Hash, err = bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost)
	}
	if err != nil {
		return false, fmt.Errorf("account %q: %w", account.Name, err)
	}
	err = (&Records{a.defs, accountKey}).PutChecked(ctx, key, func() ([]byte, error) {
		all, err := a.List(ctx)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(all, func(other Account) bool { return other.Name == account.Name })
		replaced = i >= 0
		if !replaced && len(all) >= accountsMax {
			return nil, fmt.Errorf("%w: there are %d accounts; remove one first", ErrLimit, len(all))
		}
		account.Created = time.Now().UTC().Truncate(time.Millisecond)
		if replaced && account.Created.Equal(all[i].Created) { // sessions are tied to this time
			account.Created = account.Created.Add(time.Millisecond)
		}
		return json.Marshal(account)
	})
	return replaced, err
}

// Remove deletes an account, which ends its login sessions. The error wraps [ErrNoAccount] if it does not
// exist.
func (a *Accounts) Remove(ctx context.Context, name string) error {
	account, err := a.Find(ctx, name)
	if err != nil {
		return err
	}
	if account == nil {
		return fmt.Errorf("%w: %q", ErrNoAccount, name)
	}
	key, _ := subject.BucketKey(name) // valid, since the account exists
	return (&Records{a.defs, accountKey}).Delete(ctx, key)
}

// Find returns the account with a name, or nil if there is none.
func (a *Accounts) Find(ctx context.Context, name string) (*Account, error) {
	var data []byte
	var err error
	if key, invalid := subject.BucketKey(name); invalid == nil {
		data, err = (&Records{a.defs, accountKey}).Find(ctx, key)
	}
	if err != nil || data == nil {
		return nil, err
	}
	account := new(Account)
	if err := json.Unmarshal(data, account); err != nil {
		return nil, fmt.Errorf("account %q: %w", name, err)
	}
	return account, nil
}

// List returns all accounts, least recently changed first.
func (a *Accounts) List(ctx context.Context) ([]Account, error) {
	all := []Account{}
	err := a.defs.conn.eachRecord(ctx, subject.BucketDefinitions, accountKey+"*", func(m *jsclient.Message) error {
		var one Account
		if err := json.Unmarshal(m.Data, &one); err != nil {
			return fmt.Errorf("account %s: %w", m.Subject, err)
		}
		all = append(all, one)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list the accounts: %w", err)
	}
	return all, nil
}

const (
	// strictAuthKey exists in the installation bucket if the installation was created
	// in strict mode.
	strictAuthKey = "strict_auth"
	// The record authKind.authModeKey overrides it. Operators can write only the latter.
	authKind, authModeKey = "auth", "mode"
	authStrict            = "strict"
	authLegacy            = "legacy"
)

// StrictAuth reports whether every HTTP data route needs a credential once the first
// credential was created. That is the default, except in installations that were
// created by a release without this setting.
func (c *Conn) StrictAuth(ctx context.Context) (bool, error) {
	mode, err := c.Records(authKind).Find(ctx, authModeKey)
	if err != nil {
		return false, fmt.Errorf("read the authentication mode: %w", err)
	}
	if mode != nil {
		return string(mode) != authLegacy, nil
	}
	m, err := c.getLast(ctx, subject.BucketInstallation, strictAuthKey)
	if err != nil {
		return false, fmt.Errorf("read the authentication mode: %w", notInstalled(err))
	}
	return m != nil, nil
}

// SetStrictAuth changes the result of [Conn.StrictAuth] for all nodes.
func (c *Conn) SetStrictAuth(ctx context.Context, strict bool) error {
	mode := authLegacy
	if strict {
		mode = authStrict
	}
	return c.Records(authKind).Put(ctx, authModeKey, []byte(mode))
}

// markStrictAuth must precede the installation's record, so that an interrupted first
// start cannot leave a new installation in legacy mode.
func (c *Conn) markStrictAuth(ctx context.Context) error {
	return c.retryCreated(ctx, "store the authentication mode", func() error {
		return c.putKey(ctx, subject.BucketInstallation, strictAuthKey, []byte("true"))
	})
}
